package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// FrontendSpec is the configuration of a site or a BigBlueButton tenant, identified by its hosts or key.
type FrontendSpec struct {
	ID           string      `json:"id" undo:"auto"`
	Hosts        []string    `json:"hosts" undo:"auto"` // exact host names or *.suffix wildcards
	Key          string      `json:"key" undo:"checked"`
	Secret       string      `json:"secret"`
	RequiredTags []string    `json:"required_tags" undo:"auto"`
	BBB          FrontendBBB `json:"bbb,omitzero" undo:"checked"`

	// The following settings apply to all requests for the frontend's hosts. A route's own access or auth setting takes
	// precedence.
	Access      Access       `json:"access,omitzero" since:"4" token:"site"`
	Auth        Auth         `json:"auth,omitzero" since:"4" token:"site"`
	ErrorPages  ErrorPages   `json:"error_pages,omitzero" since:"4" token:"site" undo:"auto"`
	Maintenance *Maintenance `json:"maintenance,omitempty" since:"4" token:"site"` // nil if maintenance is off
	ClientAuth  ClientAuth   `json:"client_auth,omitzero" since:"4" token:"site"`
	RateLimit   *RateLimit   `json:"rate_limit,omitempty" since:"4" token:"site"` // shared by all routes of the frontend; nil means no limit
	HTTPS       HTTPS        `json:"https,omitzero" since:"5"`

	// MainHost marks the frontend as a site, and is the site's name. It is one of Hosts.
	MainHost string `json:"main_host,omitempty" since:"7" token:"checked" undo:"auto"`
}

func (s *FrontendSpec) actions() []namedAction {
	return []namedAction{{"/access", &s.Access}, {"/auth", &s.Auth}, {"/error_pages", &s.ErrorPages}, {"/maintenance", maintenanceAction{&s.Maintenance}}, {"/client_auth", &s.ClientAuth}, {"/rate_limit", frontendRateLimit{s}}, {"/https", &s.HTTPS}}
}

// frontendRateLimit adapts a frontend's rate limit to the action interface.
type frontendRateLimit struct{ *FrontendSpec }

func (s frontendRateLimit) normalize() {
	if s.RateLimit == nil {
		return
	}
	l := *s.RateLimit // copy, because stored objects must not be modified
	l.normalize()
	if s.RateLimit = &l; l == (RateLimit{}) {
		s.RateLimit = nil
	}
}

func (s frontendRateLimit) check(c *checks, at string, _ *RouteSpec) {
	if s.RateLimit == nil {
		return
	}
	if c.rateLimit(*s.RateLimit); s.RateLimit.Per == PerUser && !s.Auth.Asks() {
		c.add(at+"/per", "can be user only if the frontend has auth; add auth, or limit per client_ip")
	}
}

func (s frontendRateLimit) text(r *RouteSpec) string {
	return strings.Replace(r.RateLimit.text(r), "per route", "in total", 1)
}

// AsRoute returns the frontend's request-handling settings as a RouteSpec.
func (s *FrontendSpec) AsRoute() *RouteSpec {
	out := &RouteSpec{ID: s.ID, Access: s.Access, Auth: s.Auth, ErrorPages: s.ErrorPages, Maintenance: s.Maintenance}
	if s.RateLimit != nil {
		out.RateLimit = *s.RateLimit
	}
	return out
}

// Actions describes the actions that the frontend uses.
func (s *FrontendSpec) Actions() []RouteAction { return describe(s.actions(), s.AsRoute()) }

func (s *FrontendSpec) accessLists() []accessList { return s.AsRoute().accessLists() }

// Networks returns the ids of the networks that the frontend refers to.
func (s *FrontendSpec) Networks() []string { return networksOf(s.accessLists()) }

func (s *FrontendSpec) checkRefs(a *applier) *Refusal {
	return cmp.Or(a.checkNetworks(s, s.accessLists()), a.checkProvider(s))
}

// Pools returns the pools that the frontend refers to.
func (s *FrontendSpec) Pools() []string {
	if pool := s.Auth.pool(); pool != "" {
		return []string{pool}
	}
	return nil
}

func (s *FrontendSpec) keepHashes(old Object) {
	if f, ok := old.(*Frontend); ok {
		s.Auth.inheritHashes(f.Auth)
	}
}

// Frontend is a stored frontend.
type Frontend struct {
	FrontendSpec
	Stamp

	Applied []Applied `json:"applied,omitempty"` // the files that have listed the site, newest first
}

// Kind implements [Spec] and [Object].
func (*FrontendSpec) Kind() Kind { return KindFrontend }

// ObjectID implements [Spec] and [Object].
func (s *FrontendSpec) ObjectID() string { return s.ID }

// SetID implements [Spec].
func (s *FrontendSpec) SetID(id string) { s.ID = id }

// Spec implements [Object].
func (f *Frontend) Spec() Spec { s := f.FrontendSpec; return &s }

// Inherit implements [Spec]. It keeps the stored secrets, because API responses omit them, and the maintenance setting.
func (s *FrontendSpec) Inherit(old Object) {
	f, ok := old.(*Frontend)
	if !ok {
		return
	}
	if s.Secret == "" {
		s.Secret = f.Secret
	}
	setDefault(&s.MainHost, f.MainHost)
	if len(s.BBB.Secrets) == 0 {
		s.BBB.Secrets = slices.Clone(f.BBB.Secrets)
	}
	s.keepHashes(old)
	s.Maintenance = s.Maintenance.inherit(f.Maintenance)
}

// Normalize implements [Spec].
func (s *FrontendSpec) Normalize() {
	hosts := make([]string, len(s.Hosts))
	for i, h := range s.Hosts {
		hosts[i] = strings.ToLower(strings.TrimSpace(h))
	}
	s.Hosts = sortedSet(hosts)
	s.normalizeMainHost()
	s.RequiredTags = sortedSet(s.RequiredTags)
	s.BBB.normalize()
	for _, a := range s.actions() {
		a.normalize()
	}
}

// normalizeMainHost gives a site that has lost its main host the first of its remaining hosts.
func (s *FrontendSpec) normalizeMainHost() {
	s.MainHost = strings.ToLower(strings.TrimSpace(s.MainHost))
	if s.MainHost == "" || contains(s.Hosts, s.MainHost) {
		return
	}
	s.MainHost = ""
	if len(s.Hosts) > 0 {
		s.MainHost = s.Hosts[0]
	}
}

// Validate implements [Spec].
func (s *FrontendSpec) Validate() []FieldError {
	var c checks
	c.id("/id", s.ID)
	if len(s.Hosts) > maxTags {
		c.add("/hosts", "must have at most %d entries, got %d", maxTags, len(s.Hosts))
	}
	for i, h := range s.Hosts {
		if !validHostPattern(h, true) {
			c.add(fmt.Sprintf("/hosts/%d", i), "must be a host name without a port, or a wildcard such as *.example.com, got %q", h)
		}
	}
	if len(s.Key) > maxPattern || strings.ContainsFunc(s.Key, func(r rune) bool { return r <= ' ' || r == 0x7f }) {
		c.add("/key", "must be at most %d bytes without spaces or control characters", maxPattern)
	}
	if len(s.Secret) > maxPattern {
		c.add("/secret", "must be at most %d bytes long", maxPattern)
	}
	c.tags("/required_tags", s.RequiredTags)
	c.frontendBBB(s.BBB)
	if s.Auth.None {
		c.add("/auth/none", "applies only to routes; to turn off the frontend's login, set auth to null")
	}
	for _, a := range s.actions() {
		a.check(&c, a.at, s.AsRoute())
	}
	return c.errs
}

func (s *FrontendSpec) stored(a *applier, stamp Stamp, old Object) Object {
	out := &Frontend{FrontendSpec: *s, Stamp: stamp}
	if f, ok := old.(*Frontend); ok {
		out.Applied = f.Applied
	}
	out.Maintenance = s.Maintenance.resolved(a.at)
	return out
}

// Lists implements [Listed].
func (s *FrontendSpec) Lists() map[string][]string {
	return map[string][]string{"/hosts": slices.Clone(s.Hosts), "/required_tags": slices.Clone(s.RequiredTags)}
}

// SecretFields implements [Secretive].
func (s *FrontendSpec) SecretFields() []SecretField {
	s.BBB.Secrets = slices.Clone(s.BBB.Secrets)
	fields := []SecretField{
		{Name: "secret", Pointer: "/secret", Texts: []*string{&s.Secret}},
		{Name: "bbb secret", Pointer: "/bbb/secrets", Texts: pointers(s.BBB.Secrets)},
	}
	if f, ok := s.Auth.secret(); ok {
		fields = append(fields, f)
	}
	return fields
}

// check rejects a frontend that shares a host or key with another frontend, because requests would be ambiguous.
func (s *FrontendSpec) check(a *applier, _ Object) *Refusal {
	refusal := s.Auth.checkHashes(s)
	if refusal != nil {
		return refusal
	}
	rivals := slices.Collect(a.t.index.ids(frontendsByKey + s.Key + "\x00"))
	for _, h := range s.Hosts {
		rivals = slices.AppendSeq(rivals, a.t.index.ids(frontendsByHost+h+"\x00"))
	}
	slices.Sort(rivals)
	for _, id := range rivals {
		other := a.t.get(KindFrontend, id).(*Frontend)
		if other.ID == s.ID {
			continue
		}
		var errs []FieldError
		for i, h := range s.Hosts {
			if contains(other.Hosts, h) {
				errs = append(errs, FieldError{fmt.Sprintf("/hosts/%d", i), fmt.Sprintf("%q belongs to frontend %q", h, other.ID)})
			}
		}
		if s.Key != "" && s.Key == other.Key {
			errs = append(errs, FieldError{"/key", fmt.Sprintf("belongs to frontend %q", other.ID)})
		}
		if len(errs) > 0 {
			return &Refusal{Code: CodeInUse, Message: "another frontend has the same host or key", Errors: errs, Refs: []string{"frontend/" + other.ID}}
		}
	}
	return nil
}

// delete rejects the deletion of a frontend that has meetings or recordings, unless forced.
func (f *Frontend) delete(a *applier, op Op) (*OpResult, *Refusal) {
	if op.Force {
		return nil, nil
	}
	for m := range a.t.v.MeetingsOf(f.ID) {
		return nil, &Refusal{
			Code:    CodeInUse,
			Message: fmt.Sprintf("frontend %q has meetings, such as %q: end them first, or force, and they go on until their people leave", f.ID, m.ID),
		}
	}
	for r := range a.t.v.RecordingsOf(f.ID, "") {
		return nil, &Refusal{
			Code:    CodeInUse,
			Message: fmt.Sprintf("frontend %q has recordings, such as %q: delete them first, or force, and they are deleted with it", f.ID, r.ID),
		}
	}
	return nil, nil
}

func (f *Frontend) forget(v *View) { v.bbb.forgetFrontend(f.ID) }
