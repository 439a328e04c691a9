package enginetest

import "testing"

func TestPortable_schemePseudoHeader(t *testing.T) {
	t.Parallel()
	testSchemePseudoHeader(t, newPortable)
}
