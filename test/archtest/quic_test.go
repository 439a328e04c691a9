package archtest

import (
	"slices"
	"strings"
	"testing"
)

// The command-line tools and the Go client must not grow by the size of the QUIC library.
func TestQUIC_onlyInTheNode(t *testing.T) {
	t.Parallel()
	for _, p := range list(t) {
		name := strings.TrimPrefix(p.ImportPath, module)
		isQUIC := func(dep string) bool { return strings.HasPrefix(dep, "github.com/quic-go/") }
		if slices.Contains([]string{"api", "client", "cmd/lbctl", "cmd/lbagent"}, name) && slices.ContainsFunc(p.Deps, isQUIC) {
			t.Errorf("%s depends on quic-go; only lbnode may link it", name)
		}
	}
}
