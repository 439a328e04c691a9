package upstream

import (
	"crypto/tls"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/state"
)

func TestUpstream_DownFor(t *testing.T) {
	t.Parallel()
	const notDown = -1
	end := func(o Outcome) func(*Set) {
		return func(s *Set) {
			a, _ := s.Get("a").Begin(Panic)
			a.End(o)
		}
	}
	wait := func(d time.Duration) func(*Set) { return func(*Set) { time.Sleep(d) } }
	refuse := end(Outcome{Kind: ConnectFailed, Err: syscall.ECONNREFUSED})
	badCertificate := end(Outcome{Kind: ConnectFailed, Err: &tls.CertificateVerificationError{}})
	serve := end(Outcome{Status: 200})
	failCheck := func(s *Set) { s.SetLocal("a", true, "down") }
	passCheck := func(s *Set) { s.SetLocal("a", false, "") }
	refuseDuringRequest := func(s *Set) {
		a, _ := s.Get("a").Begin(New)
		time.Sleep(time.Second)
		refuse(s)
		time.Sleep(time.Second)
		a.End(Outcome{Status: 200})
	}
	refuseLongPoll := func(s *Set) {
		a, _ := s.Get("a").Begin(New)
		time.Sleep(time.Minute)
		a.End(Outcome{Kind: ConnectFailed, Err: syscall.ECONNREFUSED})
	}
	type steps []func(*Set)
	for name, tc := range map[string]struct {
		steps steps
		want  time.Duration
	}{
		"from the first failure":       {steps{refuse, wait(time.Second), refuse}, time.Second},
		"from the first failed check":  {steps{failCheck, wait(time.Hour), refuse}, time.Hour},
		"a failed check alone":         {steps{failCheck}, notDown},
		"an invalid certificate":       {steps{badCertificate}, notDown},
		"a second restart":             {steps{refuse, wait(time.Second), serve, wait(time.Second), refuse}, 0},
		"a second restart, no traffic": {steps{failCheck, wait(time.Second), passCheck, wait(time.Second), refuse}, 0},
		"a wrong check":                {steps{failCheck, wait(time.Hour), serve, refuse}, 0},
		"an expired veto":              {steps{refuse, failCheck, wait(2 * time.Second), passCheck, refuse}, 2 * time.Second},
		"an old failure":               {steps{refuse, wait(time.Hour), refuse}, 0},
		"a crash during a long poll":   {steps{refuseLongPoll}, 0},
		"a graceful shutdown":          {steps{refuseDuringRequest, refuse}, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := twoBackends(t, `"on_empty":"panic"`)
			time.Sleep(time.Second)
			for _, step := range tc.steps {
				step(s)
			}
			got, down := s.Get("a").DownFor()
			if !down {
				got = notDown
			}
			if got != tc.want {
				t.Errorf("%s: down for %s, want %s", name, got, tc.want)
			}
		})
	}
}

// A quiet site has no request between two outages of its backend.
func TestUpstream_DownFor_afterRecovery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSet(t, nil)
		b := viewtest.New(t).Put(state.KindBackend, `{"id":"a","address":"10.0.0.1:80"}`)
		for _, verdict := range []state.Verdict{state.VerdictDown, state.VerdictUp} {
			s.Update(b.Verdict(verdict).View())
			time.Sleep(5 * time.Second)
			a, _ := s.Get("a").Begin(Panic)
			a.End(Outcome{Kind: ConnectFailed, Err: syscall.ECONNREFUSED})
		}
		if got, down := s.Get("a").DownFor(); !down || got != 0 {
			t.Errorf("DownFor() = %s, %t, want an outage that has just begun", got, down)
		}
	})
}

// Each loop reads its own clock, so the first failures of an outage can be recorded in any order.
func TestUpstream_DownFor_failuresOutOfOrder(t *testing.T) {
	t.Parallel()
	u := twoBackends(t, `"on_empty":"panic"`).Get("a")
	refused := &Outcome{Kind: ConnectFailed, Err: syscall.ECONNREFUSED}
	for _, at := range []time.Duration{2, 1} {
		Attempt{Upstream: u}.trackOutage(refused, at)
		if _, down := u.DownFor(); !down {
			t.Errorf("after the failure at %s, requests do not wait for a restart", at)
		}
	}
}
