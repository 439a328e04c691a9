package recent

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/proxy"
)

// Filter selects the requests that match all of its fields. An empty field matches every request, and a list matches if
// any of its items does.
type Filter struct {
	Node        string        `json:"node,omitempty"`  // checked by Log.Query, because an entry does not name its node
	Route       string        `json:"route,omitempty"` // comma-separated ids
	Stream      string        `json:"stream,omitempty"`
	Frontend    string        `json:"frontend,omitempty"`
	Pools       []string      `json:"pools,omitempty"`   // a request that a fallback pool served also matches the original pool
	Backend     string        `json:"backend,omitempty"` // comma-separated ids or addresses; matches the last backend and the backend that caused a retry
	Statuses    []StatusRange `json:"statuses,omitempty"`
	Classes     []string      `json:"classes,omitempty"` // values of proxy.Class
	Results     []string      `json:"results,omitempty"` // names of stats.Kind values
	Client      netip.Prefix  `json:"client,omitzero"`
	MinDuration time.Duration `json:"min_duration,omitempty"`
	MaxAge      time.Duration `json:"max_age,omitempty"` // measured from the end of the request, on the node that served it
	Until       time.Time     `json:"until,omitzero"`    // the latest end of the request; nodes that run 0.3.0 ignore it

	Host      string `json:"host,omitempty"` // compared without case; a host without a port matches every port
	Path      string `json:"path,omitempty"` // a prefix of the path
	RequestID string `json:"request_id,omitempty"`
	TraceID   string `json:"trace_id,omitempty"`
}

// StatusRange is an inclusive range of HTTP status codes.
type StatusRange struct {
	Min int `json:"min"`
	Max int `json:"max"`
}

// matches reports whether a complete entry matches f. It ignores MaxAge and Until.
func (f *Filter) matches(e *proxy.Entry) bool {
	return f.matchesOutcome(e) && (f.Host == "" || matchesHost(f.Host, e.Host)) && strings.HasPrefix(e.Path, f.Path) &&
		equalIfSet(f.RequestID, e.RequestID) && equalIfSet(f.TraceID, e.TraceID)
}

// matchesOutcome checks only the fields that an entry has before the request's headers are copied into it.
func (f *Filter) matchesOutcome(e *proxy.Entry) bool {
	return listsIfSet(f.Route, e.Route) && equalIfSet(f.Stream, e.Stream) && equalIfSet(f.Frontend, e.Frontend) &&
		listsIfSet(f.Backend, e.Backend, e.Address, e.Retried.Backend, e.Retried.Address) &&
		(containsIfSet(f.Pools, e.Pool) || slices.Contains(f.Pools, e.FallbackFrom)) &&
		containsIfSet(f.Classes, string(e.Class())) && containsIfSet(f.Results, e.Result.String()) &&
		f.matchesStatus(e.Status) && (f.MinDuration == 0 || e.Duration >= f.MinDuration) &&
		(!f.Client.IsValid() || f.Client.Contains(e.Client.Unmap().WithZone("")))
}

// needsHeaders reports whether f has a field that matchesOutcome does not check.
func (f *Filter) needsHeaders() bool {
	return f.Host != "" || f.Path != "" || f.RequestID != "" || f.TraceID != ""
}

// listsIfSet reports whether a comma-separated list is empty or contains one of the names.
func listsIfSet(list string, names ...string) bool {
	for item := range strings.SplitSeq(list, ",") {
		if item != "" && slices.Contains(names, item) {
			return true
		}
	}
	return list == ""
}

func (f *Filter) matchesStatus(status int) bool {
	return len(f.Statuses) == 0 || slices.ContainsFunc(f.Statuses, func(r StatusRange) bool { return r.Min <= status && status <= r.Max })
}

// matchesHost reports whether a Host header is want, optionally followed by a trailing dot or a port.
func matchesHost(want, header string) bool {
	if len(header) < len(want) || !strings.EqualFold(header[:len(want)], want) {
		return false
	}
	rest := strings.TrimPrefix(header[len(want):], ".")
	return rest == "" || rest[0] == ':'
}

func equalIfSet(want, got string) bool { return want == "" || want == got }

func containsIfSet(want []string, got string) bool {
	return len(want) == 0 || slices.Contains(want, got)
}
