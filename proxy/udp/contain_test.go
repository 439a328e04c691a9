//go:build linux

package udp

import "testing"

func TestPanic_endsOnlyItsSession(t *testing.T) {
	l := newLab(t, "", "")
	l.backend("a", "p")
	victim, bystander := l.client(), l.client()
	victim.ask("first")
	l.server.mu.Lock()
	p := l.server.ports[l.addr.Port()][l.socket().Addr.Addr()]
	l.server.mu.Unlock()
	p.eachFlow(func(f *flow) { f.session.checked, f.session.proxy = nil, nil }) // the next datagram panics
	source := bystander.ask("first")
	victim.send("lost")
	victim.ask("a new session")
	if bystander.ask("second") != source || l.proxy.Set().InFlight("a") != 2 || l.room.Load() != 998 {
		t.Errorf("%d sessions are in flight, and the limit counts %d; want 2", l.proxy.Set().InFlight("a"), 1000-l.room.Load())
	}
}
