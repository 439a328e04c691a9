package ports

import (
	"testing"

	"github.com/lbnode/lbnode/state"
)

func TestSocket_Serves(t *testing.T) {
	t.Parallel()
	s := Socket{Addr: Addr("", 443), Listeners: &Listeners{}}
	for address, host := range map[string]string{"": "a.test", "192.0.2.1": "*.b.test"} {
		s.Listeners.add(&state.Listener{ListenerSpec: state.ListenerSpec{Address: address, Port: 443, Hosts: []string{host}}}, s.Addr)
	}
	for host, want := range map[string]bool{"A.test.": true, "x.b.test": true, "c.test": false} {
		if got := s.Serves(host); got != want {
			t.Errorf("Serves(%q) = %t, want %t", host, got, want)
		}
	}
	if s.Fixed = true; !s.Serves("c.test") {
		t.Error("a socket from the node's settings does not serve every host")
	}
}
