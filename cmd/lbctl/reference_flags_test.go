package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// A flagGroup is a list of flags that the command reference prints once, under its title.
type flagGroup struct {
	title string
	flags []*pflag.Flag
}

// minFlagUsers is the number of commands that must have a flag before it moves to a shared group. A flag that only add
// and set have stays with add.
const minFlagUsers = 3

func visibleFlags(c *cobra.Command) []*pflag.Flag {
	var flags []*pflag.Flag
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "help" && !f.Hidden {
			flags = append(flags, f)
		}
	})
	return flags
}

// flagLines formats flags as --help does. It panics if two have the same name.
func flagLines(flags ...*pflag.Flag) string {
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	set.SortFlags = false
	for _, f := range flags {
		set.AddFlag(f)
	}
	return replaceTypeNames(set.FlagUsages())
}

// indexOfFlag returns the index of the flag that has the same line in the help as f, or -1.
func indexOfFlag(flags []*pflag.Flag, f *pflag.Flag) int {
	return slices.IndexFunc(flags, func(other *pflag.Flag) bool {
		return other.Name == f.Name && flagLines(other) == flagLines(f)
	})
}

// sharedGroupTitle returns the title of the group that a shared flag belongs to. A title without a group leaves the
// flag with its commands.
func sharedGroupTitle(f *pflag.Flag) string {
	switch {
	case slices.Contains([]string{"watch", "sort-by", "no-headers"}, f.Name), strings.Contains(f.Usage, "with --watch"):
		return "Tables"
	case slices.Contains([]string{"opts", "confirm-within"}, f.Name), strings.Contains(f.Usage, "modify_index"):
		return "Writes"
	case f.Name == "proxy-protocol-from": // concerns clients, although its prefix selects the section for backends
		return ""
	}
	return sectionOf(&pflag.Flag{Name: f.Name, Usage: f.Usage}) // without the annotation for common flags
}

// sharedFlagGroups sorts the flags that several commands have into the sections of the help.
func sharedFlagGroups(commands []*cobra.Command) []flagGroup {
	users := map[string]int{}
	byTitle := map[string][]*pflag.Flag{}
	for _, c := range commands {
		for _, f := range visibleFlags(c) {
			line := flagLines(f)
			users[line]++
			if users[line] == minFlagUsers {
				title := sharedGroupTitle(f)
				byTitle[title] = append(byTitle[title], f)
			}
		}
	}
	var groups []flagGroup
	for _, s := range append([]section{{title: "Tables"}, {title: "Writes"}}, flagSections()...) {
		if flags := byTitle[s.title]; len(flags) > 0 {
			groups = append(groups, flagGroup{title: s.title, flags: flags})
		}
	}
	return groups
}

// splitFlags returns the flags that no group has, and links to the groups that have the others. A link to a part of a
// group names the flags that apply or those that do not, whichever are fewer.
func splitFlags(flags []*pflag.Flag, groups []flagGroup) (own []*pflag.Flag, links []string) {
	own = slices.Clone(flags)
	for _, g := range groups {
		var present, absent []string
		for _, f := range g.flags {
			name := "`--" + f.Name + "`"
			if i := indexOfFlag(own, f); i >= 0 {
				own = slices.Delete(own, i, i+1)
				present = append(present, name)
			} else if !slices.ContainsFunc(flags, func(other *pflag.Flag) bool { return other.Name == f.Name }) {
				absent = append(absent, name)
			}
		}
		link := fmt.Sprintf("[%s](#%s)", g.title, strings.ReplaceAll(strings.ToLower(g.title), " ", "-"))
		switch {
		case len(present) == 0:
			continue
		case len(present) <= len(absent):
			link += " (only " + strings.Join(present, ", ") + ")"
		case len(absent) > 0:
			link += " (except " + strings.Join(absent, ", ") + ")"
		}
		links = append(links, link)
	}
	return own, links
}

func TestSplitFlags(t *testing.T) {
	t.Parallel()
	define := func(usage string, names ...string) []*pflag.Flag {
		var c cobra.Command
		for _, name := range names {
			c.Flags().Bool(name, false, usage)
		}
		return visibleFlags(&c)
	}
	own, links := splitFlags(define("same", "a", "b", "c", "d", "e"), []flagGroup{
		{title: "Whole group", flags: define("same", "a")},
		{title: "Most", flags: define("same", "b", "c", "x")},
		{title: "Few", flags: define("same", "d", "y", "z")},
		{title: "Other meaning", flags: define("different", "e")},
	})
	want := []string{"[Whole group](#whole-group)", "[Most](#most) (except `--x`)", "[Few](#few) (only `--d`)"}
	if !slices.Equal(links, want) {
		t.Errorf("links = %q, want %q", links, want)
	}
	if len(own) != 1 || own[0].Name != "e" {
		t.Errorf("own flags:\n%swant only --e", flagLines(own...))
	}
}
