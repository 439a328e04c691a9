package cluster

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// A message that repeats for an hour is logged less and less often. After a pause, it is logged immediately again.
func TestLogLimit(t *testing.T) {
	t.Parallel()
	l := logLimit{seen: map[string]*logSeen{}}
	begun := time.Now()
	var said []string
	for at := time.Duration(0); at < time.Hour; at += 500 * time.Millisecond {
		if ok, left := l.allow("no majority", begun.Add(at)); ok && at < 12*time.Minute {
			said = append(said, fmt.Sprintf("%v+%d", at, left))
		}
	}
	if got, want := strings.Join(said, " "), "0s+0 10s+19 30s+39 1m10s+79 2m30s+159 5m10s+319 10m10s+599"; got != want {
		t.Errorf("said at %s, want %s", got, want)
	}
	for _, at := range []time.Duration{24 * time.Hour, 24*time.Hour + repeatAfter} {
		if ok, _ := l.allow("no majority", begun.Add(at)); !ok {
			t.Errorf("nothing is said after %v", at)
		}
	}
}

// A node without a quorum starts an election twice per second. Raft's repeated election messages must be logged at most
// once per term.
func TestHCLog_repeats(t *testing.T) {
	t.Parallel()
	var out logBuffer
	h := newHCLog(slog.New(slog.NewTextHandler(&out, nil)))
	for term := range 3 {
		for range 5 {
			h.Info("entering candidate state", "term", term)
			h.Warn("Election timeout reached", "term", term)
		}
	}
	if got := out.String(); strings.Count(got, "entering candidate state") != 3 || strings.Count(got, "Election timeout") != 1 {
		t.Errorf("three terms, each in five attempts:\n%s", got)
	}
}

// A node's first election is routine, but the loss of a leader is worth a warning.
func TestHCLog_firstElection(t *testing.T) {
	t.Parallel()
	for _, leader := range []string{"", "n2"} {
		var out logBuffer
		newHCLog(slog.New(slog.NewTextHandler(&out, nil))).Warn("heartbeat timeout reached, starting election", "last-leader-addr", "", "last-leader-id", leader)
		if got := out.String(); strings.Contains(got, "WARN") != (leader != "") {
			t.Errorf("with last leader %q, the log is %q", leader, got)
		}
	}
}
