package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commaFlags returns the flags whose single string value is a comma-separated list. --api is excluded on purpose: a
// later --api may select another cluster, and combining the two could send a change to the wrong cluster.
func commaFlags() []string { return []string{"method"} }

// checkRepeatedFlags makes sure that no flag value is dropped silently. The values of a list flag accumulate. Any other
// flag keeps its last value and causes a warning, which omits the values because they may be secrets.
func (a *app) checkRepeatedFlags(cmd *cobra.Command, args []string) error {
	given := map[string][]string{}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.AddFlagSet(cmd.Flags())
	if err := flags.ParseAll(args, func(f *pflag.Flag, value string) error {
		if !slices.Contains(given[f.Name], value) {
			given[f.Name] = append(given[f.Name], value)
		}
		return nil
	}); err != nil {
		return usagef("%w", err)
	}
	for _, name := range sortedKeys(given) {
		f, values := flags.Lookup(name), given[name]
		_, isList := f.Value.(pflag.SliceValue)
		switch {
		case isList || len(values) == 1:
		case slices.Contains(commaFlags(), name) && f.Annotations[setsField] != nil && !slices.Contains(values, ""):
			if err := f.Value.Set(strings.Join(values, ",")); err != nil {
				return usagef("--%s: %w", name, err)
			}
		default:
			a.notef("warning: --%s accepts one value, but got %d; only the last value is used", name, len(values))
		}
	}
	return nil
}

// warnRepeatedNames warns if the NAME=VALUE pairs of a flag assign different values to the same name.
func (a *app) warnRepeatedNames(flag string, pairs []string) {
	seen := map[string]string{}
	for _, pair := range pairs {
		name, _, _ := strings.Cut(pair, "=")
		if earlier, ok := seen[name]; ok && earlier != pair {
			a.notef("warning: --%s accepts one value for %q; only the last value is used", flag, name)
		}
		seen[name] = pair
	}
}
