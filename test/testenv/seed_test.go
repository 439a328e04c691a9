package testenv

import "testing"

func TestSeed(t *testing.T) {
	for value, want := range map[string]uint64{"": 7, "0": 7, "1000": 1007} {
		t.Setenv(seedVar, value)
		if got := Seed(t, 7); got != want {
			t.Errorf("with %s=%s, Seed(7) = %d, want %d", seedVar, value, got, want)
		}
	}
}
