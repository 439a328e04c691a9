package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/internal/strictjson"
)

// requireSubcommand runs for a command that has only subcommands. It returns a usage error that lists or suggests them.
func requireSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 && !cmd.HasParent() {
		return cmd.Help()
	}
	var names []string
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	if len(args) == 0 {
		return usagef("%s requires a subcommand: %s", cmd.CommandPath(), strings.Join(names, ", "))
	}
	hint := "the commands are " + strings.Join(names, ", ")
	if near := suggestCommands(cmd, args); len(near) > 0 {
		hint = "did you mean " + strings.Join(near, " or ") + "?"
	} else if !cmd.HasParent() {
		hint = "see lbctl --help"
	}
	return usagef("unknown command %q for %q; %s", args[0], cmd.CommandPath(), hint)
}

// suggestCommands suggests commands for mistyped input: swapped words, other tools' command names, and typos.
func suggestCommands(cmd *cobra.Command, args []string) []string {
	words := append(strings.Fields(cmd.CommandPath())[1:], args...)
	tries := [][]string{append([]string{"show"}, words...)}
	if len(words) > 1 {
		tries = slices.Insert(tries, 0, append([]string{words[1], words[0]}, words[2:]...))
	}
	if (words[0] == "enable" || words[0] == "disable") && len(args) == 1 {
		tries = append(tries, append([]string{words[0], "backend"}, args...))
	}
	for _, try := range tries {
		if c, rest, err := cmd.Root().Find(try); err == nil && !c.HasSubCommands() && !c.Hidden && c.ValidateArgs(rest) == nil {
			return []string{"`lbctl " + strings.Join(try, " ") + "`"}
		}
	}
	drain, undrain := []string{"`lbctl disable backend`", "`lbctl node drain`"}, []string{"`lbctl enable backend`", "`lbctl node undrain`"}
	if other := map[string][]string{
		"drain": drain, "cordon": drain, "undrain": undrain, "uncordon": undrain,
		"undo": {"rollback"}, "diff": {"plan", "`lbctl history diff`"}, "validate": {"plan"}, "check": {"plan", "status"},
		"edit": {"set"}, "logs": {"tail", "history", "watch"}, "events": {"watch"}, "members": {"`lbctl show nodes`"},
		"backup": {"`lbctl snapshot save`"}, "restore": {"`lbctl snapshot restore`"}, "login": {"`lbctl context set`"},
		"config": {"export", "context"}, "show config": {"`lbctl export`"}, "show all": {"`lbctl export`"},
		"show errors": {"`lbctl show requests`"}, "show logs": {"`lbctl show requests`", "`lbctl tail`"},
		"add path": {"`lbctl add site HOST/PATH`"}, "set path": {"`lbctl set site HOST/PATH`"}, "delete path": {"`lbctl delete site HOST/PATH`"},
		"add alias": {"`lbctl set site HOST --alias HOST`"}, "delete alias": {"`lbctl set site HOST --remove-alias HOST`"},
		"add redirect": {"`lbctl add site HOST --redirect URL`"}, "redirect": {"`lbctl set site HOST --redirect URL`"},
		"rename": {"`lbctl set site HOST --main-host HOST`"}, "show paths": {"`lbctl show site HOST`"},
		"show status": {"`lbctl status`"}, "show history": {"`lbctl history`"},
	}[strings.TrimSpace(commandName(cmd)+" "+args[0])]; other != nil {
		return other
	}
	cmd.SuggestionsMinimumDistance = 2
	return cmd.SuggestionsFor(args[0])
}

// flagError rewrites a flag parsing error to include a suggestion or the expected format.
func flagError(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	var invalid *pflag.InvalidValueError
	switch {
	case errors.As(err, &unknown):
		if cmd.HasSubCommands() && cmd.Flags().NArg() > 0 { // the flag may be valid for the intended subcommand
			return requireSubcommand(cmd, cmd.Flags().Args())
		}
		if hint := siteFlagHint(cmd, unknown.GetSpecifiedName()); hint != "" {
			return usagef("%w; %s", err, hint)
		}
		if near := nearestFlag(cmd, unknown.GetSpecifiedName()); near != "" && unknown.GetSpecifiedShortnames() == "" {
			return usagef("%w; did you mean --%s?", err, near)
		}
	case errors.As(err, &invalid):
		if want := map[string]string{
			"int": "an integer", "uint64": "a non-negative integer", "float64": "a number, such as 1.5", "bool": "true or false",
			"duration": "a duration in s, m or h, such as 30s or 720h",
		}[invalid.GetFlag().Value.Type()]; want != "" {
			return usagef("--%s must be %s, got %q", invalid.GetFlag().Name, want, invalid.GetValue())
		}
	}
	return usagef("%w; see %s --help", err, cmd.CommandPath())
}

// siteFlagHint returns the right form for a flag that users expect on a command for sites, or "".
func siteFlagHint(cmd *cobra.Command, flag string) string {
	name := commandName(cmd)
	takesBackends := slices.Contains([]string{"expose", "add site", "set site", "deploy"}, name)
	if !takesBackends && !slices.Contains([]string{"unexpose", "delete site", "show site", "maintenance on", "maintenance off", "tail"}, name) {
		return ""
	}
	switch flag {
	case "path", "prefix", "location":
		return fmt.Sprintf("write the path after the host, as in `lbctl %s HOST/PATH`", name)
	case "alias", "aliases", "remove-alias", "main-host", "rename":
		return "change the hosts with `lbctl set site HOST --alias HOST`, --remove-alias or --main-host"
	case "site", "host", "domain":
		return fmt.Sprintf("give the host as an argument, as in `lbctl %s HOST`", name)
	case "redirect-host", "redirect-to", "redirect-scheme", "redirect-path":
		return "give the whole URL, as in `lbctl set site HOST --redirect https://new.example.com`"
	case "respond", "respond-body", "auth-none":
		return "use `lbctl add site HOST/PATH` or `lbctl set site HOST/PATH`"
	case "maintenance":
		return "use `lbctl maintenance on HOST`"
	case "backend", "backends", "to", "upstream":
		if takesBackends {
			return fmt.Sprintf("list the backends after the host, as in `lbctl %s HOST 10.0.1.15:8080`", name)
		}
	}
	return ""
}

// nearestFlag returns the flag closest to name. It also matches JSON field names, so --backend-pool suggests --pool.
func nearestFlag(cmd *cobra.Command, name string) string {
	flags := map[string]string{"dry-run": "dry"}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if at := firstOf(f.Annotations[setsField]...); at != "" {
			flags[strings.NewReplacer("/", "-", "_", "-").Replace(at[1:])] = f.Name
		}
	})
	cmd.Flags().VisitAll(func(f *pflag.Flag) { flags[f.Name] = f.Name }) // a flag's name takes precedence over a field's
	return firstOf(flags[name], flags[strictjson.Nearest(name, sortedKeys(flags))])
}

// withNearestID adds a "did you mean" hint with the closest existing id to a not-found error.
func (a *app) withNearestID(ctx context.Context, err error) error {
	const maxHints = 3                       // each hint costs a request
	if several, ok := err.(multiError); ok { //nolint:errorlint // as in exitCode
		for i := range several[:min(len(several), maxHints)] {
			several[i] = a.withNearestID(ctx, several[i])
		}
		return several
	}
	if exitCode(err) != exitNotFound || a.output == formatJSON {
		return err
	}
	var kind, id string
	p, _ := problemOf(err)
	if n, _ := fmt.Sscanf(p.Detail, "there is no %s %q", &kind, &id); n < 2 || kind == "meeting" || kind == "callback" { // meetings and callbacks are short-lived, so a typo is unlikely
		return err
	}
	var ids []string
	for _, o := range a.objectsAt(ctx, client.Path(kind+"s")) {
		ids = append(ids, fmt.Sprint(o["id"]))
	}
	if near := strictjson.Nearest(id, ids); near != "" && near != id {
		return &hintedError{err, strings.TrimSpace(fmt.Sprintf("did you mean %q? %s", near, hintFor(err)))}
	}
	return err
}

// setsField is the key of the flag annotation that holds the JSON pointer of the flag's field.
const setsField = "field"

// formatFieldError formats a validation error using the name that the user typed: the flag, or the JSON pointer if the field
// came from -j.
func formatFieldError(cmd *cobra.Command, e api.FieldError) string {
	if cmd == nil {
		return e.String()
	}
	var parameter string
	if _, err := fmt.Sscanf(e.Message, "parameter %q", &parameter); err == nil && e.Pointer == "" {
		if flag := strings.ReplaceAll(parameter, "_", "-"); cmd.Flags().Changed(flag) {
			return strings.Replace(e.Message, fmt.Sprintf("parameter %q", parameter), "--"+flag, 1)
		}
	}
	predicate := isPredicate(e.Message)
	if name, ok := exposeArgument(cmd, e.Pointer); ok && predicate {
		return name + " " + e.Message
	}
	if key, ok := strings.CutPrefix(e.Pointer, "/entry"); ok && cmd.Flags().Changed("set") {
		return keyError(key, e.Message)
	}
	inJSON := cmd.Flags().Changed("opts")
	var best *pflag.Flag
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		for _, at := range f.Annotations[setsField] {
			within, above := strings.HasPrefix(e.Pointer+"/", at+"/"), strings.HasPrefix(at, e.Pointer+"/")
			if at != "" && e.Pointer != "" && (f.Changed && (within || above && best == nil) || within && best == nil && !inJSON) {
				best = f
			}
		}
	})
	switch {
	case best == nil && e.Pointer != "" && !predicate:
		return e.Pointer + ": " + e.Message
	case predicate && (e.Pointer == "/id" || e.Pointer == "/address") && !inJSON && (best == nil || !best.Changed):
		return fmt.Sprintf("the %s %s", e.Pointer[1:], e.Message)
	case best == nil:
		return e.String()
	case best.Changed && !inJSON && strings.HasPrefix(e.Message, "unknown field "): // the node rejects a field that lbctl knows, so it must be running an older version
		return fmt.Sprintf("--%s is not supported by this node's version (%s); upgrade the nodes", best.Name, e.Message)
	case !predicate:
		return fmt.Sprintf("--%s: %s", best.Name, e.Message)
	}
	if key, ok := strings.CutPrefix(e.Pointer, best.Annotations[setsField][0]+"/"); ok && best.Value.Type() != "stringSlice" {
		return fmt.Sprintf("--%s (%s) %s", best.Name, key, e.Message)
	}
	return fmt.Sprintf("--%s %s", best.Name, e.Message)
}

// isPredicate reports whether a validation message starts with a verb, so that the name of the field can be its subject.
func isPredicate(message string) bool {
	verb, _, _ := strings.Cut(message, " ")
	return slices.Contains([]string{
		"applies", "are", "can", "cannot", "conflicts", "contains", "does", "exceeds", "excludes", "has", "is", "lists", "matches",
		"may", "must", "names", "needs", "overlaps", "refers", "removes", "repeats", "requires", "uses", "was", "works", "would",
	}, verb)
}
