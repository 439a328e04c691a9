package proxy

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/lbnode/lbnode/proxy/action"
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

// fileRun is the state of one request for a file.
type fileRun struct {
	response        *files.Response // nil until the request is admitted
	hidesFallback   bool            // see files.Request.HideFallback
	privateFallback bool            // shared caches must not store the fallback page
}

// guardFiles applies the guards of the fallback page to a request for a file, and keeps guarded files out of shared caches.
func (x *Exchange) guardFiles(r *route.Request) {
	s := x.actions
	if x.HasGuardedFiles() {
		s.q.Privacy = action.Private
	}
	if s.Files.HasFallback() {
		guards := x.FallbackGuards(r, &s.q)
		s.file.hidesFallback = guards.Denied
		s.file.privateFallback = guards.Private
		for _, plan := range guards.Logins {
			s.site = s.site.WithTrialLogin(plan, func() { s.file.hidesFallback = true })
		}
		s.hooks = append(s.hooks, s.file.limitCaching)
	}
}

// limitCaching replaces the caching headers of the fallback page, which the route has meant for the file that is missing.
// It runs after the route's hooks.
func (f *fileRun) limitCaching(r *action.Response) {
	if r.Source != action.FromFile || !f.response.IsFallback() {
		return
	}
	directives := strings.ToLower(strings.Join(r.Header.Values("Cache-Control"), ","))
	limit := "no-cache"
	switch {
	case strings.Contains(directives, "no-store"):
		limit = directives
	case f.privateFallback, strings.Contains(directives, "private"):
		limit = "private, no-cache"
	}
	limit = strings.Clone(limit) // directives may point into the header
	r.Header.Remove("Cache-Control")
	r.Header.Remove("Expires")
	for _, name := range [...]string{"CDN-Cache-Control", "Cloudflare-CDN-Cache-Control", "Surrogate-Control", "X-Accel-Expires"} {
		if !action.ForbidsSharedCaches(strings.Join(r.Header.Values(name), ",")) {
			r.Header.Remove(name)
		}
	}
	r.Header.Add("Cache-Control", limit)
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
	q.HideFallback = s.file.hidesFallback
	for _, name := range files.Headers() {
		if values := (wireFields{&r.Head}).Values(name); len(values) > 0 {
			q.Header[name] = []string{strings.Clone(strings.Join(values, ","))}
		}
	}
	if len(r.Host) == 0 { // the engine serializes the request as HTTP/1.1, which requires a Host header
		r.Host = []byte("localhost")
	}
	s.file.response = p.files.Respond(s.Files, q)
	return s.file.response
}

// explainFile describes the response for an exchange that ServesFiles.
func (p *Proxy) explainFile(x *Exchange, r *route.Request) files.Explanation {
	ctx, cancel := context.WithTimeout(context.Background(), diskWait)
	defer cancel()
	q := files.Request{Path: r.Path, To: x.actions.q.To, Query: r.Query, Header: http.Header{}, HideFallback: x.actions.file.hidesFallback}
	for _, name := range files.Headers() {
		q.Header.Set(name, strings.Join(r.Header.Values(name), ","))
	}
	return p.files.Explain(ctx, x.actions.Files, q)
}
