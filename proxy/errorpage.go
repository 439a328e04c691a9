package proxy

import (
	"strings"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/reply"
)

// Reader returns the response format and the custom error page to use when sending the refusal f to the client. r is
// the request as received. The result points into r and t.
func (x *Exchange) Reader(f *Refusal, r *http1.Request, t *TraceContext) reply.Reader {
	var plan *action.Plan
	if x.Target != nil {
		plan = x.Target.Actions
	}
	return reply.Reader{Form: reply.FormOf(acceptOf(r)), Page: x.Site.Page(plan, f), RequestID: t.borrowID(r)}
}

// acceptOf returns the request's Accept headers, joined by commas. The result may point into the read buffer.
func acceptOf(r *http1.Request) string {
	all := ""
	fields := r.Fields()
	for i := range fields {
		f := &fields[i]
		switch {
		case len(f.Name()) != len("accept") || !strings.EqualFold(text(f.Name()), "accept"):
		case all == "":
			all = text(f.Value())
		default:
			all += "," + text(f.Value())
		}
	}
	return all
}
