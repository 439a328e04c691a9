package main

import (
	"strings"
	"testing"
)

func TestValidate_namesTheRightKey(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for key, want := range map[string]string{
		"allow":      "did you mean access: {allow: …}",
		"root":       "did you mean files: {root: …}?",
		"headers":    "did you mean request_headers or response_headers?",
		"basic_auth": "did you mean auth: {basic: …}?",
		"nonsense":   "`lbctl example site`",
	} {
		for _, entry := range []string{"{KEY: x}", "{paths: {/a: {KEY: x}}}"} {
			got := w.withFile("validate", "sites: {a.test: "+strings.Replace(entry, "KEY", key, 1)+"}")
			if got.code != exitInvalid || !strings.Contains(got.stderr, want) {
				t.Errorf("%s in %s: exit code %d, %s; want %q", key, entry, got.code, got.stderr, want)
			}
		}
	}
}
