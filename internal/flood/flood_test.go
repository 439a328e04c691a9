package flood

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// play runs one group against a handler, and returns its counts.
func play(t *testing.T, g Group, handler http.HandlerFunc) Counts {
	t.Helper()
	server := httptest.NewServer(handler)
	defer server.Close()
	var tally Tally
	g.Measured = true
	g.To = 300 * time.Millisecond
	cfg := Config{
		Host: "site.localhost", Addrs: []netip.AddrPort{netip.MustParseAddrPort(server.Listener.Addr().String())},
		Groups: []Group{g}, Duration: g.To, SystemAddress: !HasManyAddresses(), Observe: tally.Add,
	}
	if err := Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	n := tally.Between(0, cfg.Duration)
	if n.Planned == 0 {
		t.Fatal("no request was planned")
	}
	return n
}

// requirePass serves only requests with a cookie, which it sets in a page that reloads itself.
func requirePass(w http.ResponseWriter, r *http.Request) {
	if _, err := r.Cookie("pass"); err == nil {
		return
	}
	w.Header().Set("Set-Cookie", "pass=1; Path=/")
	w.Header().Set("Content-Type", "text/html")
	w.WriteHeader(http.StatusServiceUnavailable)
	fmt.Fprint(w, `<meta http-equiv="refresh" content="0">`)
}

func TestRun_waitingPage(t *testing.T) {
	n := play(t, Group{Kind: Browsers, Rate: 150}, requirePass)
	if n.Served != n.Planned || n.ServedAtOnce == n.Served || n.Refused == 0 || n.GotCookie != n.Refused {
		t.Errorf("browsers: got %+v, want all served, some after a refusal with a cookie", n)
	}
	n = play(t, Group{Kind: ReloadingCrawlers, Rate: 50}, requirePass)
	if n.Served != n.Planned || n.ServedAtOnce != 0 {
		t.Errorf("reloading crawlers: got %+v, want all served after the waiting page", n)
	}
	for _, kind := range []Kind{Programs, Crawlers, Scrapers} {
		n = play(t, Group{Kind: kind, Rate: 50}, requirePass)
		if n.Served != 0 || n.Refused != n.Planned {
			t.Errorf("kind %d: got %+v, want all refused", kind, n)
		}
	}
}

func TestRun_partsOfAFailedPageCountAsFailed(t *testing.T) {
	n := play(t, Group{Kind: Browsers, Rate: 150}, func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, PagePath) {
			t.Errorf("%s was requested without its page", r.URL)
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	if n.Served != 0 || n.Planned != 3*n.Refused {
		t.Errorf("got %+v, want three failures for each refused page", n)
	}
}

func TestRun_addresses(t *testing.T) {
	if !HasManyAddresses() {
		testenv.Missing(t, "more than one loopback address")
	}
	countAddresses := func(g Group) (addresses, requests int) {
		var mu sync.Mutex
		seen := map[netip.Addr]bool{}
		n := play(t, g, func(_ http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			seen[netip.MustParseAddrPort(r.RemoteAddr).Addr()] = true
		})
		return len(seen), n.Planned
	}
	if addresses, requests := countAddresses(Group{Kind: Crawlers, Rate: 50}); addresses < requests-1 { // two may collide
		t.Errorf("a swarm sent %d requests from %d addresses", requests, addresses)
	}
	if addresses, _ := countAddresses(Group{Kind: Scrapers, Rate: 50, OneAddress: true}); addresses != 1 {
		t.Errorf("a scraper used %d addresses", addresses)
	}
}

func TestConfig_rejectsOtherHosts(t *testing.T) {
	cfg := Config{Addrs: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:80")}}
	if err := cfg.Validate(); err == nil {
		t.Error("an address outside loopback was accepted")
	}
}

func TestBackend_capacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Backend
		var takes time.Duration
		for range int(2 * Capacity) {
			takes, _ = b.assign(httptest.NewRequest(http.MethodGet, "/", nil))
		}
		if takes != 2*time.Second {
			t.Errorf("the work of two seconds takes %s", takes)
		}
		time.Sleep(1500 * time.Millisecond)
		if got := b.Backlog(); got != 500*time.Millisecond {
			t.Errorf("the backlog is %s, want 500ms", got)
		}
		b.Pause(maxBacklog)
		if _, ok := b.assign(httptest.NewRequest(http.MethodGet, "/", nil)); ok {
			t.Error("a full queue accepted a request")
		}
	})
}
