package top

import (
	"fmt"
	"testing"
	"time"
)

func reportOf(window time.Duration, clients ...Count) Report {
	r := Report{Window: window}
	r.Lists[Clients] = clients
	for _, c := range clients {
		r.Total.Requests += c.Requests
		r.Total.Samples += c.Samples
	}
	return r
}

func TestMerge(t *testing.T) {
	got := Merge([]Report{
		reportOf(time.Minute, Count{Name: "steady", Requests: 600, Samples: 6, Failed: 100}, Count{Name: "spread", Requests: 300, Samples: 3}, Count{Name: "chance", Requests: 400, Samples: 4}),
		reportOf(10*time.Second, Count{Name: "spread", Requests: 200, Samples: 2, Refused: 100}, Count{Name: "exact", Requests: 2, Samples: 2}, Count{Name: "last", Requests: 1, Samples: 1}),
	}, 3)
	if want := "spread=500/100/0 steady=600/0/100 exact=2/0/0"; text(got.Lists[Clients]) != want {
		t.Errorf("clients = %s, want %s", text(got.Lists[Clients]), want)
	}
	wantRate(t, got.Lists[Clients][0], "spread", 25, 0)
	if !got.Estimated || got.Window != time.Minute || got.Total.Requests != 1503 {
		t.Errorf("got %+v, want an estimate of 1503 requests in a minute", got)
	}
}

func TestMerge_longListsAreEstimates(t *testing.T) {
	var clients []Count
	for i := range reportedEntries {
		clients = append(clients, Count{Name: fmt.Sprint(i), Requests: 1, Samples: 1})
	}
	r := reportOf(time.Minute, clients...)
	if Merge([]Report{r}, 10).Estimated || !Merge([]Report{r, r}, 10).Estimated {
		t.Error("lists that were cut off must be exact for one node, and estimates for two")
	}
}

func TestMerge_mostVisitors(t *testing.T) {
	for _, behindProxy := range []int{0, 4} {
		var reports []Report
		for range 3 {
			n := newNode()
			for range 50 {
				n.serve(request("shop", "192.0.2.1", "/", "scraper"), statusOK)
			}
			for i := range behindProxy {
				n.serve(request("shop", "198.51.100.1", "/", fmt.Sprint("browser ", i)), statusOK)
			}
			reports = append(reports, n.report(Query{}))
		}
		for _, e := range Merge(reports, 10).Lists[Networks] {
			if want := e.Name == "198.51.100.0/24"; e.MostVisitors != want {
				t.Errorf("with %d browsers, MostVisitors of %s = %t", behindProxy, e.Name, e.MostVisitors)
			}
		}
	}
}

// Version 0.5.0 reports all clients of a NAT64 translator as one.
func TestMerge_omitsTranslators(t *testing.T) {
	t.Parallel()
	r := Report{Window: time.Minute}
	r.Lists[Clients] = []Count{{Name: "64:ff9b::/64", Requests: 9, Samples: 9}, {Name: "64:ff9b::c000:201", Requests: 1, Samples: 1}}
	r.Lists[Networks] = []Count{{Name: "64:ff9b::/48", Requests: 9, Samples: 9}}
	sum := Merge([]Report{r}, 10)
	if got := text(sum.Lists[Clients]) + text(sum.Lists[Networks]); got != "64:ff9b::c000:201=1/0/0" {
		t.Errorf("the clients and networks are %s, want only the single client", got)
	}
}
