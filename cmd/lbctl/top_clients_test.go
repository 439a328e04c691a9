package main

import (
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/apitest"
	sampled "github.com/lbnode/lbnode/stats/top"
)

// sampleTop reports a scraper on shop.example, a swarm on /search, and no requests for other hosts.
func sampleTop(q sampled.Query) sampled.Report {
	r := sampled.Report{Window: time.Minute}
	count := func(name string, requests, refused, visitors uint64) sampled.Count {
		return sampled.Count{Name: name, Requests: requests, Samples: requests, Refused: refused, Visitors: visitors}
	}
	switch {
	case q.Path == "/search":
		r.Total = sampled.Count{Requests: 600_000, Samples: 6000, Failed: 1200}
		r.Lists[sampled.Clients] = []sampled.Count{{Name: "192.0.2.1", Requests: 100, Samples: 1}}
		r.Lists[sampled.UserAgents] = []sampled.Count{{Name: "Crawler/1.0 \x1b[2J", Requests: 600_000, Samples: 6000, Failed: 1200}}
	case q.Host == "" || q.Host == "shop.example":
		r.Total = count("", 1000, 100, 10)
		r.Lists[sampled.Hosts] = []sampled.Count{count("shop.example", 1000, 100, 10)}
		r.Lists[sampled.Clients] = []sampled.Count{count("203.0.113.7", 600, 100, 1), count("2001:db8::/64", 1, 0, 1)}
		r.Lists[sampled.Networks] = []sampled.Count{count("203.0.113.0/24", 999, 100, 9), count("2001:db8::/48", 1, 0, 1)}
		r.Lists[sampled.UserAgents] = []sampled.Count{count("curl/8.5.0", 600, 100, 1), count("", 400, 0, 9)}
		r.Lists[sampled.Paths] = []sampled.Count{count("/prices", 1000, 100, 10)}
	}
	return r
}

func TestTop_clients(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *world) {
		w.fake.Update(func(f *apitest.Fake) { f.Top = sampleTop })
		got := w.typeAll(`top shop.example --once
			top https://shop.example/search --once
			top --clients --once --limit 1
			top blog.example -o json
			top /search
			top shop.example -o name
			top shop.example --limit 0
			top shop.example --sort-by pool
			top --limit 3`)
		w.fake.Update(func(f *apitest.Fake) { f.Nodes = append(f.Nodes, httpapi.Member{ID: "n2", Status: "dead"}) })
		golden(t, "top-clients", got+w.typeAll("top blog.example --once"))
	})
}

func TestTop_clientsFitTheScreen(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *world) {
		w.fake.Update(func(f *apitest.Fake) { f.Top = sampleTop })
		a, _, _ := w.app()
		a.root()
		view := &clientTop{app: a, options: client.TopOptions{Host: "shop.example", Limit: api.DefaultTopLimit}}
		if lines, err := view.draw(t.Context(), 17); err != nil || len(lines) != 17 {
			t.Errorf("got %d lines, %v; want 17:\n%q", len(lines), err, lines)
		}
	})
}

func TestTop_suggestsNoBlockOnAQuietSite(t *testing.T) {
	t.Parallel()
	only := []api.TopEntry{{Name: "203.0.113.7", Requests: 2, Share: 1}}
	advice := strings.Join(new(clientTop).blockAdvice(api.Top{Clients: only, Networks: only}), "\n")
	if strings.Contains(advice, "203.0.113.7") || !strings.Contains(advice, "lbctl block ADDRESS") {
		t.Errorf("the advice is %q, want the command without an address", advice)
	}
}

// A node of version 0.5.0 lists all clients of a NAT64 translator as one.
func TestTop_neverSuggestsBlockingATranslator(t *testing.T) {
	t.Parallel()
	top := api.Top{
		Clients:  []api.TopEntry{{Name: "64:ff9b::/64", Share: 0.8, Requests: 800}, {Name: "2001:db8::/64", Share: 0.2, Requests: 200}},
		Networks: []api.TopEntry{{Name: "64:ff9b::/48", Share: 0.8, Requests: 800}},
	}
	got := strings.Join(new(clientTop).blockAdvice(top), "\n")
	if strings.Contains(got, "64:ff9b") || !strings.Contains(got, "lbctl block 2001:db8::/64") {
		t.Errorf("the advice is %q, want only a block of 2001:db8::/64", got)
	}
}
