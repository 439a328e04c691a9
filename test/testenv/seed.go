package testenv

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

// seedVar is the environment variable that gives all random tests other seeds. scripts/new-seeds sets it.
const seedVar = "TEST_SEED"

// Seed returns the seed for a random test: fixed plus the value of TEST_SEED. Without the variable, as in CI, the test
// always gets the same input. A test with a range of seeds calls Seed once, for the first.
func Seed(t testing.TB, fixed uint64) uint64 {
	t.Helper()
	text := os.Getenv(seedVar)
	if text == "" {
		return fixed
	}
	offset, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		t.Fatalf("%s must be a number from 0 to 4294967295, got %q", seedVar, text)
	}
	test, _, _ := strings.Cut(t.Name(), "/")
	t.Logf("to replay, run in this package: %s=%d go test -run '^%s$'", seedVar, offset, test)
	return fixed + offset
}
