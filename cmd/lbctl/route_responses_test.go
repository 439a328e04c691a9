package main

import "testing"

func TestParseSize(t *testing.T) {
	for text, want := range map[string]int64{"0": 0, "512": 512, "10MB": 10_000_000, "10m": 10 << 20, "1.5 GiB": 3 << 29, "2kb": 2000} {
		if got, err := parseSize("max-body", text); got != want || err != nil {
			t.Errorf("parseSize(%q) = %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "MB", "-1", "1e3", "10 apples", "0.1", "99999999TB"} {
		if got, err := parseSize("max-body", text); err == nil {
			t.Errorf("parseSize(%q) = %d, want an error", text, got)
		}
	}
}
