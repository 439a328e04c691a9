package e2e

import (
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// freeAddr reserves a loopback address for TCP and UDP until the test ends.
func freeAddr(t testing.TB) string {
	t.Helper()
	return testenv.Addr(t)
}
