package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

const referenceFile = "../../docs/lbctl.md"

// The command reference page matches --help.
func TestReference(t *testing.T) {
	t.Parallel()
	a := &app{}
	root := a.root()
	var b strings.Builder
	fmt.Fprintf(&b, "<!-- Made by scripts/docs -->\n# lbctl\n\n%s\n\n## Global flags\n\n```text\n%s```\n", fenced(root.Long), root.PersistentFlags().FlagUsages())
	writeCommands(&b, documentedCommands(root))
	if *update {
		if err := os.WriteFile(referenceFile, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if got, err := os.ReadFile(referenceFile); err != nil || string(got) != b.String() {
		t.Errorf("docs/lbctl.md is not what lbctl does now (%v): run scripts/docs", err)
	}
}

// documentedCommands returns the commands below parent that have a section in the reference.
func documentedCommands(parent *cobra.Command) []*cobra.Command {
	var commands []*cobra.Command
	for _, c := range parent.Commands() {
		if !c.IsAvailableCommand() || c.Name() == "help" {
			continue
		}
		if !c.HasAvailableSubCommands() || c.Long != "" || c.HasExample() {
			commands = append(commands, c)
		}
		commands = append(commands, documentedCommands(c)...)
	}
	return commands
}

// writeCommands writes a section for each command, and then one for each group of shared flags.
func writeCommands(b *strings.Builder, commands []*cobra.Command) {
	shared := sharedFlagGroups(commands)
	written := map[string]flagGroup{} // the flags in each command's own section
	for _, c := range commands {
		groups := shared
		if kind, ok := strings.CutPrefix(commandName(c), "set "); ok {
			groups = append([]flagGroup{written["add "+kind]}, shared...)
		}
		own, links := splitFlags(visibleFlags(c), groups)
		written[commandName(c)] = flagGroup{title: c.CommandPath(), flags: own}

		fmt.Fprintf(b, "\n## %s\n\n%s\n\n```text\n%s\n", c.CommandPath(), fenced(text(c)), c.UseLine())
		if c.HasExample() {
			fmt.Fprintf(b, "\n%s\n", c.Example)
		}
		if len(own) > 0 {
			fmt.Fprintf(b, "\nFlags:\n%s", flagLines(own...))
		}
		b.WriteString("```\n")
		if len(links) > 0 {
			fmt.Fprintf(b, "\nShared flags: %s.\n", strings.Join(links, "; "))
		}
	}
	b.WriteString("\n## Shared flags\n\nEach command above names the groups that it takes. If a command describes a flag itself, that description applies.\n`lbctl COMMAND --help` prints all flags of one command.\n")
	for _, g := range shared {
		fmt.Fprintf(b, "\n### %s\n\n```text\n%s```\n", g.title, flagLines(g.flags...))
	}
}

func text(c *cobra.Command) string {
	if c.Long != "" {
		return c.Long
	}
	return c.Short + "."
}

// fenced turns indented lines into Markdown code blocks.
func fenced(text string) string {
	var out []string
	for block := range strings.SplitSeq(text, "\n\n") {
		if strings.HasPrefix(block, "  ") {
			block = "```text\n" + block + "\n```"
		}
		out = append(out, block)
	}
	return strings.Join(out, "\n\n")
}
