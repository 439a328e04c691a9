package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// setRoute runs "lbctl set route r" against an API that responds to the write with the given status. It returns the
// command's output.
func setRoute(t *testing.T, status int, flags ...string) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method != http.MethodGet && status != http.StatusOK {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(status)
			_, _ = io.WriteString(w, `{"status":400,"code":"invalid","outcome":"not_applied"}`)
			return
		}
		_, _ = io.WriteString(w, `{"id":"r"}`)
	}))
	defer s.Close()
	var out bytes.Buffer
	newApp(nil, &out, &out, nil).run(t.Context(), append([]string{"set", "route", "r", "--api", s.URL}, flags...))
	return out.String()
}

func TestAddKey_printsOnlyStoredKey(t *testing.T) {
	for status, want := range map[int]bool{http.StatusOK: true, http.StatusBadRequest: false} {
		if out := setRoute(t, status, "--add-key", "ci"); strings.Contains(out, "API key for ci") != want {
			t.Errorf("status %d: output %q, want a key = %t", status, out, want)
		}
	}
}

func TestSet_disablesFeature(t *testing.T) {
	for flag, want := range map[string]string{
		"--rate-limit=0": `"rate_limit": null`,
		"--rate-limit=5": `"requests_per_second": 5`,
		"--cors-origin=": `"cors": null`,
	} {
		if out := setRoute(t, http.StatusOK, flag, "--dry"); !strings.Contains(out, want) {
			t.Errorf("%s: request %s, want %s", flag, out, want)
		}
	}
}
