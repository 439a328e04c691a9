package upstream

import (
	"syscall"
	"testing"

	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/state"
)

func TestSet_LastPortShortage(t *testing.T) {
	t.Parallel()
	s := newSet(t, nil)
	s.Update(viewtest.New(t).Put(state.KindPool, `{"id":"p","health":{"type":"none"}}`).
		Put(state.KindBackend, `{"id":"a","address":"127.0.0.1:1","pool":"p"}`).View())
	fail := func(err error) {
		a, _ := s.Get("a").Begin(New)
		a.End(Outcome{Kind: DialKind(err), Err: err})
	}
	fail(syscall.EMFILE)
	if _, got := s.LastPortShortage(); got != "" {
		t.Errorf("a lack of descriptors is reported for %q", got)
	}
	fail(syscall.EADDRNOTAVAIL)
	if _, got := s.LastPortShortage(); got != "127.0.0.1:1" {
		t.Errorf("a lack of ports is reported for %q", got)
	}
}
