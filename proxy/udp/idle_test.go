//go:build linux

package udp

import (
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
)

// sessions returns the open sessions of the lab's server.
func (l *lab) sessions() (all []*session) {
	l.server.eachFlow(func(f *flow) { all = append(all, f.session) })
	return all
}

// age makes the open sessions behave as if the time d had passed.
func (l *lab) age(d time.Duration) {
	l.server.eachFlow(func(f *flow) { f.session.start = f.session.start.Add(-d) })
}

// A client that keeps sending must not stay on a silent backend that is no longer in use.
func TestSession_leavesASilentBackend(t *testing.T) {
	unchanged := func(*lab) {}
	drain := func(l *lab) { l.view.Admin(state.AdminStopped, "a") }
	for _, tt := range []struct {
		name     string
		stream   string
		change   func(*lab)
		datagram string
		ends     bool
	}{
		{"usable", "", unchanged, "quiet", false},
		{"draining and responding", "", drain, "hello", false},
		{"draining", "", drain, "quiet", true},
		{"removed", "", func(l *lab) { l.view.Delete(state.KindBackend, "a") }, "quiet", true},
		{"down", "", func(l *lab) {
			l.view.Put(state.KindPool, `{"id":"p","health":{"type":"udp"}}`).Verdict(state.VerdictDown, "a")
		}, "quiet", true},
		{"new address", "", func(l *lab) {
			l.view.Put(state.KindBackend, `{"id":"a","pool":"p","address":"127.0.0.2:9"}`)
		}, "quiet", true},
		{"responses are expected", `,"responses":2`, unchanged, "quiet", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := newLab(t, "", `,"timeouts":{"idle":"1h"}`+tt.stream)
			l.backend("a", "p")
			c := l.client()
			c.ask("hello")
			next(t, l.received)
			tt.change(l)
			l.check(l.proxy.Update(l.view.View()))
			sendLater := func(datagram string) {
				l.age(2 * time.Hour)
				c.send(datagram)
				next(t, l.received)
				if datagram != "quiet" {
					c.read()
				}
				l.sessions()[0].checkIdle()
			}
			sendLater("quiet")
			equal(t, "sessions after the first unanswered datagram", len(l.sessions()), 1)
			sendLater(tt.datagram)
			equal(t, "the session has ended", len(l.sessions()) == 0, tt.ends)
		})
	}
}

func TestHandOver_remembersASilentBackend(t *testing.T) {
	l := newLab(t, "", `,"timeouts":{"idle":"1h"}`)
	l.backend("a", "p")
	c := l.client()
	for range 2 {
		c.send("quiet")
		next(t, l.received)
		l.age(40 * time.Minute)
	}
	n := l.successor()
	l.handOver(n, 1, 0)
	l.check(n.proxy.Update(l.view.Admin(state.AdminStopped, "a").View()))
	n.sessions()[0].checkIdle()
	equal(t, "open sessions", len(n.sessions()), 0)
}
