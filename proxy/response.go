package proxy

import (
	"net/http"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// Every final response to a routed request goes through [actionRun.finish]. The engine calls EditResponse for a
// response from a backend or a mounted handler, and EditRefusal for a response that lbnode generates.

// BodyFilter transforms a response body while it streams to the client.
type BodyFilter = action.BodyFilter

// prepareHooks collects the response hooks from all actions of the route and its frontend. An action's hook is included
// even if an earlier action ends the request first.
func (s *actionRun) prepareHooks() {
	s.hooks = s.hookSpace[:0]
	for i := 0; ; i++ {
		step := s.site.Step(s.Plan, i)
		if step == nil {
			return
		}
		if a, ok := step.Action.(action.ResponseAction); ok && !step.Yields(s.Plan) {
			if hook := a.Prepare(&s.q); hook != nil {
				s.hooks = append(s.hooks, hook)
			}
		}
	}
}

// finish runs the response hooks on r, which comes from the backend u or from no backend if u is nil. It then adds the cookies of the
// auth service, which no hook may remove: a client that misses a renewed session cookie is logged out.
func (s *actionRun) finish(r action.Response, u *upstream.Upstream) BodyFilter {
	s.q.Backend = ""
	if u != nil {
		s.q.Backend = u.ID()
		if ep := u.Endpoint(); ep != nil {
			r.Backend = &ep.Address
		}
	}
	s.response = r
	s.response.Request = &s.q
	for _, hook := range s.hooks {
		hook(&s.response)
	}
	s.site.KeepPrivate(s.Plan, &s.response)
	for _, cookie := range s.q.Cookies {
		r.Header.Add("Set-Cookie", cookie)
	}
	return s.response.Filter()
}

// changesResponse reports whether finish has anything to do.
func (s *actionRun) changesResponse() bool {
	return len(s.hooks) > 0 || len(s.q.Cookies) > 0 || s.q.Privacy != action.NotPrivate
}

// EditResponse applies the route's actions to the header of a final response or a 101. u is the backend that sent it, or nil for a file or a
// mounted handler. If the result is not nil, the engine must pass the body through that filter and frame it as a body of unknown length.
func (x *Exchange) EditResponse(r *http1.Response, u *upstream.Upstream) BodyFilter {
	if x.actions == nil { // kept small so that the common case of no actions is inlined
		return nil
	}
	return x.actions.editResponse(r, u)
}

func (s *actionRun) editResponse(r *http1.Response, u *upstream.Upstream) BodyFilter {
	if !s.changesResponse() {
		return nil
	}
	if s.q.Privacy == action.Private {
		r.DropFunc(func(f *http1.Field) bool {
			return action.OverridesCacheControl(text(f.Name())) && !action.ForbidsSharedCaches(text(f.Value()))
		})
	}
	response := action.Response{Source: action.FromBackend, Status: r.Status, Length: r.Length, Header: wireFields{&r.Head}}
	if s.Files != nil {
		response.Source = action.FromFile
	} else if u == nil {
		response.Source = action.FromHandler
	}
	if r.Body == http1.NoBody || r.Status == http.StatusSwitchingProtocols {
		response.Length = 0
	}
	return s.finish(response, u)
}

// Replacement returns a response to send in place of r, the final response from backend u, or nil if r should be
// forwarded. The request function returns the client's request and is called only if needed.
func (x *Exchange) Replacement(r *http1.Response, u *upstream.Upstream, request func() *http1.Request) *Refusal {
	if x.actions == nil { // kept small so that the common case of no actions is inlined
		return nil
	}
	return x.actions.replacement(r, u, request)
}

func (s *actionRun) replacement(r *http1.Response, u *upstream.Upstream, request func() *http1.Request) *Refusal {
	f := s.site.ReplaceError(s.Plan, r.Status, func() string { return acceptOf(request()) }, func() http.Header {
		h := http.Header{}
		for _, field := range r.Fields() {
			if !field.Hop() {
				h.Add(string(field.Name()), string(field.Value()))
			}
		}
		return h
	})
	if f != nil {
		s.replaced = u
	}
	return f
}

// EditRefusal returns a copy of f with the route's response actions applied. If the route has no such actions, it
// returns f itself and does not call requestID.
func (x *Exchange) EditRefusal(f *Refusal, requestID func() string) *Refusal {
	s := x.actions
	if s == nil || !s.changesResponse() && s.replaced == nil {
		return f
	}
	header, source := fieldList(slices.Clone(f.Header)), action.FromNode
	switch {
	case s.replaced != nil:
		source = action.FromPage
	case f.Deliberate:
		source = action.FromRoute
	}
	s.q.RequestID = requestID()
	s.finish(action.Response{Source: source, Status: f.Status, Header: &header}, s.replaced)
	x.addStickyCookie(&header, s.replaced)
	out := *f
	out.Header = keepCheckWorking(f, header)
	return &out
}

// addStickyCookie ties the client to the backend u, if the pool is sticky and u is not nil.
func (x *Exchange) addStickyCookie(f action.Fields, u *upstream.Upstream) {
	if u == nil {
		return
	}
	if cookie := x.AppendCookie(nil, u); len(cookie) > 0 {
		f.Add("Set-Cookie", string(cookie))
	}
}

// fieldList is the header of a Refusal.
type fieldList []reply.Field

// Remove implements action.Fields.
func (l *fieldList) Remove(name string) {
	*l = slices.DeleteFunc(*l, func(f reply.Field) bool { return strings.EqualFold(f.Name, name) })
}

// Purge implements action.Fields.
func (l *fieldList) Purge(name string) {
	*l = slices.DeleteFunc(*l, func(f reply.Field) bool { return sameCGIName(f.Name, name) })
}

// Add implements action.Fields.
func (l *fieldList) Add(name, value string) {
	*l = append(*l, reply.Field{Name: http.CanonicalHeaderKey(name), Value: value})
}

// Values implements action.ResponseFields.
func (l *fieldList) Values(name string) (values []string) {
	for _, f := range *l {
		if strings.EqualFold(f.Name, name) {
			values = append(values, f.Value)
		}
	}
	return values
}
