//go:build linux

package udp

import (
	"testing"

	"github.com/lbnode/lbnode/state"
)

// A block ends the client's session with its next datagram, and prevents new sessions.
func TestSession_blocked(t *testing.T) {
	l := newLab(t, "", "")
	l.backend("a", "p")
	blocked := l.clientOf("127.0.0.9", "127.0.0.1")
	blocked.ask("hello")
	l.put(state.KindBlock, `{"id":"127.0.0.9","address":"127.0.0.9","until":"2999-01-01T00:00:00Z"}`)
	blocked.send("again")
	equal(t, "backend of the open session", l.ended("blocked").Backend, "a")
	l.clientOf("127.0.0.9", "127.0.0.1").send("anew")
	equal(t, "backend of the new session", l.ended("blocked").Backend, "")
	equal(t, "backend of another client", l.client().ask("hello"), "a")
}
