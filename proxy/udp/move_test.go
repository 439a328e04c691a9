//go:build linux

package udp

import (
	"net/netip"
	"strconv"
	"testing"
	"time"
)

func TestServer_lastingSessions(t *testing.T) {
	local, other := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")
	l := newLab(t, "", `,"timeouts":{"idle":"1h"}`)
	l.backend("a", "p")
	l.client().ask("hello")
	l.age(time.Minute)
	if got := l.server.Sessions(local); len(got) != 1 || !got[0].Lasting || got[0].Port != l.socket().Addr.Port() || got[0].Idle < time.Minute {
		t.Errorf("Sessions = %+v, want one lasting session that has been idle for a minute", got)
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

// A session that waits for a response keeps its address in use, so that the response can still be sent after a move.
func TestServer_shortSessions(t *testing.T) {
	local := netip.MustParseAddr("127.0.0.1")
	for responses, want := range []int{0, 1} {
		t.Run(strconv.Itoa(responses), func(t *testing.T) {
			l := newLab(t, "", `,"timeouts":{"idle":"1h"},"responses":`+strconv.Itoa(responses))
			l.backend("a", "p")
			l.client().send("quiet")
			next(t, l.received)
			equal(t, "sessions", l.server.Count(local), want)
			if got := l.server.Sessions(local); len(got) != want || want > 0 && got[0].Lasting {
				t.Errorf("Sessions = %+v, want %d that are not lasting", got, want)
			}
		})
	}
}
