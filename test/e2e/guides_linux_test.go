package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// guideVar is set to the page's path in the process that runs one guide.
const guideVar = "LBNODE_TEST_GUIDE"

// poisonedChangePage is the page that needs an lbnode with injected bugs.
const poisonedChangePage = "runbooks/poisoned-change.md"

// TestGuides runs the commands of the tutorial, the guides, the runbooks and the reference, and checks the outcome that each page shows.
// Every page runs from top to bottom in its own isolated network (see guideLab), so addresses and paths are used as written.
// Run one page with -run 'TestGuides$/guides/dns', and add -v to see the real output.
//
// In a console block:
//   - "$ " starts a command on host lb1, and "lb2$ " on lb2. A trailing backslash continues the command.
//   - The exit code must be 0, unless the command has the comment "# exits with N".
//   - A command with the comment "# keeps running" runs in the background.
//   - Each output line must match a whole line of the real output, in order. Other lines are ignored, and "..." matches any text.
//   - Read-only commands are retried until they match.
//   - In the arguments of lbnode join, TOKEN stands for the token of the last invitation that was printed.
//
// HTML comments control the rest:
//
//	<!-- nodes: 3 -->          start with this many running nodes instead of one
//	<!-- file: [HOST:]PATH --> write the next block to a file; "append:" appends it
//	<!-- warnings: none -->    from here on, fail if lbctl prints a warning; "allowed" ends that
//	<!-- not run: TestName --> skip the next block, which the named test covers
//	<!-- test                  a console block that readers do not see, up to a line with "-->"
func TestGuides(t *testing.T) {
	t.Parallel()
	pages := []string{"getting-started.md"}
	for _, pattern := range []string{"guides/*.md", "runbooks/*.md", "reference/*.md"} {
		found, err := fs.Glob(os.DirFS("../../docs"), pattern)
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, found...)
	}
	tests := testNames(t)
	for _, page := range pages {
		g := readGuide(t, page)
		if len(g.steps) == 0 && strings.HasPrefix(page, "reference/") {
			continue
		}
		t.Run(strings.TrimSuffix(page, ".md"), func(t *testing.T) {
			t.Parallel()
			if len(g.steps) == 0 {
				t.Fatalf("docs/%s runs no command", page)
			}
			for _, name := range g.coveredBy {
				if !slices.Contains(tests, name) {
					t.Errorf("docs/%s names %s, which does not exist", page, name)
				}
			}
			bin := binDir
			if page == poisonedChangePage {
				bin = faultyBinDir(t)
			}
			runIsolated(t, page, bin)
		})
	}
}

func readGuide(t *testing.T, page string) guide {
	t.Helper()
	text, err := os.ReadFile(cmp.Or(os.Getenv(guideFileVar), "../../docs/"+page))
	if err != nil {
		t.Fatal(err)
	}
	g, err := parseGuide(string(text))
	if err != nil {
		t.Fatalf("docs/%s: %v", page, err)
	}
	return g
}

// testNames returns the names of all tests in the repository.
func testNames(t *testing.T) []string {
	t.Helper()
	var names []string
	declaration := regexp.MustCompile(`\nfunc (Test\w+)\(`)
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		for _, m := range declaration.FindAllSubmatch(source, -1) {
			names = append(names, string(m[1]))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// runIsolated runs TestGuides_isolated for one page in new namespaces, with the programs in the directory bin. When that
// process exits, the kernel removes the network and kills everything that the page started.
func runIsolated(t *testing.T, page, bin string, env ...string) {
	t.Helper()
	env = slices.Concat(env, []string{guideVar + "=" + page})
	if err := isolate(t, env, "-test.run=^TestGuides_isolated$", "-test.timeout=5m", "-e2e.bin="+bin); err != nil {
		t.Errorf("docs/%s: %v", page, err)
	}
}

// isolate runs the test binary with the given variables and flags in the network of a guideLab, and logs its output.
func isolate(t *testing.T, env []string, flags ...string) error {
	t.Helper()
	for _, program := range []string{"unshare", "ip", "bash", "curl", "dig", "jq", "openssl", "rsync"} {
		testenv.Program(t, program)
	}
	args := []string{"--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if os.Geteuid() != 0 {
		args = append(args, "--user", "--map-root-user")
	}
	if out, err := exec.CommandContext(t.Context(), "unshare", append(args, "testdata/guides/network")...).CombinedOutput(); err != nil {
		testenv.Missingf(t, "cannot create namespaces here: %v: %s", err, out)
	}
	// The shell stays as process 1, which reaps orphans.
	args = append(args, "sh", "-c", `testdata/guides/network && "$@"; exit`, "sh", os.Args[0], "-test.v")
	args = append(args, flags...)
	cmd := exec.CommandContext(t.Context(), "unshare", args...)
	cmd.Env = append(os.Environ(), env...)
	cmd.SysProcAttr = childAttr()
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	return err
}

// TestGuides_isolated is the part of TestGuides that runs inside the namespaces.
func TestGuides_isolated(t *testing.T) {
	page := os.Getenv(guideVar)
	if page == "" {
		t.Skip("TestGuides runs this test")
	}
	g := readGuide(t, page)
	lab := newGuideLab(t)
	if deb := os.Getenv(packageVar); deb != "" {
		lab.usePackage(deb)
		g = packagedTutorial(t, lab.read("../../docs/"+page))
	}
	lab.follow(page, append(lab.clusterSteps(g.nodes), g.steps...))
}

// follow runs the steps of a page and checks their outcomes.
func (l *guideLab) follow(page string, steps []guideStep) {
	token, invitation := "", regexp.MustCompile(`(?m)^lbnode join \S+ (\w+)$`)
	for _, step := range steps {
		if strings.Contains(step.command, "lbnode join ") {
			step.command = strings.ReplaceAll(step.command, "TOKEN", token)
		}
		var output string
		attempt := func() error {
			var exit int
			exit, output = l.run(step.host, step.command)
			return step.check(exit, output)
		}
		err := attempt()
		if err != nil && step.readOnly() {
			err = poll(formTime, attempt)
		}
		if m := invitation.FindStringSubmatch(output); m != nil {
			token = m[1]
		}
		fmt.Printf("%s$ %s\n%s", step.host, step.command, output)
		if err != nil {
			_, log := l.run(step.host, "journalctl | tail -n 15")
			l.t.Errorf("docs/%s:%d: %v\nthe log of %s ends with:\n%s", page, step.line, err, step.host, log)
			if os.Getenv(guideFileVar) == "" { // a released page continues, so that one run shows all differences
				return
			}
		}
	}
}

// run runs a shell command on a host and returns its exit code and output.
func (l *guideLab) run(host, command string) (exit int, output string) {
	l.t.Helper()
	if m := l.machines[host]; m != nil {
		return m.exitCode(command)
	}
	// With a pipe instead of a file, Run would wait for background commands.
	out, err := os.CreateTemp(l.dir, "output")
	if err != nil {
		l.t.Fatal(err)
	}
	defer out.Close()
	if strings.HasSuffix(command, "# keeps running") {
		command = "{ " + command + "\n} >>~/.journal 2>&1 &"
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "ip", "netns", "exec", host, "unshare", "--uts", "testdata/guides/shell", host, command)
	cmd.Env = append(slices.Clone(l.env), "HOME="+filepath.Join(l.dir, host, "root"))
	cmd.Stdout, cmd.Stderr = out, out
	var failed *exec.ExitError
	if err := cmd.Run(); err != nil && !errors.As(err, &failed) {
		l.t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), l.read(out.Name())
}
