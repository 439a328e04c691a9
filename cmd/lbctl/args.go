package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagWait is the name of the --wait flag. Unlike other flags with an optional value, it accepts "--wait VALUE" as well
// as "--wait=VALUE".
const flagWait = "wait"

// arrange moves the positional arguments before the flags, so that flags can appear anywhere on the command line. It
// assumes that a flag that takes a value in one command does so in all commands, which TestFlags_sameArity checks.
func arrange(root *cobra.Command, args []string) []string {
	if completing(args) {
		// The last word is still being typed. Leave it in place, because it may be the value of the preceding flag.
		if len(args) < 2 {
			return args
		}
		last := args[len(args)-1]
		before := arrange(root, args[1:len(args)-1])
		// If the command already has its three positional words, as in "disable backend b1", complete the word after
		// --wait as that flag's value.
		if args[len(args)-2] == "--"+flagWait && len(before) > 3 && !strings.HasPrefix(before[2], "-") && !strings.HasPrefix(last, "-") {
			before, last = before[:len(before)-1], "--"+flagWait+"="+last
		}
		return slices.Concat(args[:1], before, []string{last})
	}
	long, short := valueFlags(root)
	var words, flags, rest []string
	for i := 0; i < len(args); i++ {
		s := args[i]
		if s == "-f" && len(words) > 0 && slices.Contains(fileCommands(), words[0]) {
			s = "--file"
		}
		if len(words) > 1 && strings.TrimSuffix(words[1], "s") == "source" {
			s = sourceFlagAlias(s)
		}
		switch {
		case s == "--":
			rest = args[i:]
			i = len(args)
		case len(s) < 2 || s[0] != '-':
			words = append(words, s)
		case s == "--"+flagWait && i+1 < len(args) && slices.Contains(waitStages(), args[i+1]):
			i++
			flags = append(flags, s+"="+args[i])
		default:
			flags = append(flags, s)
			if i+1 < len(args) && wantsValue(s, long, short) {
				i++
				flags = append(flags, args[i])
			}
		}
	}
	return slices.Concat(words, flags, rest)
}

// completing reports whether the arguments are a shell completion request.
func completing(args []string) bool {
	return len(args) > 0 && (args[0] == cobra.ShellCompRequestCmd || args[0] == cobra.ShellCompNoDescRequestCmd)
}

// wantsValue reports whether flag s takes the next argument as its value.
func wantsValue(s string, long, short map[string]bool) bool {
	if name, ok := strings.CutPrefix(s, "--"); ok {
		return long[name] // "--name=value" matches no flag name, so it does not take the next argument
	}
	for i := 1; i < len(s); i++ {
		if short[s[i:i+1]] {
			return i == len(s)-1 // a short flag takes the next argument only if no value is attached
		}
	}
	return false
}

// valueFlags returns the long and short names of all flags, in any command, that take a value.
func valueFlags(root *cobra.Command) (long, short map[string]bool) {
	long, short = map[string]bool{}, map[string]bool{}
	eachFlag(root, func(_ *cobra.Command, f *pflag.Flag) {
		if f.NoOptDefVal == "" {
			long[f.Name] = true
			if f.Shorthand != "" {
				short[f.Shorthand] = true
			}
		}
	})
	return long, short
}

func eachFlag(cmd *cobra.Command, f func(*cobra.Command, *pflag.Flag)) {
	cmd.PersistentFlags().VisitAll(func(fl *pflag.Flag) { f(cmd, fl) })
	cmd.Flags().VisitAll(func(fl *pflag.Flag) { f(cmd, fl) })
	for _, c := range cmd.Commands() {
		eachFlag(c, f)
	}
}
