package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commandName is what is typed after "lbctl"; the tables of examples and completions go by it.
func commandName(cmd *cobra.Command) string {
	_, name, _ := strings.Cut(cmd.CommandPath(), " ")
	return name
}

func eachCommand(cmd *cobra.Command, f func(*cobra.Command)) {
	f(cmd)
	for _, c := range cmd.Commands() {
		eachCommand(c, f)
	}
}

// section is a heading in the help, with the names of the commands, or the beginnings of the names of the flags, below it.
type section struct{ title, names string }

func commandSections() []section {
	return []section{
		{"Look", "status show top explain watch history"},
		{"Change", "add set delete enable disable maintenance rollback move renew"},
		{"Work with files", "example export plan apply confirm import"},
		{"Run the cluster", "cluster node token snapshot"},
		{"BigBlueButton", "end callback"},
	}
}

func flagSections() []section {
	return []section{
		{"Health checks", "health- interval rise fall initial on-empty outlier-"},
		{"Sticky sessions and hashing", "sticky- hash-"},
		{"Timeouts and retries", "timeout- retr"},
		{"Connections to backends", "tls- keep-alive- protocol proxy-protocol answers max-connections queue- request-buffer"},
		{"Backends from DNS", "discover-"},
		{"Splitting and mirroring", "split mirror"},
		{"Rewrites and headers", "strip- replace-prefix rewrite- set-re add-re remove-re"},
		{"Redirects", "redirect"},
		{"Rate limits", "rate-"},
		{"Access", "allow deny auth- jw key-header keys-file users-file realm client-c"},
		{"Compression and error pages", "compress error-page replace-errors"},
		{"BigBlueButton", "young- watching exclusive poll move-after"},
	}
}

// manyFlags is the number from which the flags of a command are listed in sections.
const manyFlags = 25

// printUsage is the help below a command's description. On a terminal it has sections, and the flags of all commands are listed
// once, by lbctl --help. Programs get cobra's layout, which they parse.
func (a *app) printUsage(cmd *cobra.Command) error {
	t := a.terminal()
	if t == nil {
		return new(cobra.Command).UsageFunc()(cmd)
	}
	use := cmd.UseLine()
	if cmd.HasAvailableSubCommands() {
		use = cmd.CommandPath() + " COMMAND [flags]"
	}
	w := cmd.OutOrStderr()
	fmt.Fprintf(w, "Usage:\n  %s\n", use)
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(w, "\nAliases:\n  %s\n", cmd.NameAndAliases())
	}
	if cmd.HasExample() {
		fmt.Fprintf(w, "\nExamples:\n%s\n", cmd.Example)
	}
	fmt.Fprint(w, commandsHelp(cmd), flagsHelp(cmd, columns(t)))
	if cmd.HasParent() {
		fmt.Fprintln(w, "\nFor the flags of all commands, such as --api, -o and --dry, see lbctl --help.")
	} else {
		fmt.Fprintln(w, "\nFor a command's flags and examples, see lbctl COMMAND --help.")
	}
	return nil
}

func commandsHelp(cmd *cobra.Command) string {
	left := map[string]*cobra.Command{}
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			left[c.Name()] = c
		}
	}
	all := strings.Join(sortedKeys(left), " ")
	sections := []section{{"Commands", all}}
	if !cmd.HasParent() {
		sections = append(commandSections(), section{"Other commands", all})
	}
	var b strings.Builder
	for _, s := range sections {
		title := "\n" + s.title + ":\n"
		for name := range strings.FieldsSeq(s.names) {
			if c := left[name]; c != nil {
				fmt.Fprintf(&b, "%s  %-*s  %s\n", title, c.NamePadding(), name, c.Short)
				delete(left, name)
				title = ""
			}
		}
	}
	return b.String()
}

// flagsHelp lists a command's own flags, wrapped at width unless that is 0.
func flagsHelp(cmd *cobra.Command, width int) string {
	var flags []*pflag.Flag
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "help" {
			flags = append(flags, f)
		}
	})
	var b strings.Builder
	for _, s := range append([]section{{title: "Flags"}}, flagSections()...) {
		set := pflag.NewFlagSet("", pflag.ContinueOnError)
		set.SortFlags = false
		for _, f := range flags {
			if few := len(flags) < manyFlags; few && s.names == "" || !few && sectionOf(f) == s.title {
				set.AddFlag(f)
			}
		}
		if set.HasAvailableFlags() {
			fmt.Fprintf(&b, "\n%s:\n%s", s.title, set.FlagUsagesWrapped(width))
		}
	}
	// Each replacement is as long as what it replaces, for the columns.
	return strings.NewReplacer(`string[="true"]`, "[STAGE]        ", " stringArray ", " NAME=VALUE  ", "--file stringArray", "--file FILE       ").Replace(b.String())
}

func sectionOf(f *pflag.Flag) string {
	for _, s := range flagSections() {
		if strings.HasPrefix(f.Usage, s.title) || slices.ContainsFunc(strings.Fields(s.names), func(p string) bool { return strings.HasPrefix(f.Name, p) }) {
			return s.title
		}
	}
	return "Flags"
}
