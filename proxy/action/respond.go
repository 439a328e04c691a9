package action

import (
	"maps"
	"net/http"
	"slices"

	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// compileRespond returns a route's fixed response, or nil if the route has none.
func compileRespond(r state.Respond) *reply.Refusal {
	if r.Status == 0 {
		return nil
	}
	f := &reply.Refusal{Status: r.Status, Code: "respond", Detail: "the route sends its fixed response", Kind: stats.OK, Own: append([]byte{}, r.Body...), Deliberate: true}
	if r.Status >= http.StatusInternalServerError { // like a maintenance page, the response is not a failure
		f.Kind = stats.Maintenance
	}
	for _, name := range slices.Sorted(maps.Keys(r.Headers)) {
		f.Header = append(f.Header, reply.Field{Name: http.CanonicalHeaderKey(name), Value: r.Headers[name]})
	}
	if r.Body != "" && !slices.ContainsFunc(f.Header, func(h reply.Field) bool { return h.Name == "Content-Type" }) {
		f.Header = append(f.Header, reply.Field{Name: "Content-Type", Value: "text/plain; charset=utf-8"})
	}
	return f
}
