package main

import (
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lbnode/lbnode/test/explore/plan"
	"github.com/lbnode/lbnode/test/fieldtest"
)

// The plans of test/explore use every command, flag and field that changes something, so that each feature meets all
// others. To add one, see test/explore/DESIGN.md.
func TestExplore_usesEverything(t *testing.T) {
	t.Parallel()
	a := newApp(strings.NewReader(""), io.Discard, io.Discard, nil)
	root := a.root()
	usage := plan.UsageOf(plan.EnoughSeeds)
	used := map[string]bool{}
	for _, args := range usage.Commands {
		cmd, rest, err := root.Find(args)
		if err != nil || cmd == root {
			t.Fatalf("lbctl has no command for %q: %v", args, err)
		}
		used[nameOfCommand(cmd)] = true
		for _, arg := range rest {
			name, isFlag := strings.CutPrefix(arg, "--")
			name, _, _ = strings.Cut(name, "=")
			if isFlag && cmd.Flag(name) == nil {
				t.Errorf("%s has no flag --%s", cmd.CommandPath(), name)
			} else if isFlag {
				used[nameOfFlag(cmd, name)] = true
			}
		}
	}
	commands := commandsAndFlags(root)
	t.Run("commands", func(t *testing.T) { checkUsed(t, commands, used, unexploredCommands()) })

	fields := map[string]bool{}
	for _, n := range append(a.resources(), settingsResource(), tokenResource()) {
		var paths []string
		for _, f := range n.fields {
			if used[family(n.name)+"--"+f.flag] {
				paths = append(paths, f.path, f.single)
			}
		}
		if family(n.name) == "site" {
			onlyResets := func(path string) bool { return usage.Fields[path] == "null" && !strings.Contains(path, ".") }
			paths = append(paths, slices.DeleteFunc(slices.Collect(maps.Keys(usage.Fields)), onlyResets)...)
		}
		for _, f := range fieldtest.Of(n.input) {
			name := family(n.name) + "." + f.Name
			fields[name] = true
			used[name] = used[name] || slices.ContainsFunc(paths, func(path string) bool {
				isLeaf := strings.Contains(path, ".") || n.name == "route" && strings.HasPrefix(usage.Fields[path], "[")
				return strings.HasPrefix(path+".", f.Name+".") || isLeaf && strings.HasPrefix(f.Name, path+".")
			})
		}
	}
	t.Run("fields", func(t *testing.T) { checkUsed(t, fields, used, unexploredFields) })
}

func checkUsed(t *testing.T, all, used map[string]bool, excuses fieldtest.Excuses) {
	var list []fieldtest.Field
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, fieldtest.Field{Name: name})
	}
	excused := excuses.For(t, list)
	for _, f := range list {
		switch {
		case used[f.Name] && excused[f.Name] != "":
			t.Errorf("plans use %s, so remove its excuse", f.Name)
		case !used[f.Name] && excused[f.Name] == "":
			t.Errorf("no plan uses %s; add it to test/explore/plan, or excuse it with a reason", f.Name)
		}
	}
}

// commandsAndFlags returns the names of all commands, and of the flags of those that are not excused as a whole.
func commandsAndFlags(root *cobra.Command) map[string]bool {
	all := map[string]bool{}
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		if cmd.Name() == "show" || cmd.Name() == "help" { // they only read
			return
		}
		if cmd != root && cmd.Runnable() && !isGroup(cmd) {
			all[nameOfCommand(cmd)] = true
		}
		if !unexploredAsAWhole(nameOfCommand(cmd)) {
			cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { all[nameOfFlag(cmd, f.Name)] = true })
		}
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(root)
	return all
}

// isGroup reports whether a command only holds others.
func isGroup(cmd *cobra.Command) bool { return cmd.HasSubCommands() && cmd.Name() != "confirm" }

// nameOfCommand returns a name such as "node/drain".
func nameOfCommand(cmd *cobra.Command) string {
	return strings.Join(strings.Fields(cmd.CommandPath())[1:], "/")
}

// nameOfFlag returns a name such as "deploy--canary". A flag that several commands define in the same way has one name.
func nameOfFlag(cmd *cobra.Command, flag string) string {
	words := strings.Split(nameOfCommand(cmd), "/")
	shared := []string{"opts", "if-match", "confirm-within"}
	switch {
	case cmd.LocalFlags().Lookup(flag) == nil, !cmd.HasParent(), slices.Contains(shared, flag):
		return "--" + flag
	case words[0] == "expose":
		return "site--" + flag
	case words[0] == "add", words[0] == "set":
		return family(words[1]) + "--" + flag
	case words[0] == "token":
		return "token--" + flag
	case words[0] == "delete" && flag == "force" && words[1] != "backend":
		return "delete--force"
	}
	return nameOfCommand(cmd) + "--" + flag
}

// family returns "site" for the kinds of objects that sites consist of, because they share their flags and fields.
func family(kind string) string {
	if slices.Contains([]string{"frontend", "route", "pool"}, kind) {
		return "site"
	}
	return kind
}
