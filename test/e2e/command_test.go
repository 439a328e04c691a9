package e2e

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// commandIn returns a command that runs in a network namespace. An empty name stands for the test's own.
func commandIn(ctx context.Context, netns string, args ...string) *exec.Cmd {
	if netns != "" {
		args = append([]string{"ip", "netns", "exec", netns}, args...)
	}
	return exec.CommandContext(ctx, args[0], args[1:]...)
}

// mustRun runs a program that must succeed, and returns its output. It also works during a test's cleanup.
func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	return mustFeed(t, "", args...)
}

// mustFeed is like mustRun, with standard input.
func mustFeed(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s\n%s", strings.Join(args, " "), err, out, stdin)
	}
	return string(out)
}

// ctl runs lbctl with a given environment.
type ctl struct {
	t     *testing.T
	env   []string
	netns string // empty for the test's own network namespace
}

// ctl returns an lbctl that talks to the node.
func (n *node) ctl(t *testing.T) ctl {
	return ctl{t: t, env: []string{"LBCTL_API=" + n.scheme + "://" + n.api}, netns: n.netns}
}

// command returns a command that runs lbctl with the given home directory.
func (c ctl) command(ctx context.Context, home string, args ...string) *exec.Cmd {
	cmd := commandIn(ctx, c.netns, append([]string{filepath.Join(binDir, "lbctl")}, args...)...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + home}, c.env...)
	return cmd
}

// run runs lbctl, checks that its exit code is want, and returns its output.
func (c ctl) run(want int, args ...string) (stdout, stderr string) {
	c.t.Helper()
	got, stdout, stderr := c.try(args...)
	if got != want {
		c.t.Errorf("lbctl %q ended with code %d, want %d\n%s%s", args, got, want, stdout, stderr)
	}
	if want != 0 && want != 64 && stderr == "" {
		c.t.Errorf("lbctl %q ended with code %d and said nothing on standard error", args, want)
	}
	return stdout, stderr
}

// try runs lbctl, and returns its exit code and output.
func (c ctl) try(args ...string) (code int, stdout, stderr string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 40*time.Second)
	defer cancel()
	cmd := c.command(ctx, c.t.TempDir(), args...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		c.t.Fatalf("lbctl %q: %v", args, err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}
