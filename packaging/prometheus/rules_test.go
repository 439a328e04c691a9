// Package prometheus tests the alert rules beside it.
package prometheus

import (
	"os/exec"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// The rules fire on series that need somebody, and not on others.
func TestRules(t *testing.T) {
	t.Parallel()
	tool := testenv.Program(t, "promtool")
	if out, err := exec.CommandContext(t.Context(), tool, "test", "rules", "lbnode.rules_test.yml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
