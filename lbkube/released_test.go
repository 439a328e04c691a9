package main

import (
	"strings"
	"testing"

	"github.com/lbnode/lbnode/test/released"
)

// Every flag of earlier releases still exists, with the same default.
func TestReleased(t *testing.T) {
	var lines []string
	for _, command := range []string{"run", "check"} {
		var help strings.Builder
		p := process{getenv: func(string) string { return "" }, stdout: &help, stderr: &help}
		if code := p.main(t.Context(), []string{command, "--help"}); code != exitOK {
			t.Fatalf("lbkube %s --help: exit code %d\n%s", command, code, &help)
		}
		lines = append(lines, released.Flags(command, help.String())...)
	}
	released.Lines(t, "lbkube.txt", lines)
}
