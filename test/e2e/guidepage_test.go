package e2e

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A guide is a page of the manual, parsed into the steps that TestGuides runs.
type guide struct {
	nodes     int // number of nodes to start before the first step
	steps     []guideStep
	coveredBy []string // names of the tests that cover the page's skipped code blocks

	noWarnings bool // set by a "warnings: none" directive; applies to all later steps
}

// A guideStep is a command with its expected outcome. Writing a file is a command too.
type guideStep struct {
	line    int
	host    string
	command string
	exit    int
	output  []string

	noWarnings bool // whether a warning from lbctl fails the step
}

var (
	guideDirective = regexp.MustCompile(`^<!-- (nodes|warnings|file|append|not run): (.*) -->$`)
	guidePrompt    = regexp.MustCompile(`^(lb[1-5])?\$ (.*)`)
	guideExit      = regexp.MustCompile(`# exits with (\d+)`)
	guideTestName  = regexp.MustCompile(`\bTest[A-Z]\w*`)
	guideRead      = regexp.MustCompile(`\b(curl|dig|s_client|journalctl|lbctl (show|status|explain|history|export|plan|cluster status))\b`)
	guideWrite     = regexp.MustCompile(`\bcurl\b.* (-[a-zA-Z]*[dXT]|--data\S*|--json)\b|\blbctl (add|set|delete|apply|rollback)\b`)
)

// parseGuide extracts the steps from a page. The comment of TestGuides describes the syntax.
func parseGuide(text string) (guide, error) {
	g := guide{nodes: 1}
	lines := strings.Split(text, "\n")
	var directive, argument string // set by an HTML comment, and applied to the next code block
	for i := 0; i < len(lines); i++ {
		line := strings.TrimLeft(lines[i], " ")
		if m := guideDirective.FindStringSubmatch(line); m != nil {
			if m[1] == "warnings" {
				g.noWarnings = m[2] == "none"
			} else if m[1] != "nodes" {
				directive, argument = m[1], m[2]
			} else if _, err := fmt.Sscan(m[2], &g.nodes); err != nil {
				return g, fmt.Errorf("line %d: %w", i+1, err)
			}
			continue
		}
		language, fenced := strings.CutPrefix(line, "```")
		end := "```"
		if line == "<!-- test" {
			language, end = "console", "-->"
		} else if !fenced {
			continue
		}
		indent, first := strings.TrimSuffix(lines[i], line), i+2
		var body []string
		for i++; i < len(lines) && strings.TrimSpace(lines[i]) != end; i++ {
			body = append(body, strings.TrimPrefix(lines[i], indent))
		}
		var err error
		switch {
		case directive == "not run":
			tests := guideTestName.FindAllString(argument, -1)
			if g.coveredBy = append(g.coveredBy, tests...); len(tests) == 0 {
				err = errors.New("a block that is not run must name the test that covers it")
			}
		case directive != "":
			g.steps = append(g.steps, fileStep(first, directive, argument, body))
		case language == "console":
			err = g.addCommands(first, body)
		case language == "sh" || language == "bash" || language == "shell":
			err = errors.New("put commands in a console block, so that they are tested")
		}
		if err != nil {
			return g, fmt.Errorf("line %d: %w", first, err)
		}
		directive = ""
	}
	return g, nil
}

// fileStep returns a step that writes or appends body to [HOST:]PATH.
func fileStep(line int, directive, target string, body []string) guideStep {
	host, path, ok := strings.Cut(target, ":")
	if !ok {
		host, path = "lb1", target
	}
	redirect := ">"
	if directive == "append" {
		redirect = ">>"
	}
	command := fmt.Sprintf("cat %s%s <<'END_OF_FILE'\n%s\nEND_OF_FILE", redirect, path, strings.Join(body, "\n"))
	return guideStep{line: line, host: host, command: command}
}

// addCommands adds the steps of a console block that starts at line first.
func (g *guide) addCommands(first int, body []string) error {
	var step *guideStep
	for i, line := range body {
		switch m := guidePrompt.FindStringSubmatch(line); {
		case m != nil:
			g.steps = append(g.steps, guideStep{line: first + i, host: max(m[1], "lb1"), command: m[2], noWarnings: g.noWarnings})
			step = &g.steps[len(g.steps)-1]
		case step == nil:
			return errors.New("a console block must start with a prompt")
		case strings.HasSuffix(step.command, `\`):
			step.command += "\n" + line
		case strings.TrimSpace(line) != "":
			step.output = append(step.output, line)
		}
		if m := guideExit.FindStringSubmatch(step.command); m != nil {
			var err error
			if step.exit, err = strconv.Atoi(m[1]); err != nil {
				return err
			}
		}
	}
	return nil
}

// readOnly reports whether the command is safe to repeat.
func (s guideStep) readOnly() bool {
	command := strings.ReplaceAll(s.command, "\\\n", " ")
	return guideRead.MatchString(command) && !guideWrite.MatchString(command)
}

// check returns an error unless the exit code and the output are what the page shows.
func (s guideStep) check(exit int, output string) error {
	if exit != s.exit {
		return fmt.Errorf("exit code %d, want %d", exit, s.exit)
	}
	if s.noWarnings && strings.Contains(output, "lbctl: warning:") {
		return errors.New("the command printed a warning")
	}
	squeeze := func(line string) string { return strings.Join(strings.Fields(line), " ") }
	got := strings.Split(output, "\n")
	for _, line := range s.output {
		if squeeze(line) == "..." {
			continue
		}
		want := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(squeeze(line)), `\.\.\.`, ".*") + "$")
		for len(got) > 0 && !want.MatchString(squeeze(got[0])) {
			got = got[1:]
		}
		if len(got) == 0 {
			return fmt.Errorf("the output lacks the line %q", line)
		}
		got = got[1:]
	}
	return nil
}

// manualBlock returns the first fenced code block that contains text on a page of the manual. For a console block, it
// returns only the commands. It is for tests that cover the blocks that TestGuides skips.
func manualBlock(t *testing.T, page, text string) string {
	t.Helper()
	b, err := os.ReadFile("../../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?ms)^( *)```(\\w*)\n(.*?)^ *```").FindAllStringSubmatch(string(b), -1) {
		if !strings.Contains(m[3], text) {
			continue
		}
		var block strings.Builder
		for line := range strings.Lines(m[3]) {
			line = strings.TrimPrefix(line, m[1])
			if m[2] != "console" {
				block.WriteString(line)
			} else if command := guidePrompt.FindStringSubmatch(line); command != nil {
				block.WriteString(command[2] + "\n")
			}
		}
		return block.String()
	}
	t.Fatalf("docs/%s has no block that contains %q", page, text)
	return ""
}

func TestManualBlock(t *testing.T) {
	t.Parallel()
	if got, want := manualBlock(t, "guides/install.md", "lb2$ systemctl"), strings.Repeat("systemctl enable --now lbnode\n", 3)+"lbctl cluster status\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestParseGuide(t *testing.T) {
	t.Parallel()
	got, err := parseGuide(strings.ReplaceAll(`<!-- nodes: 3 -->
1. Step
   '''console
   $ one \
     two   # exits with 3
   out
   lb2$ three
   '''
<!-- not run: TestOther -->
'''console
$ skipped
'''
<!-- append: lb3:a.yaml -->
'''yaml
a: 1
'''
<!-- test
$ hidden
-->`, "'''", "```"))
	want := guide{nodes: 3, coveredBy: []string{"TestOther"}, steps: []guideStep{
		{line: 4, host: "lb1", command: "one \\\n  two   # exits with 3", exit: 3, output: []string{"out"}},
		{line: 7, host: "lb2", command: "three"},
		{line: 15, host: "lb3", command: "cat >>a.yaml <<'END_OF_FILE'\na: 1\nEND_OF_FILE"},
		{line: 18, host: "lb1", command: "hidden"},
	}}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(guide{}, guideStep{})); err != nil || diff != "" {
		t.Errorf("error %v, diff (-want +got):\n%s", err, diff)
	}
	for _, page := range []string{"```sh\nls\n```", "```console\nls\n```", "<!-- not run: too hard -->\n```console\n$ ls\n```"} {
		if _, err := parseGuide(page); err == nil {
			t.Errorf("no error for %q", page)
		}
	}
}

func TestGuideStep_check(t *testing.T) {
	t.Parallel()
	step := guideStep{output: []string{"a  b", "...", "c ... e"}}
	for output, ok := range map[string]bool{
		"a b\nc d e":          true,
		"x\na\tb\r\ny\nc d e": true,
		"c d e\na b":          false,
		"a b c\nc d e":        false,
		"a b":                 false,
	} {
		if err := step.check(0, output); (err == nil) != ok {
			t.Errorf("check(%q) = %v, want a match: %t", output, err, ok)
		}
	}
	if step.check(1, "a b\nc d e") == nil {
		t.Error("a wrong exit code is accepted")
	}
	if (guideStep{noWarnings: true}).check(0, "lbctl: warning: x") == nil {
		t.Error("a warning is accepted")
	}
}
