//go:build linux

package udp

import (
	"net/netip"
	"testing"
	"time"
)

func TestServer_lastingSessions(t *testing.T) {
	local, other := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")
	l := newLab(t, "", `,"timeouts":{"idle":"1h"}`)
	l.backend("a", "p")
	l.client().ask("hello")
	l.age(time.Minute)
	if got := l.server.Sessions(local); len(got) != 1 || got[0].Port != l.socket().Addr.Port() || got[0].Idle < time.Minute {
		t.Errorf("Sessions = %+v, want one session that has been idle for a minute", got)
	}
	equal(t, "sessions on another address", l.server.Count(other), 0)

	n := l.successor()
	l.handOver(n, 1, 0)
	equal(t, "sessions in the old process", l.server.Count(local), 0)
	n.server.EndAddress(other)
	equal(t, "sessions in the new process", n.server.Count(local), 1)
	n.server.EndAddress(local)
	n.ended("address_moved")
	equal(t, "sessions after EndAddress", n.server.Count(local), 0)
}

func TestServer_shortSessionsAreNotLasting(t *testing.T) {
	for _, responses := range []string{"0", "1"} {
		t.Run(responses, func(t *testing.T) {
			l := newLab(t, "", `,"timeouts":{"idle":"1h"},"responses":`+responses)
			l.backend("a", "p")
			l.client().send("quiet")
			next(t, l.received)
			equal(t, "lasting sessions", l.server.Count(netip.MustParseAddr("127.0.0.1")), 0)
		})
	}
}
