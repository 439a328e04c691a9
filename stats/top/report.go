package top

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/lbnode/lbnode/internal/clientid"
)

// SiteCheckAgent is the user agent with which a node requests its own sites to check them.
const SiteCheckAgent = "lbnode-expose"

// List identifies one of the lists of a report. Nodes exchange the lists by position, so add new ones at the end.
type List int

// Values of List.
const (
	Hosts List = iota
	Clients
	Networks
	UserAgents
	Paths
	lists
)

const (
	// MaxEntries is the largest limit for [Merge].
	MaxEntries = 100
	// reportedEntries is the length of a node's lists. An entry that is busy overall may rank lower on some nodes.
	reportedEntries = 2 * MaxEntries
	// minSamples is the number of samples that an estimate needs. Without it, each address of a swarm that happens to be
	// sampled would seem to have sent hundreds of requests.
	minSamples = 5
	// minVisitors is the number of visitors that one node must have seen for [Entry.MostVisitors].
	minVisitors = 3
)

// Report holds the busiest entries of one node. Nodes exchange it as JSON.
type Report struct {
	Window time.Duration  `json:"window"`
	Total  Count          `json:"total"`
	Lists  [lists][]Count `json:"lists"`
}

// Count describes the requests with one host, client, network, user agent or path.
type Count struct {
	Name     string `json:"name,omitempty"`
	Requests uint64 `json:"requests"`
	Refused  uint64 `json:"refused,omitempty"`
	Failed   uint64 `json:"failed,omitempty"`
	Samples  uint64 `json:"samples"` // equals Requests if no sample stands for several requests
	// Visitors is the number of different pairs of client and user agent among the samples that were served.
	Visitors uint64 `json:"visitors,omitempty"`
}

// Summary holds the busiest entries of several nodes.
type Summary struct {
	Window    time.Duration // the longest of the nodes' windows
	Estimated bool
	Total     Entry
	Lists     [lists][]Entry // the highest rate first
}

// Entry is the sum of the nodes' counts for one name.
type Entry struct {
	Count
	Rate float64 // requests per second
	// MostVisitors reports whether the entry has more than half of the visitors that were served. A single program that
	// sends most of the requests is only one visitor, whereas a proxy or a NAT has many.
	MostVisitors bool

	severalVisitors bool
}

func (e *Entry) add(c Count, window time.Duration) {
	e.Name = c.Name
	e.Requests += c.Requests
	e.Refused += c.Refused
	e.Failed += c.Failed
	e.Samples += c.Samples
	e.Visitors += c.Visitors
	e.Rate += float64(c.Requests) / max(window, time.Second).Seconds()
	e.severalVisitors = e.severalVisitors || c.Visitors >= minVisitors
}

// Merge combines the reports of several nodes into lists of at most limit entries. It omits the entries that have too
// few samples for an estimate.
func Merge(reports []Report, limit int) Summary {
	var out Summary
	for _, r := range reports {
		out.Window = max(out.Window, r.Window)
		out.Total.add(r.Total, r.Window)
	}
	out.Estimated = out.Total.Samples != out.Total.Requests
	for list := range lists {
		byName := map[string]Entry{}
		for _, r := range reports {
			mayLackEntries := len(reports) > 1 && len(r.Lists[list]) >= reportedEntries
			out.Estimated = out.Estimated || mayLackEntries
			for _, c := range r.Lists[list] {
				e := byName[c.Name]
				e.add(c, r.Window)
				e.MostVisitors = e.severalVisitors && 2*e.Visitors > out.Total.Visitors
				byName[c.Name] = e
			}
		}
		maps.DeleteFunc(byName, func(_ string, e Entry) bool { return e.Samples < min(e.Requests, minSamples) })
		if list == Clients || list == Networks {
			maps.DeleteFunc(byName, func(name string, _ Entry) bool { return isTranslator(name) })
		}
		entries := slices.SortedFunc(maps.Values(byName), func(a, b Entry) int {
			return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(a.Name, b.Name))
		})
		out.Lists[list] = entries[:min(len(entries), limit)]
	}
	return out
}

// isTranslator reports whether a name stands for all clients of a NAT64 translator. Version 0.5.0 reports them as one
// client, which nobody should be invited to block.
func isTranslator(name string) bool {
	p, err := netip.ParsePrefix(name)
	return err == nil && clientid.CoversTranslator(p)
}
