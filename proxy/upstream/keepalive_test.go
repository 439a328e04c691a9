package upstream

import (
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
)

func TestKeepAlive_learns(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	const least = 4 * time.Second
	// learn simulates a backend that closes idle connections after keep, and returns the reuse time that p learns.
	learn := func(p *KeepAlive, keep time.Duration) time.Duration {
		t.Helper()
		if !p.Watch(now) {
			t.Fatal("nothing is watched")
		}
		if p.Watch(now) {
			t.Error("two are watched at a time")
		}
		defer p.Unwatch()
		for age := p.ReuseTime(); ; {
			more := p.RecordAlive(age)
			if more == 0 {
				break
			}
			if age += more; age > keep {
				p.RecordClosed(keep, now)
				break
			}
		}
		return p.ReuseTime()
	}
	for _, tc := range []struct{ keep, least, most time.Duration }{
		{5 * time.Second, least, least}, // the default of Node.js and Apache
		{20 * time.Second, 10 * time.Second, 15 * time.Second},
		{75 * time.Second, 40 * time.Second, 57 * time.Second}, // the default of nginx
		{time.Hour, time.Minute, time.Minute},
	} {
		p := &KeepAlive{initial: least}
		if got := learn(p, tc.keep); got < tc.least || got > tc.most {
			t.Errorf("backends keep connections for %s: used after waits of up to %s, want %s to %s", tc.keep, got, tc.least, tc.most)
		}
		if p.Watch(now) {
			t.Errorf("backends keep connections for %s: another one is watched at once", tc.keep)
		}
	}

	p := &KeepAlive{initial: least}
	learn(p, time.Hour)
	p.RecordClosed(time.Second, now)
	p.RecordClosed(time.Second, now.Add(time.Millisecond)) // simultaneous closes indicate a backend restart, not an idle timeout
	if got := p.ReuseTime(); got != time.Minute {
		t.Errorf("after connections that hardly waited have ended at one time: %s, want 1m", got)
	}
	p.RecordClosed(8*time.Second, now)
	if got := p.ReuseTime(); got != 6*time.Second {
		t.Errorf("after one has ended that waited for 8s: %s, want 6s", got)
	}
	if p.Watch(now.Add(9 * time.Minute)) {
		t.Error("another one is watched 9 minutes later")
	}
	now = now.Add(11 * time.Minute)
	if got := learn(p, time.Hour); got != time.Minute {
		t.Errorf("learnt anew: %s, want 1m", got)
	}
}

// A short idle timeout is detected once two connections have been closed after the same idle time.
func TestKeepAlive_short(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	p := &KeepAlive{initial: 4 * time.Second}
	p.RecordClosed(2*time.Second, now)
	p.RecordClosed(1990*time.Millisecond, now.Add(time.Second))
	if got := p.ReuseTime(); got < 1400*time.Millisecond || got > 1500*time.Millisecond {
		t.Errorf("backends keep connections for 2s: used after waits of up to %s, want 1.5s", got)
	}
	if p.Watch(now.Add(30 * time.Second)) {
		t.Error("one is watched again half a minute later")
	}
	// The measurement of the backend's idle timeout resumes after a pause, in case the connections were closed for
	// another reason or the timeout was raised.
	if !p.Watch(now.Add(2 * time.Minute)) {
		t.Fatal("none is watched 2 minutes later")
	}
	for age := p.ReuseTime(); age < 5*time.Second; {
		age += p.RecordAlive(age)
	}
	p.RecordClosed(5*time.Second, now.Add(2*time.Minute))
	if got := p.ReuseTime(); got != 4*time.Second {
		t.Errorf("after one that was kept for 5s: %s, want 4s", got)
	}
}

// A non-idempotent request reuses a connection only within the time that the backend is known to keep it open.
func TestEndpoint_SafeIdleTime(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	fresh := func() *Endpoint { return &Endpoint{KeepAlive: &KeepAlive{initial: 4 * time.Second}} }
	for name, tc := range map[string]struct {
		see        func(*Endpoint)
		sure, wait time.Duration
	}{
		"nothing is known":  {func(*Endpoint) {}, safeIdleAge, 4 * time.Second},
		"one has lived":     {func(e *Endpoint) { e.RecordAlive(4 * time.Second) }, 3 * time.Second, 4 * time.Second},
		"one has ended":     {func(e *Endpoint) { e.RecordAlive(4 * time.Second); e.RecordClosed(time.Second, now) }, 750 * time.Millisecond, 4 * time.Second},
		"its pool restarts": {func(e *Endpoint) { e.RecordAlive(4 * time.Second); e.RecordClosed(time.Millisecond, now) }, 3 * time.Second, 4 * time.Second},
		"it says 5 seconds": {func(e *Endpoint) { e.RecordKeepAlive(5 * time.Second) }, 4 * time.Second, 4 * time.Second},
		"it says a second":  {func(e *Endpoint) { e.RecordKeepAlive(time.Second) }, 750 * time.Millisecond, 750 * time.Millisecond},
		"it says an hour":   {func(e *Endpoint) { e.RecordKeepAlive(time.Hour) }, time.Minute, time.Minute},
		"it says more than it does": {func(e *Endpoint) {
			e.RecordKeepAlive(time.Hour)
			e.RecordClosed(2*time.Second, now)
			e.RecordClosed(2*time.Second, now.Add(time.Second))
		}, 1500 * time.Millisecond, 1500 * time.Millisecond},
		"its pool bounds that": {func(e *Endpoint) { e.RecordKeepAlive(time.Hour); e.Keep.IdleTimeout = state.Duration(time.Second) }, time.Minute, time.Second},
	} {
		e := fresh()
		tc.see(e)
		if sure, wait := e.SafeIdleTime(), e.ReuseTime(0); sure != tc.sure || wait != tc.wait {
			t.Errorf("%s: sure %s, wait %s; want %s, %s", name, sure, wait, tc.sure, tc.wait)
		}
	}
	e := fresh()
	e.Keep.MaxLifetime = state.Duration(time.Minute)
	if got := e.ReuseTime(59 * time.Second); got != time.Second {
		t.Errorf("a connection that may last for a second more waits %s", got)
	}
	if got := e.ReuseTime(2 * time.Minute); got != 0 {
		t.Errorf("a connection that is too old waits %s", got)
	}
}
