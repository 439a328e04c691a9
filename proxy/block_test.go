package proxy

import (
	"log/slog"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/state"
)

func blockingProxy(t *testing.T, until time.Time) (*Proxy, *state.View) {
	t.Helper()
	p := &Proxy{cfg: Config{Logger: slog.New(slog.DiscardHandler), TrustedProxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}}
	ends := func(d time.Duration) string { return `,"until":"` + until.Add(d).Format(time.RFC3339) + `"}` }
	v := viewtest.New(t).Put(state.KindBlock,
		`{"id":"192.0.2.0_24","address":"192.0.2.0/24"`+ends(0),
		`{"id":"192.0.2.7","address":"192.0.2.7"`+ends(time.Hour),
		`{"id":"2001-db8--_48","address":"2001:db8::/48"`+ends(0)).View()
	p.updateBlocks(nil, v)
	return p, v
}

// Each block ends by the clock, without a new view.
func TestBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)))
		p, v := blockingProxy(t, time.Now().Add(time.Hour))
		for hour := range 3 {
			for client, hours := range map[string]int{"192.0.2.1": 1, "192.0.2.7": 2, "::ffff:192.0.2.7": 2, "2001:db8::1%eth0": 1, "192.0.3.1": 0, "2001:db9::1": 0} {
				if got := p.Blocked(netip.MustParseAddr(client)); got != (hour < hours) {
					t.Errorf("after %d hours, Blocked(%s) = %t", hour, client, got)
				}
			}
			time.Sleep(time.Hour)
		}
		if p.updateBlocks(v, v); p.blocks.Load() != nil {
			t.Error("the ended blocks are still checked")
		}
	})
}

func TestBlocked_doesNotAllocate(t *testing.T) {
	p, _ := blockingProxy(t, time.Now().Add(time.Hour))
	for _, client := range []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("198.51.100.1"), netip.IPv6Loopback(), {}} {
		if n := testing.AllocsPerRun(100, func() { p.Blocked(client) }); n > 0 {
			t.Errorf("Blocked(%s) allocates %v times", client, n)
		}
	}
}

func TestBlockedRequest(t *testing.T) {
	t.Parallel()
	p, _ := blockingProxy(t, time.Now().Add(time.Hour))
	for _, c := range []struct {
		peer, forwardedFor string
		want               bool
	}{
		{"192.0.2.1:1", "198.51.100.1", true},
		{"198.51.100.1:1", "192.0.2.1", false},
		{"10.0.0.1:1", "192.0.2.1, 10.0.0.2", true},
		{"10.0.0.1:1", "192.0.2.1, 198.51.100.1", false},
	} {
		if got := p.BlockedRequest(&http.Request{RemoteAddr: c.peer, Header: http.Header{"X-Forwarded-For": {c.forwardedFor}}}); got != c.want {
			t.Errorf("BlockedRequest(%+v) = %t", c, got)
		}
	}
}
