package action

import (
	"fmt"
	"net/netip"
	"runtime"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
)

func TestLimit_lockout(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		per, address string
		clients      int
		pause        time.Duration
		dry, want    bool
	}{
		"five clients":      {per: state.PerRoute, address: "10.0.0.%d", clients: 5, want: true},
		"a crowd":           {per: state.PerRoute, address: "10.0.0.%d", clients: 200, pause: time.Second, want: true},
		"four clients":      {per: state.PerRoute, address: "10.0.0.%d", clients: 4, pause: time.Second},
		"one IPv6 client":   {per: state.PerRoute, address: "2001:db8::%d", clients: 9},
		"one after another": {per: state.PerRoute, address: "10.0.0.%d", clients: 9, pause: 20 * time.Second},
		"separate limits":   {per: state.PerUser, address: "10.0.0.%d", clients: 9},
		"explain":           {per: state.PerRoute, address: "10.0.0.%d", clients: 9, dry: true},
	} {
		d := NewDebits()
		l := newLimit("r", state.RateLimit{RequestsPerSecond: 0.001, Burst: 1, Per: tt.per, Status: 429}, NewClients())
		d.register(l)
		l.Allow("", 0)
		q := &Request{Dry: tt.dry}
		for i := range 3 * tt.clients {
			q.Client = netip.MustParseAddr(fmt.Sprintf(tt.address, i%tt.clients))
			q.Now += tt.pause
			l.Do(q)
		}
		if got := len(d.rejectingMany(q.Now)) > 0; got != tt.want {
			t.Errorf("%s: lockout = %t, want %t", name, got, tt.want)
		}
		if got := d.Lockouts(state.NewView(), q.Now); got != nil {
			t.Errorf("%s: a removed limit has the lockouts %v", name, got)
		}
		q.Now += lockoutWindow
		l.Do(q)
		if len(d.rejectingMany(q.Now)) > 0 {
			t.Errorf("%s: the lockout lasts although only one client is still rejected", name)
		}
		runtime.KeepAlive(l)
	}
}

func TestLimit_notesRejectionWithoutAllocating(t *testing.T) {
	l := newLimit("r", state.RateLimit{RequestsPerSecond: 1, Burst: 1, Per: state.PerRoute}, nil)
	NewDebits().register(l)
	q := &Request{}
	q.Client = netip.MustParseAddr("10.0.0.1")
	allocations := testing.AllocsPerRun(100, func() {
		q.Client = q.Client.Next()
		q.Now += time.Second
		l.noteRejection(q)
	})
	if allocations != 0 {
		t.Errorf("got %v allocations, want none", allocations)
	}
}
