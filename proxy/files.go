package proxy

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/lbnode/lbnode/proxy/files"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/state"
)

// diskWait is the longest time that a request to the admin API waits for the disk. Nodes wait one second for each other.
const diskWait = 800 * time.Millisecond

// Files returns the server of the routes' directories.
func (p *Proxy) Files() *files.Server { return p.files }

// CheckFiles returns the problems that this node has, or would have, with the directories.
func (p *Proxy) CheckFiles(all []state.Files) []files.Problem {
	ctx, cancel := context.WithTimeout(context.Background(), diskWait)
	defer cancel()
	return p.files.Check(ctx, all)
}

// ServesFiles reports whether an admitted request gets a file instead of going to a backend.
func (x *Exchange) ServesFiles() bool { return x.actions != nil && x.actions.Files != nil }

// OpenFile returns the response for an exchange that ServesFiles. It does not block.
func (p *Proxy) OpenFile(x *Exchange, r *http1.Request, t *TraceContext) *files.Response {
	s := x.actions
	if s.changesResponse() {
		s.q.RequestID, _ = t.RequestOf(r)
	}
	q := files.Request{Head: r.Verb == http1.HEAD, Path: s.q.Path, To: s.q.To, Query: string(r.Query), Header: http.Header{}}
	q.HideFallback = s.hidesFallback
	for _, name := range files.Headers() {
		if values := (wireFields{&r.Head}).Values(name); len(values) > 0 {
			q.Header[name] = []string{strings.Clone(strings.Join(values, ","))}
		}
	}
	if len(r.Host) == 0 { // the engine serializes the request as HTTP/1.1, which requires a Host header
		r.Host = []byte("localhost")
	}
	return p.files.Respond(s.Files, q)
}

// explainFile describes the response for an exchange that ServesFiles.
func (p *Proxy) explainFile(x *Exchange, r *route.Request) *Refusal {
	ctx, cancel := context.WithTimeout(context.Background(), diskWait)
	defer cancel()
	q := files.Request{Path: r.Path, To: x.actions.q.To, Query: r.Query, HideFallback: x.actions.hidesFallback}
	if r.Header != nil {
		q.Header = http.Header{"Accept": {strings.Join(r.Header.Values("Accept"), ",")}}
	}
	return p.files.Explain(ctx, x.actions.Files, q)
}
