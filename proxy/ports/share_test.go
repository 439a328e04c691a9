package ports

import (
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// freePorts is a Budget with that many descriptors.
type freePorts int

func (f *freePorts) ReleasePort() { *f++ }

func (f *freePorts) AcquirePort() bool {
	if *f == 0 {
		return false
	}
	*f--
	return true
}

func TestKeeper_share(t *testing.T) {
	free := freePorts(8)
	f := newFixture(t, Config{MaxSockets: 10, Budget: &free})
	put := func(doc string) {
		f.views.Put(state.KindStream, doc)
		f.Update(f.views.View())
	}
	want := func(sockets int, errs map[string]string) {
		t.Helper()
		for id, text := range errs {
			if got := f.Report().Owners["stream/"+id].Error; (got == "") != (text == "") || !strings.Contains(got, text) {
				t.Errorf("error of %s = %q, want %q", id, got, text)
			}
		}
		if len(f.engine.open) != sockets {
			t.Errorf("%d sockets are open, want %d", len(f.engine.open), sockets)
		}
	}
	put(`{"id":"old","port":2000,"last_port":2006,"backend_pool":"web"}`)
	put(`{"id":"new","port":3000,"last_port":3004,"backend_pool":"web"}`)
	want(8, map[string]string{"old": "", "new": "connections use all"})
	free += 100
	f.retry()
	want(10, map[string]string{"old": "", "new": "only 3 of 5 ports"})
	put(`{"id":"single","port":4000,"backend_pool":"web"}`)
	want(10, map[string]string{"old": "", "single": "", "new": "only 2 of 5 ports"})
	if free != 98 {
		t.Errorf("%d descriptors are free, want 98", free)
	}
}
