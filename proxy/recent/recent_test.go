package recent

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/proxy"
)

// offer passes a request to l as the proxy does, and reports whether the proxy had to build the entry.
func offer(l *Log, e proxy.Entry) bool {
	e.Start = time.Now()
	retain, tail := l.Wants(e)
	if retain {
		l.Retain(e)
	}
	if tail {
		l.Publish(e)
	}
	return retain || tail
}

func query(t *testing.T, l *Log, q Query) Result {
	t.Helper()
	q.Limit = 2 * maxEntries
	result, err := l.Query(q)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestLog_noisyRoutesKeepOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := New("n1")
		offer(l, proxy.Entry{Route: "quiet", Status: 502})
		offer(l, proxy.Entry{Route: "noisy0", Status: 502})
		offer(l, proxy.Entry{Route: "quiet", Status: 200})
		for i := range 3 * maxEntries {
			time.Sleep(time.Millisecond)
			offer(l, proxy.Entry{Route: "noisy" + strconv.Itoa(i%30), Status: 404, RequestID: strconv.Itoa(i)})
		}
		all := query(t, l, Query{}).Requests
		if len(all) != maxEntries || all[0].RequestID != strconv.Itoa(3*maxEntries-1) {
			t.Errorf("got %d requests, beginning with %+v; want %d, beginning with the newest", len(all), all[0], maxEntries)
		}
		if got := query(t, l, Query{Filter: Filter{Classes: []string{api.RequestFailed}}}).Requests; len(got) != 2 {
			t.Errorf("failed requests = %+v, want both", got)
		}
		time.Sleep(maxAge + time.Second)
		if got := query(t, l, Query{}).Requests; len(got) != 0 {
			t.Errorf("%d requests have not expired", len(got))
		}
	})
}

func TestLog_floodIsSampled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := New("n1")
		for range 4 {
			built := 0
			for range 10 * groupRate {
				if offer(l, proxy.Entry{Route: "r", Status: 502}) {
					built++
				}
			}
			if built != groupRate {
				t.Errorf("built %d entries in one second, want %d", built, groupRate)
			}
			time.Sleep(time.Second)
		}
		if got := query(t, l, Query{}).Requests; len(got) != maxGroupEntries {
			t.Errorf("retained %d requests of one route, want %d", len(got), maxGroupEntries)
		}
	})
}

func TestLog_floodKeepsEarlierIncidents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, incidents := New("n1"), []string{"/monday", "/last-night", "/now"}
		for _, path := range incidents {
			time.Sleep(10 * time.Hour)
			for i := range 10 * maxGroupEntries {
				time.Sleep(time.Second)
				offer(l, proxy.Entry{Route: "r", Status: 502, Path: path, RequestID: strconv.Itoa(i)})
			}
		}
		kept := map[string]int{}
		for i, r := range query(t, l, Query{}).Requests {
			if kept[r.Path]++; i < maxGroupEntries/2 && r.RequestID != strconv.Itoa(10*maxGroupEntries-1-i) {
				t.Fatalf("request %d is %+v, want the newest requests without a gap", i, r)
			}
		}
		for _, path := range incidents {
			if kept[path] < maxGroupEntries/8 {
				t.Errorf("kept %v, want at least %d requests of %s", kept, maxGroupEntries/8, path)
			}
		}
	})
}

func TestLog_clientText(t *testing.T) {
	t.Parallel()
	l := New("n1")
	offer(l, proxy.Entry{Status: 500, Path: "/ä\x1b[2J\u202e\xff", Host: strings.Repeat("h", 2048)})
	if r := query(t, l, Query{}).Requests[0]; r.Path != "/ä%1B[2J%E2%80%AE%FF" || len(r.Host) != maxName {
		t.Errorf("got the path %q and a host of %d bytes", r.Path, len(r.Host))
	}
}

func TestLog_tail(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := New("n1")
		shop := Query{Tail: "shop", Filter: Filter{Route: "shop"}}
		query(t, l, shop)
		if offer(l, proxy.Entry{Route: "blog", Status: 200}) {
			t.Error("the entry of a request that matches no tail was built")
		}
		for range tailBuffer + 5 {
			offer(l, proxy.Entry{Route: "shop", Status: 200})
		}
		if got := query(t, l, shop); len(got.Requests) != tailBuffer || got.Dropped != 5 {
			t.Errorf("got %d requests and %d dropped, want %d and 5", len(got.Requests), got.Dropped, tailBuffer)
		}
		if got := query(t, l, shop); len(got.Requests) != 0 || got.Dropped != 0 {
			t.Errorf("the next query repeats %+v", got)
		}
		for i := range maxTails - 1 {
			query(t, l, Query{Tail: strconv.Itoa(i)})
		}
		if _, err := l.Query(Query{Tail: "extra"}); !errors.Is(err, ErrTooManyTails) {
			t.Errorf("error = %v, want ErrTooManyTails", err)
		}
		time.Sleep(tailLease + time.Second)
		if l.Tailed() {
			t.Error("abandoned tails are still running")
		}
	})
}

func TestQuota_collisionIsTemporary(t *testing.T) {
	t.Parallel()
	q, noisy, quiet := newQuota(), groupKey{route: "noisy"}, groupKey{}
	for i := 0; quiet.route == "" || q.windowOf(quiet, 0) != q.windowOf(noisy, 0); i++ {
		quiet.route = strconv.Itoa(i)
	}
	for second := range int64(5) {
		for range groupRate {
			q.allow(noisy, time.Unix(second, 0))
		}
		if ok, _ := q.allow(quiet, time.Unix(second, 0)); ok {
			return
		}
	}
	t.Error("a flood in one group suppresses another group for five seconds")
}

func TestLog_fallbackPool(t *testing.T) {
	t.Parallel()
	l := New("n1")
	offer(l, proxy.Entry{Status: 500, Pool: "sorry", FallbackFrom: "web"})
	for pool, want := range map[string]int{"web": 1, "sorry": 1, "blog": 0} {
		if got := query(t, l, Query{Filter: Filter{Pools: []string{pool}}}).Requests; len(got) != want {
			t.Errorf("pool %s has %d requests, want %d", pool, len(got), want)
		}
	}
}
