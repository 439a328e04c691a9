package state

import (
	"strings"
	"time"
)

// PathType determines how a route's path is matched.
type PathType string

// The path types.
const (
	PathPrefix PathType = "prefix" // matches whole segments: /users matches /users and /users/7, but not /users2
	PathExact  PathType = "exact"
	PathRegex  PathType = "regex" // RE2, anchored at both ends
)

// Match selects the requests that a route handles. Empty fields match everything.
type Match struct {
	Host     string            `json:"host"` // an exact host, or *.suffix for subdomains at any depth
	Path     string            `json:"path"`
	PathType PathType          `json:"path_type"`
	Method   string            `json:"method"`  // one method, or a comma-separated list
	Headers  map[string]string `json:"headers"` // an exact value, "*" for any value, or "~" followed by an anchored RE2 expression
	Query    map[string]string `json:"query"`   // same syntax as Headers
	// Scheme is "http" or "https": the scheme that the client used, or that a trusted proxy reports.
	Scheme string `json:"scheme,omitempty" since:"5"`
	// Hosts lists the hosts of a route that has more than one. Host is then the first of them. See [Match.AllHosts].
	Hosts []string `json:"hosts,omitempty" since:"5"`
	// Clients lists client addresses in the syntax of [Access].
	Clients []string `json:"clients,omitempty" since:"5" undo:"never"`
}

// Timeouts limits the phases of a request. Zero means no timeout unless stated otherwise.
type Timeouts struct {
	Connect   Duration `json:"connect"`    // time to establish the backend connection
	FirstByte Duration `json:"first_byte"` // time from the end of the request to the response headers
	Total     Duration `json:"total"`      // time for the whole exchange; upgraded connections are exempt

	Idle         Duration `json:"idle,omitzero"`          // time without data in either direction; upgraded connections are exempt
	UpgradedIdle Duration `json:"upgraded_idle,omitzero"` // like Idle, but for upgraded connections

	Body  Duration `json:"body,omitzero" since:"4"`  // time without request body data from the client; 0 uses the node's setting
	Write Duration `json:"write,omitzero" since:"4"` // time that a client may stall reading the response; 0 uses the node's setting
}

// RouteSpec is the configuration of a route, which forwards matching requests to a pool. fields.go explains the tags.
type RouteSpec struct {
	ID          string    `json:"id" inherit:"never" token:"site" undo:"auto"`
	Priority    int       `json:"priority" token:"checked" undo:"auto"` // higher wins; ties are broken by match specificity, then by id
	Match       Match     `json:"match" inherit:"never" token:"checked" undo:"auto"`
	BackendPool string    `json:"backend_pool" inherit:"target" token:"checked" undo:"auto"`
	Algorithm   Algorithm `json:"algorithm" inherit:"backends" token:"site" undo:"auto"` // defaults to the pool's algorithm
	Hash        HashKey   `json:"hash" inherit:"backends" token:"site" undo:"auto"`      // defaults to the pool's hash key
	Timeouts    Timeouts  `json:"timeouts" inherit:"fields" token:"site" undo:"auto"`
	Retries     int       `json:"retries" token:"site" undo:"auto"` // number of other backends to try after a failure listed in the pool's retry.on

	RequestHeaders  HeaderOps `json:"request_headers,omitzero" inherit:"headers" token:"checked" undo:"auto"`
	ResponseHeaders HeaderOps `json:"response_headers,omitzero" inherit:"headers" token:"site" undo:"auto"`
	Rewrite         Rewrite   `json:"rewrite,omitzero" inherit:"fields" token:"checked" undo:"auto"`
	Redirect        Redirect  `json:"redirect,omitzero" inherit:"target" token:"site" undo:"auto"`
	Split           []Share   `json:"split,omitempty" inherit:"target" token:"checked" undo:"auto"`   // an alternative to BackendPool
	SplitBy         string    `json:"split_by,omitempty" inherit:"backends" token:"site" undo:"auto"` // [SplitRandom] (the default), client_ip, header:NAME or cookie:NAME
	Mirror          Mirror    `json:"mirror,omitzero" inherit:"backends" token:"checked" undo:"auto"`
	RateLimit       RateLimit `json:"rate_limit,omitzero" inherit:"guard" token:"site"`
	Access          Access    `json:"access,omitzero" since:"4" inherit:"guard" token:"site"`
	Auth            Auth      `json:"auth,omitzero" since:"4" inherit:"guard" token:"checked"`

	ErrorPages  ErrorPages   `json:"error_pages,omitzero" since:"4" inherit:"guard" token:"site" undo:"auto"`
	Maintenance *Maintenance `json:"maintenance,omitempty" since:"4" inherit:"guard" token:"site"` // nil if maintenance is off
	Compress    Compress     `json:"compress,omitzero" since:"4" token:"site" undo:"auto"`

	Respond Respond   `json:"respond,omitzero" since:"5" inherit:"target" token:"site" undo:"auto"`
	MaxBody BodyLimit `json:"max_body,omitzero" since:"5" token:"site"`
	CORS    CORS      `json:"cors,omitzero" since:"5" token:"site"`

	Files Files `json:"files,omitzero" since:"7" inherit:"target" token:"checked" undo:"auto"`

	Listeners []string `json:"listeners,omitempty" since:"5" inherit:"guard" token:"site"` // ids of the listeners that the route is bound to; empty means every port

	OmitVia bool `json:"omit_via,omitzero" since:"6" token:"site" undo:"auto"` // name the cluster in CDN-Loop instead of Via

	// Site is the id of the frontend whose hosts the route serves. The route then inherits the settings of its parent,
	// except for those that Overrides names. See route_inherit.go.
	Site      string   `json:"site,omitempty" since:"7" inherit:"never" token:"checked" undo:"auto"`
	Overrides []string `json:"overrides,omitempty" since:"7" inherit:"never" token:"site" undo:"auto"`
	// Subpath is the end of both Match.Path and Rewrite.ReplacePrefix that was added when the rewrite was inherited.
	Subpath string `json:"-"`
}

// actions returns all actions of the route. It returns an array to avoid an allocation.
func (s *RouteSpec) actions() [16]namedAction {
	return [...]namedAction{
		{"/request_headers", &s.RequestHeaders},
		{"/response_headers", &s.ResponseHeaders},
		{"/rewrite", &s.Rewrite},
		{"/redirect", &s.Redirect},
		{"/split", splitAction{s}},
		{"/mirror", &s.Mirror},
		{"/rate_limit", &s.RateLimit},
		{"/access", &s.Access},
		{"/auth", &s.Auth},
		{"/error_pages", &s.ErrorPages},
		{"/maintenance", maintenanceAction{&s.Maintenance}},
		{"/compress", &s.Compress},
		{"/respond", &s.Respond},
		{"/max_body", &s.MaxBody},
		{"/cors", &s.CORS},
		{"/files", &s.Files},
	}
}

// Route is a stored route, with its effective values.
type Route struct {
	RouteSpec
	Stamp
	Parent string `json:"-"` // the id of the route that this one inherits from; see [Parents]
	// Settled lists the guards for which the operator has decided whether the path inherits them. Older versions did not
	// record that. An inherited rate limit shares its counts only if it is listed. It is not part of the spec.
	Settled []string `json:"settled,omitempty"`
}

// Kind implements [Spec] and [Object].
func (*RouteSpec) Kind() Kind { return KindRoute }

// ObjectID implements [Spec] and [Object].
func (s *RouteSpec) ObjectID() string { return s.ID }

// SetID implements [Spec].
func (s *RouteSpec) SetID(id string) { s.ID = id }

// Spec implements [Object]. It returns a route of a site in the short form.
func (r *Route) Spec() Spec {
	s := r.RouteSpec
	if s.Site != "" {
		s = s.short()
	}
	return &s
}

// Inherit implements [Spec]. A route that is written with hosts stays in its site for as long as they are the site's hosts.
func (s *RouteSpec) Inherit(old Object) {
	s.keepHashes(old)
	r, ok := old.(*Route)
	if !ok {
		return
	}
	if s.Site == "" && len(s.Match.AllHosts()) > 0 {
		s.Site = r.Site
		if s.Overrides == nil {
			s.Overrides = r.Overrides
		}
	}
	fromParent := r.Parent != "" && !r.Overridden("maintenance")
	if !s.isShort() || !fromParent {
		s.Maintenance = s.Maintenance.inherit(r.Maintenance)
	}
}

// Normalize implements [Spec].
func (s *RouteSpec) Normalize() {
	s.normalizeFields()
	s.normalizeOverrides()
}

func (s *RouteSpec) normalizeFields() {
	m := &s.Match
	m.normalizeHosts()
	m.Clients = canonicalAddresses(m.Clients)
	m.Scheme = strings.ToLower(strings.TrimSpace(m.Scheme))
	setDefault(&m.Path, "/")
	setDefault(&m.PathType, PathPrefix)
	if m.PathType == PathPrefix && len(m.Path) > 1 {
		m.Path = strings.TrimRight(m.Path, "/")
		setDefault(&m.Path, "/")
	}
	m.Method = strings.Join(sortedSet(splitList(strings.ToUpper(m.Method))), ",")
	if m.Headers == nil {
		m.Headers = map[string]string{}
	}
	if m.Query == nil {
		m.Query = map[string]string{}
	}
	setDefault(&s.Timeouts.Connect, Duration(2*time.Second))
	if s.Listeners = sortedSet(s.Listeners); len(s.Listeners) == 0 {
		s.Listeners = nil
	}
	if s.Retries == unset {
		s.Retries = 2
	}
	for _, a := range s.actions() {
		a.normalize()
	}
}

// Validate implements [Spec].
func (s *RouteSpec) Validate() []FieldError {
	var c checks
	c.id("/id", s.ID)
	c.between("/priority", s.Priority, -maxPriority, maxPriority)
	if s.Algorithm != "" {
		oneOf(&c, "/algorithm", s.Algorithm, Algorithms())
	}
	if s.Hash.Source != "" {
		c.hash("/hash", s.Hash)
	}
	c.match(s.Match)
	c.site(s)
	for _, a := range s.actions() {
		a.check(&c, a.at, s)
	}
	c.duration("/timeouts/connect", s.Timeouts.Connect, Duration(time.Millisecond), maxTimeout)
	c.duration("/timeouts/first_byte", s.Timeouts.FirstByte, 0, maxTimeout)
	c.duration("/timeouts/total", s.Timeouts.Total, 0, maxTimeout)
	c.duration("/timeouts/idle", s.Timeouts.Idle, 0, maxTimeout)
	c.duration("/timeouts/upgraded_idle", s.Timeouts.UpgradedIdle, 0, maxTimeout)
	c.duration("/timeouts/body", s.Timeouts.Body, 0, maxTimeout)
	c.duration("/timeouts/write", s.Timeouts.Write, 0, maxTimeout)
	c.between("/retries", s.Retries, 0, MaxRetries)
	return c.errs
}

func (c *checks) match(m Match) {
	c.matchHosts(m)
	c.addresses(m.clientList())
	if m.Scheme != "" && m.Scheme != "http" && m.Scheme != "https" {
		c.add("/match/scheme", "must be http or https, or omitted to match both, got %q", m.Scheme)
	}
	oneOf(c, "/match/path_type", m.PathType, []PathType{PathPrefix, PathExact, PathRegex})
	switch {
	case len(m.Path) > maxPattern:
		c.add("/match/path", "must be at most %d bytes long", maxPattern)
	case m.PathType == PathRegex:
		c.regex("/match/path", m.Path)
	case !strings.HasPrefix(m.Path, "/") || strings.ContainsAny(m.Path, "?# \t\r\n\x00"):
		c.add("/match/path", "must start with / and must not contain a query, fragment or whitespace, got %q", m.Path)
	}
	for _, method := range splitList(m.Method) {
		if !validToken(method) {
			c.add("/match/method", "must be a method or a list such as \"GET,POST\", got %q", m.Method)
		}
	}
	c.matchers("/match/headers", m.Headers, true)
	c.matchers("/match/query", m.Query, false)
}

func (c *checks) matchers(pointer string, m map[string]string, tokens bool) {
	if len(m) > maxMatchers {
		c.add(pointer, "must have at most %d entries, got %d", maxMatchers, len(m))
	}
	for _, name := range sortedKeys(m) {
		at := pointer + "/" + escapePointer(name)
		if name == "" || tokens && !validToken(name) {
			c.add(at, "is not a valid name: %q", name)
		}
		if re, ok := strings.CutPrefix(m[name], "~"); ok {
			c.regex(at, re)
		} else if len(m[name]) > maxPattern {
			c.add(at, "must be at most %d bytes long", maxPattern)
		}
	}
}

func (s *RouteSpec) stored(a *applier, stamp Stamp, old Object) Object {
	out := &Route{RouteSpec: *s, Stamp: stamp}
	if r, ok := old.(*Route); ok && r.Site == s.Site {
		out.Parent = r.Parent
		out.Settled = r.stillSettled(s, a.unresolved.exact)
	}
	out.Maintenance = s.Maintenance.resolved(a.at)
	return out
}

func (s *RouteSpec) accessLists() []accessList {
	return append(append(s.Access.lists(), s.Maintenance.lists()...), s.Match.clientList(), s.Auth.trustedList())
}

// Networks returns the ids of the networks that the route refers to.
func (s *RouteSpec) Networks() []string { return networksOf(s.accessLists()) }

func (s *RouteSpec) checkRefs(a *applier) *Refusal {
	if refusal := a.checkNetworks(s, s.accessLists()); refusal != nil {
		return refusal
	}
	if refusal := a.checkProvider(s); refusal != nil {
		return refusal
	}
	return a.checkExist(s, "/listeners", KindListener, s.Listeners)
}

func (s *RouteSpec) scope() string { return s.BackendPool }
