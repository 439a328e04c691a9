package proxy

import (
	"cmp"
	"net/netip"
	"strings"
	"time"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/files"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// actionRun is the state of a route's actions for one request.
type actionRun struct {
	*action.Plan                // never nil
	site         *action.Site   // actions of the frontend and the cluster, or nil
	q            action.Request // does not point into the read buffer once all actions have run
	next         int            // index of the next action
	awaits       *Decision      // the pending decision of a worker, or nil
	fixed        *Refusal       // the response to send if all actions accept the request, or nil to forward it
	responder    string         // name of the action that produced the response; empty means the last action that ran

	file fileRun // used if the route serves files

	hooks     []action.ResponseHook
	hookSpace [2]action.ResponseHook // backing array for hooks, which saves an allocation
	response  action.Response        // the argument of the hooks, kept here to save an allocation
	replaced  *upstream.Upstream     // the backend whose error was replaced by an error page, or nil
}

// Admit runs the route's actions on a request. It returns nil if the request may go to a backend, and otherwise the
// response to send. Call it once, after Route. If it returns Undecided, call Decide.
func (p *Proxy) Admit(x *Exchange, r *route.Request, c *Client) *Refusal {
	if x.Target.Actions == nil && x.Site == nil {
		return nil
	}
	return p.admit(x, r, c, false)
}

// noPlan is the Plan of a route without actions.
var noPlan = &action.Plan{}

// admit implements Admit for a route or frontend that has actions. If dry is true, the actions have no side effects.
func (p *Proxy) admit(x *Exchange, r *route.Request, c *Client, dry bool) *Refusal {
	s := x.beginActions(r, c.Addr, c.Scheme(r))
	s.q.Now, s.q.Dry = time.Since(p.start), dry
	if x.Site != nil && x.Site.Clients != nil {
		s.q.Link, s.q.ClientAuthFor = c.Link, x.ClientAuthFor
		s.q.Linked = c.Linked
	}
	if s.IsOpen() {
		s.q.RequiresLogin = x.requiresLoginAt
	}
	if s.site.IgnoresPublic(s.Plan) {
		s.q.Privacy = action.Private
	}
	s.prepareHooks()
	if f := s.CORS.Preflight(&s.q); f != nil {
		if step, denied := s.site.CheckAccess(s.Plan, &s.q); denied != nil {
			s.responder = step
			return denied
		}
		s.responder = "cors"
		return f
	}
	if x.Target.Pool == "" { // in a traffic split, only requests that are assigned no pool get the fixed response
		s.fixed = s.Respond
	}
	if s.Files != nil {
		s.fixed = files.RefuseMethod(r.Method)
		x.guardFiles(r)
	}
	return s.runSteps()
}

func (x *Exchange) requiresLoginAt(parts action.Parts, path string) bool {
	r, ok := parts.(*route.Request)
	return !ok || x.RequiresLoginAt(r, path)
}

// beginActions sets x.actions for a routed request and returns it.
func (x *Exchange) beginActions(r *route.Request, client netip.Addr, scheme string) *actionRun {
	x.actions = &actionRun{Plan: cmp.Or(x.Target.Actions, noPlan), site: x.Site, q: action.Request{
		Vars:   action.Vars{Client: client, Host: r.Host, Path: r.Path, Route: x.Target.RouteID},
		Method: r.Method, Scheme: scheme, Query: r.Query, To: r.Path, Parts: r,
	}}
	return x.actions
}

// runSteps runs the remaining actions until one of them returns a response or Undecided.
func (s *actionRun) runSteps() *Refusal {
	for step := s.site.Step(s.Plan, s.next); step != nil; step = s.site.Step(s.Plan, s.next) {
		s.next++
		if step.Yields(s.Plan) {
			continue
		}
		if f := step.Do(&s.q); f != nil {
			if f == Undecided {
				s.copyStrings()
			}
			return f
		}
	}
	if s.fixed != nil {
		s.responder = "respond"
		if s.Files != nil {
			s.responder = "files"
		}
		return s.fixed
	}
	s.q.Method, s.q.Query, s.q.Link, s.q.ClientAuthFor = "", "", nil, nil // drop references that are no longer needed
	s.copyStrings()
	return nil
}

// lastStep returns the name of the action that ran last.
func (s *actionRun) lastStep() string {
	if s.responder != "" {
		return s.responder
	}
	return s.site.Step(s.Plan, s.next-1).Name
}

// CheckBodySize returns the response for a request whose body has exceeded the route's max_body after n bytes, and nil otherwise.
func (x *Exchange) CheckBodySize(n uint64) *Refusal {
	if s := x.actions; s != nil && s.BodyLimit != nil && n > s.BodyLimit.Max {
		return s.BodyLimit.TooLarge
	}
	return nil
}

// copyStrings copies the request's strings out of the read buffer, which is about to be reused.
func (s *actionRun) copyStrings() {
	q := &s.q
	rewritten := q.To != q.Path
	q.Host, q.Path = strings.Clone(q.Host), strings.Clone(q.Path)
	if rewritten {
		q.To = strings.Clone(q.To)
	} else {
		q.To = q.Path
	}
	q.Method, q.Query, q.Parts = strings.Clone(q.Method), strings.Clone(q.Query), nil
}

// Scheme returns the scheme that the client used, "http" or "https". A trusted proxy may report it in a forwarding
// header.
func (c *Client) Scheme(r *route.Request) string {
	if c.Trusted && r.Header != nil {
		if v := r.Header.Values("X-Forwarded-Proto"); len(v) > 0 {
			first, _, _ := strings.Cut(v[0], ",") // each proxy appends a value, so the first value is the client's scheme
			if s := scheme(strings.TrimSpace(first)); s != "" {
				return s
			}
		}
		if s := forwardedProto(r.Header.Values("Forwarded")...); s != "" {
			return s
		}
	}
	if c.TLS {
		return "https"
	}
	return "http"
}

// User returns the authenticated user for a log entry, or "" if there is none. If an auth service identifies the user by
// a credential, User returns a placeholder.
func (x *Exchange) User() string {
	if x.actions == nil {
		return ""
	}
	q := &x.actions.q
	if q.SecretUser || tokenIndex(q.User) >= 0 {
		return redacted
	}
	return Clip(q.User)
}

// ActionError returns the error that prevented an action from accepting or rejecting the request, or nil.
func (x *Exchange) ActionError() error {
	if x.actions == nil {
		return nil
	}
	return x.actions.q.Err
}

// varsFor returns the template variables for an attempt on the given backend.
func (s *actionRun) varsFor(backend string) *action.Vars {
	v := s.q.Vars
	v.Backend = backend
	return &v
}

// hostFor returns the Host header to send to a backend, or "" to keep the request's Host.
func (s *actionRun) hostFor(ep *upstream.Endpoint) string {
	if s.Host != state.HostBackend {
		return s.Host
	}
	host := ep.HostPort
	h, port := http1.SplitHost(host)
	if ep.Scheme == "http" && port == "80" || ep.Scheme == "https" && port == "443" {
		return h
	}
	return host
}

// wireFields adapts an http1.Head to action.Fields.
type wireFields struct{ *http1.Head }

// Remove implements action.Fields.
func (w wireFields) Remove(name string) {
	w.DropFunc(func(f *http1.Field) bool { return isNamed(f, name) })
}

func isNamed(f *http1.Field, name string) bool {
	return len(f.Name()) == len(name) && strings.EqualFold(text(f.Name()), name)
}

// Purge implements action.Fields.
func (w wireFields) Purge(name string) {
	w.DropFunc(func(f *http1.Field) bool { return sameCGIName(text(f.Name()), name) })
}

// Values implements action.ResponseFields. The strings point into the read buffer.
func (w wireFields) Values(name string) (out []string) {
	fields := w.Fields()
	for i := range fields {
		if f := &fields[i]; isNamed(f, name) {
			out = append(out, text(f.Value()))
		}
	}
	return out
}

// sameCGIName reports whether a CGI-style backend would map two header names to the same variable.
func sameCGIName(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		if dashed(a[i]) != dashed(b[i]) {
			return false
		}
	}
	return true
}

// dashed normalizes one byte of a header name: it lowercases letters, and maps "_" and "." to "-". PHP treats these
// three characters as equivalent.
func dashed(c byte) byte {
	switch {
	case c == '_' || c == '.':
		return '-'
	case 'A' <= c && c <= 'Z':
		return c + 'a' - 'A'
	}
	return c
}

// Add implements action.Fields.
func (w wireFields) Add(name, value string) {
	both := []byte(name + value) // one allocation instead of two
	w.Head.Add(both[:len(name):len(name)], both[len(name):])
}

// Forward rewrites a parsed request for a backend. It applies Client.Forward and the route's actions, and adds the Via
// or CDN-Loop header.
func (x *Exchange) Forward(c *Client, r *http1.Request, a upstream.Attempt, scratch []byte) []byte {
	s, loopHeader, hop := x.actions, nameVia, x.Via(r.Minor, c.HTTP2, c.HTTP3)
	if x.Target.OmitVia {
		loopHeader, hop = nameCDNLoop, x.CDNLoop()
	}
	x.purgeLogin(r)
	if s == nil {
		scratch = c.Forward(r, a.Endpoint, scratch)
		r.AddNamed(loopHeader, hop)
		return scratch
	}
	s.q.RequestID = string(r.Get(http1.XRequestID)) // TraceContext.Mark has already set the X-Request-Id header
	r.Path = []byte(s.q.To)
	scratch = c.Forward(r, a.Endpoint, scratch)
	r.AddNamed(loopHeader, hop)
	if host := s.hostFor(a.Endpoint); host != "" {
		r.Host = []byte(host)
	}
	s.Request.PurgeLookalikes(wireFields{&r.Head})
	s.site.PurgeIdentity(wireFields{&r.Head})
	if s.IsOpen() {
		for _, name := range x.IdentityHeaders() {
			wireFields{&r.Head}.Purge(name)
		}
	}
	s.setCertHeaders(wireFields{&r.Head})
	s.q.SetHeaders(wireFields{&r.Head})
	s.SetPrefix(wireFields{&r.Head}, &s.q)
	s.RewriteDestination(wireFields{&r.Head}, &s.q, &a.Endpoint.Address, text(r.Host))
	if s.Request != nil {
		s.Request.Apply(wireFields{&r.Head}, s.varsFor(a.Upstream.ID()))
	}
	return scratch
}
