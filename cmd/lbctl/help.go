package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commandName returns the command's path without the leading "lbctl". It is the key of the example and completion
// tables.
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

// section is a heading in the help. names lists the commands, or the flag name prefixes, that appear under it.
type section struct{ title, names string }

// commandSections groups the top-level commands by task. Every command must be listed.
func commandSections() []section {
	return []section{
		{"Sites", "expose status deploy rollout maintenance unexpose"},
		{"Inspect", "show top tail explain watch events history debug"},
		{"Change", "add set delete enable disable block unblock rollback move claim renew test"},
		{"Configuration files", "example schema export validate plan apply confirm import"},
		{"Cluster administration", "cluster node token snapshot"},
		{"BigBlueButton", "end callback"},
		{"Tools", "context hash keygen completion version"},
	}
}

func flagSections() []section {
	return []section{
		{"Health checks", "health- interval rise fall initial on-empty outlier-"},
		{"Sticky sessions and hashing", "sticky- hash-"},
		{"Timeouts and retries", "timeout- retr"},
		{"Connections to backends", "tls- keep-alive- protocol proxy-protocol answers max-connections overload- queue- request-buffer"},
		{"DNS discovery", "discover-"},
		{"Splitting and mirroring", "split mirror"},
		{"Rewrites and headers", "strip- replace-prefix rewrite- set-re add-re remove-re omit-via"},
		{"Redirects and fixed responses", "redirect respond"},
		{"Files", "files"},
		{"CORS", "cors-"},
		{"HTTPS", "https- hsts"},
		{"Rate and size limits", "rate- max-body"},
		{"Access", "allow deny auth- login jw key-header keys-file users-file add-user remove-user add-key remove-key realm client-c"},
		{"Dashboard roles", "admin-group admin-email admin-domain admin-everyone operator- viewer-"},
		{"Compression and error pages", "compress error-page replace-errors"},
		{"BigBlueButton", "young- watching exclusive poll move-after"},
	}
}

// commonFlags is the title of the first section of flags, and the annotation of the flags in it.
const commonFlags = "Common flags"

// manyFlags is the number of flags at which a command's help groups them into sections.
const manyFlags = 25

// printUsage prints the part of the help below a command's description. On a terminal it groups commands and flags into
// sections, and lists the global flags only in lbctl --help. Otherwise it keeps the headings of cobra's standard layout,
// which other programs parse.
func (a *app) printUsage(cmd *cobra.Command) error {
	t := a.terminal()
	if t == nil && !cmd.HasParent() {
		fmt.Fprint(cmd.OutOrStderr(), plainRootUsage(cmd))
		return nil
	}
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
		fmt.Fprintln(w, "\nFor global flags such as --api, -o and --dry, see lbctl --help.")
	} else {
		fmt.Fprintln(w, "\nFor a command's flags and examples, see lbctl COMMAND --help.")
	}
	return nil
}

// plainRootUsage returns cobra's standard layout for the root command, with the commands in the order of their tasks.
func plainRootUsage(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString("Usage:\n  lbctl [flags]\n  lbctl [command]\n\nAvailable Commands:\n")
	for line := range strings.Lines(commandsHelp(root)) {
		if strings.HasPrefix(line, " ") {
			b.WriteString(line)
		}
	}
	fmt.Fprintf(&b, "\nFlags:\n%s\nUse \"lbctl [command] --help\" for more information about a command.\n", root.LocalFlags().FlagUsages())
	return b.String()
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
		sections = commandSections()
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

// flagsHelp formats a command's own flags, wrapped at width. A width of 0 disables wrapping.
func flagsHelp(cmd *cobra.Command, width int) string {
	var flags []*pflag.Flag
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "help" {
			flags = append(flags, f)
		}
	})
	var b strings.Builder
	for _, s := range append([]section{{title: commonFlags}, {title: "Flags"}}, flagSections()...) {
		set := pflag.NewFlagSet("", pflag.ContinueOnError)
		set.SortFlags = false
		for _, f := range flags {
			if few := len(flags) < manyFlags; few && s.title == "Flags" || !few && sectionOf(f) == s.title {
				set.AddFlag(f)
			}
		}
		if set.HasAvailableFlags() {
			fmt.Fprintf(&b, "\n%s:\n%s", s.title, set.FlagUsagesWrapped(width))
		}
	}
	return replaceTypeNames(b.String())
}

// replaceTypeNames replaces pflag's type names with readable placeholders of the same length, which keeps the columns aligned.
func replaceTypeNames(usages string) string {
	return strings.NewReplacer(`string[="true"]`, "[STAGE]        ", " stringArray ", " NAME=VALUE  ", "--file stringArray", "--file FILE       ").Replace(usages)
}

func sectionOf(f *pflag.Flag) string {
	if f.Annotations[commonFlags] != nil {
		return commonFlags
	}
	for _, s := range flagSections() {
		if strings.HasPrefix(f.Usage, s.title) || slices.ContainsFunc(strings.Fields(s.names), func(p string) bool { return strings.HasPrefix(f.Name, p) }) {
			return s.title
		}
	}
	return "Flags"
}
