package proxy

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// This file is about who reads the answers that the node makes itself.

// page is the operator's own page for an answer, "" if there is none: that of the route comes first.
func (x *Exchange) page(f *Refusal) string {
	if x.Target != nil && x.Target.Actions != nil {
		if page := x.Target.Actions.Pages.For(f); page != "" {
			return page
		}
	}
	if x.Site != nil {
		return x.Site.Pages.For(f)
	}
	return ""
}

// Reader says who gets a refusal. r is the request as it came.
func (x *Exchange) Reader(f *Refusal, r *http1.Request, t *TraceContext) reply.Reader {
	return x.reader(f, AcceptOf(r), func() string { id, _ := t.RequestOf(r); return id })
}

func (x *Exchange) reader(f *Refusal, accept string, id func() string) reply.Reader {
	to := reply.Reader{Form: reply.FormOf(accept), Page: x.page(f)}
	if to.Wants() != reply.JSON {
		to.RequestID = id()
	}
	return to
}

// AcceptOf is the client's field Accept. It may be the message's memory.
func AcceptOf(r *http1.Request) string {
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

// Instead returns the operator's page that replaces an error of the backend u, or nil if the client gets the backend's response. accept
// returns the request's Accept header, and header the response's end-to-end headers.
func (x *Exchange) Instead(u *upstream.Upstream, status int, accept func() string, header func() http.Header) *Refusal {
	a, s := x.Target.Actions, x.Site
	if status < 500 || (a == nil || !a.Pages.Replaces()) && (s == nil || !s.Pages.Replaces()) {
		return nil
	}
	f := reply.New(status, "backend_error", "the backend has answered with an error", stats.OK)
	if to := x.reader(f, accept(), func() string { return "" }); to.Page == "" || to.Wants() != reply.HTML {
		return nil
	}
	x.actions.replaced = u
	return reply.New(status, f.Code, f.Detail, f.Kind, keptOnPage(header())...)
}

// keptOnPage returns the headers of a backend's error that stay valid when its body is replaced. The others are dropped, because they
// describe the body or may reveal what the page is meant to hide.
func keptOnPage(h http.Header) (kept []reply.Field) {
	for _, name := range slices.Sorted(maps.Keys(h)) {
		if !isAnyOf(name, "Set-Cookie", "Retry-After", "Strict-Transport-Security", HeaderRequestID) &&
			!hasPrefixFold(name, "Access-Control-") && !hasPrefixFold(name, "RateLimit") && !hasPrefixFold(name, "X-RateLimit-") {
			continue
		}
		for _, value := range h[name] {
			if http1.ValidValue(value) {
				kept = append(kept, reply.Field{Name: name, Value: value})
			}
		}
	}
	return kept
}
