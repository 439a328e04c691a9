package recent

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/stats"
)

func TestLog_savesQuietRoutesDuringAFlood(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, next := New("n1"), New("n1")
		offer(l, proxy.Entry{Route: "quiet", Status: 502, Result: stats.ConnectFailed, Path: "/\xff", Client: netip.MustParseAddr("192.0.2.7")})
		for range 2 * maxGroupEntries {
			time.Sleep(20 * time.Millisecond)
			offer(l, proxy.Entry{Route: "noisy", Status: 404})
		}
		batch := l.TakeNew()
		if len(batch) != maxSavedAtOnce || !slices.ContainsFunc(batch, func(s Saved) bool { return s.Route == "quiet" }) {
			t.Errorf("saved %d requests, want %d including that of the quiet route", len(batch), maxSavedAtOnce)
		}
		l.Flush()
		text, _ := json.Marshal(append(batch, l.TakeNew()...))
		var read []Saved
		if err := json.Unmarshal(text, &read); err != nil {
			t.Fatal(err)
		}
		time.Sleep(48 * time.Hour)
		for _, s := range read {
			next.Restore(s)
		}
		if got, want := query(t, next, Query{}).Requests, query(t, l, Query{}).Requests; !slices.Equal(got, want) || len(got) != maxGroupEntries+1 {
			t.Errorf("the %d restored requests differ from the %d saved ones", len(got), len(want))
		}
		if n := len(l.TakeNew()) + len(next.TakeNew()); n > 0 {
			t.Errorf("%d requests would be saved twice", n)
		}
	})
}
