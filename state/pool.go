package state

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// DefaultPool is the pool of backends that do not specify one.
const DefaultPool = "default"

const maxExpectedUp = 100_000

// Algorithm is a load balancing algorithm.
type Algorithm string

// The load balancing algorithms. A route with an empty algorithm uses its pool's algorithm.
const (
	RoundRobin       Algorithm = "round_robin"       // smooth weighted round robin
	LeastConnections Algorithm = "least_connections" // fewest in-flight requests relative to weight
	Random           Algorithm = "random"            // picks two backends at random by weight and uses the less busy one
	IPHash           Algorithm = "ip_hash"           // consistent hash of the client address
	ConsistentHash   Algorithm = "consistent_hash"   // consistent hash of [HashKey]
	LeastLatency     Algorithm = "least_latency"     // lowest product of latency (peak EWMA) and in-flight requests
	LeastLoad        Algorithm = "least_load"        // lowest reported load × load_factor / weight
)

// Algorithms returns all load balancing algorithms.
func Algorithms() []Algorithm {
	return []Algorithm{RoundRobin, LeastConnections, Random, IPHash, ConsistentHash, LeastLatency, LeastLoad}
}

// HealthCheck configures how a pool's backends are probed.
type HealthCheck struct {
	Type     CheckType `json:"type"`
	Method   string    `json:"method"`   // for HTTP checks: GET or HEAD
	Path     string    `json:"path"`     // for HTTP checks: the path and query
	Host     string    `json:"host"`     // for HTTP checks: the Host header and TLS server name; for DNS checks: the name to query
	Statuses string    `json:"statuses"` // for HTTP checks: passing statuses, such as "200-399,401"; defaults to any below 500
	Interval Duration  `json:"interval"`
	Timeout  Duration  `json:"timeout"`
	Rise     int       `json:"rise"`             // consecutive passes before a node reports the backend as up
	Fall     int       `json:"fall"`             // consecutive failures before a node reports the backend as down
	Service  string    `json:"service,omitzero"` // for gRPC checks: the service name; empty checks the whole server
	// Site is an optional origin, such as https://shop.test. HTTP checks send its host as Host and its scheme as
	// X-Forwarded-Proto, unless Host or Headers set those. It does not affect the TLS server name.
	Site string `json:"site,omitzero" since:"6"`
	// Explicit keeps the check in effect even if it equals the default and only streams use the pool.
	Explicit bool `json:"explicit,omitzero" since:"6"`
	Probe
	ServiceProbe
}

// CheckType is the protocol of a health check.
type CheckType string

// The check types.
const (
	CheckHTTP CheckType = "http"
	CheckTCP  CheckType = "tcp"
	CheckGRPC CheckType = "grpc" // passes if grpc.health.v1.Health/Check returns SERVING
	CheckNone CheckType = "none" // no active check; only live traffic detects failures
)

// OnEmpty determines what happens when a pool has no healthy backend.
type OnEmpty string

// The values of OnEmpty.
const (
	OnEmptyPanic OnEmpty = "panic" // ignore health and use every enabled backend
	OnEmptyFail  OnEmpty = "fail"  // respond with 503
)

// Initial determines whether a new backend gets traffic before health checks have declared it up or down.
type Initial string

// The values of Initial.
const (
	InitialDown Initial = "down"
	InitialUp   Initial = "up"
)

// Protocol is the HTTP version used to connect to a pool's backends.
type Protocol string

// The backend protocols.
const (
	ProtocolAuto  Protocol = "auto"  // negotiated by ALPN for https; HTTP/1.1 for http
	ProtocolHTTP1 Protocol = "http1" // HTTP/1.1
	ProtocolH2    Protocol = "h2"    // HTTP/2 over TLS
	ProtocolH2C   Protocol = "h2c"   // cleartext HTTP/2 with prior knowledge
)

// HashKey selects the part of a request that consistent_hash uses as its key.
type HashKey struct {
	Source HashSource `json:"source"`
	Name   string     `json:"name"` // name of the header, cookie or query parameter
}

// HashSource is the part of a request that a hash key is taken from.
type HashSource string

// The hash sources.
const (
	HashClientIP HashSource = "client_ip"
	HashHeader   HashSource = "header"
	HashCookie   HashSource = "cookie"
	HashQuery    HashSource = "query"
	HashPath     HashSource = "path"
)

// BackendTLS configures TLS connections to backends with https addresses.
type BackendTLS struct {
	SkipVerify bool   `json:"skip_verify"`
	ServerName string `json:"server_name"` // defaults to the host in the backend's address
	CA         string `json:"ca"`          // trusted roots in PEM; defaults to the system roots
	// ClientCertificate is the id of the certificate to present to backends that request one. It is optional.
	ClientCertificate string `json:"client_certificate,omitzero" token:"never"`
	// SNIFromHost makes the proxy use the host of each request as the server name. ServerName then applies only to
	// requests without a host name, health checks, mirrors and forward authentication.
	SNIFromHost bool `json:"sni_from_host,omitzero" since:"5"`
}

// PoolSpec is a named group of backends with its health check and balancing policy.
type PoolSpec struct {
	ID        string      `json:"id" undo:"auto"`
	Algorithm Algorithm   `json:"algorithm" token:"site" undo:"auto"`
	Hash      HashKey     `json:"hash" token:"site" undo:"auto"`
	Protocol  Protocol    `json:"protocol" token:"site" undo:"auto"`
	Health    HealthCheck `json:"health" token:"site" undo:"auto"`
	OnEmpty   OnEmpty     `json:"on_empty" token:"site" undo:"auto"`
	Initial   Initial     `json:"initial" token:"site" undo:"auto"`
	TLS       BackendTLS  `json:"tls" token:"site"`

	SlowStart      Duration      `json:"slow_start,omitzero" token:"site" undo:"auto"`      // time over which a newly available backend ramps up from 10% to its full share
	MaxConnections int           `json:"max_connections,omitzero" token:"site" undo:"auto"` // concurrent requests per backend from each node; 0 means no limit
	Queue          Queue         `json:"queue,omitzero" token:"site" undo:"auto"`
	Retry          Retry         `json:"retry,omitzero" token:"site" undo:"auto"`
	Outlier        Outlier       `json:"outlier,omitzero" token:"site" undo:"auto"`
	Sticky         Sticky        `json:"sticky,omitzero" token:"site" undo:"auto"`
	ProxyProtocol  ProxyProtocol `json:"proxy_protocol,omitzero" undo:"auto"` // PROXY protocol version to send to backends, if any
	BBB            PoolBBB       `json:"bbb,omitzero" undo:"auto"`

	// Fallback is an optional pool that gets the requests while this pool has no usable backend.
	Fallback string `json:"fallback,omitzero" since:"4" token:"checked" undo:"auto"`

	Answers       Answers       `json:"answers,omitzero" since:"4" token:"site" undo:"auto"` // defaults to lenient
	KeepAlive     KeepAlive     `json:"keep_alive,omitzero" since:"4" token:"site" undo:"auto"`
	RequestBuffer RequestBuffer `json:"request_buffer,omitzero" since:"4" token:"site" undo:"auto"`

	Discover Discover `json:"discover,omitzero" since:"4" undo:"auto"`

	Type PoolType `json:"type,omitzero" since:"4" undo:"auto"` // see [PoolSpec.IsBBB]

	// CloseOnDown closes the stream connections and UDP sessions of a backend when the cluster votes the backend down.
	CloseOnDown bool `json:"close_on_down,omitzero" since:"5" undo:"auto"`

	// ExpectedUp is the number of backends that should be healthy, in a pool whose check selects a role such as a
	// database's primary. 0 means all of them. It affects only reports.
	ExpectedUp int `json:"expected_up,omitzero" since:"6" token:"site" undo:"auto"`

	OverloadProtection OverloadProtection `json:"overload_protection,omitzero" since:"7" token:"site" undo:"auto"`
}

// Pool is a stored pool.
type Pool struct {
	PoolSpec
	Stamp
	Discovery *Discovery `json:"discovery,omitempty"` // nil if DNS discovery is off

	Deployments *Deployments `json:"deployments,omitempty"` // nil until a recorded rollout has finished
}

// Kind implements [Spec] and [Object].
func (*PoolSpec) Kind() Kind { return KindPool }

// ObjectID implements [Spec] and [Object].
func (s *PoolSpec) ObjectID() string { return s.ID }

// SetID implements [Spec].
func (s *PoolSpec) SetID(id string) { s.ID = id }

// Spec implements [Object].
func (p *Pool) Spec() Spec { s := p.PoolSpec; return &s }

// Inherit implements [Spec]. It keeps the health check's Authorization secret, which API responses omit, as long as the
// type of the check stays the same.
func (s *PoolSpec) Inherit(old Object) {
	if p, ok := old.(*Pool); ok && s.Health.Authorization == "" && cmp.Or(s.Health.Type, s.defaultCheck()) == p.Health.Type {
		s.Health.Authorization = p.Health.Authorization
	}
}

// Normalize implements [Spec].
func (s *PoolSpec) Normalize() {
	setDefault(&s.Algorithm, RoundRobin)
	setDefault(&s.Hash.Source, HashClientIP)
	setDefault(&s.Protocol, ProtocolAuto)
	setDefault(&s.OnEmpty, OnEmptyPanic)
	setDefault(&s.Initial, InitialDown)
	h := &s.Health
	setDefault(&h.Type, s.defaultCheck())
	setDefault(&h.Method, "GET")
	setDefault(&h.Path, "/")
	setDefault(&h.Interval, Duration(2*time.Second))
	setDefault(&h.Timeout, Duration(time.Second))
	setDefault(&h.Rise, 2)
	setDefault(&h.Fall, 3)
	if len(h.Headers) == 0 {
		h.Headers = nil
	}
	s.normalizeProtection()
	s.normalizeTransfer()
	s.BBB.normalize()
	s.Discover.normalize()
}

// Validate implements [Spec].
func (s *PoolSpec) Validate() []FieldError {
	var c checks
	c.id("/id", s.ID)
	oneOf(&c, "/algorithm", s.Algorithm, Algorithms())
	c.hash("/hash", s.Hash)
	oneOf(&c, "/protocol", s.Protocol, []Protocol{ProtocolAuto, ProtocolHTTP1, ProtocolH2, ProtocolH2C})
	oneOf(&c, "/on_empty", s.OnEmpty, []OnEmpty{OnEmptyPanic, OnEmptyFail})
	oneOf(&c, "/initial", s.Initial, []Initial{InitialDown, InitialUp})
	c.health(s.Health)
	c.between("/expected_up", s.ExpectedUp, 0, maxExpectedUp)
	c.protection(s)
	c.transfer(s)
	if s.Type != "" {
		oneOf(&c, "/type", s.Type, []PoolType{PoolTypeBBB})
	}
	c.poolBBB(s.BBB)
	c.fallback(s)
	c.discover(s)
	if len(s.TLS.CA) > maxCA {
		c.add("/tls/ca", "must be at most %d bytes", maxCA)
	} else if s.TLS.CA != "" {
		if b, _ := pem.Decode([]byte(s.TLS.CA)); b == nil || b.Type != "CERTIFICATE" {
			c.add("/tls/ca", "must contain at least one PEM block of type CERTIFICATE")
		}
	}
	return c.errs
}

func (c *checks) health(h HealthCheck) {
	oneOf(c, "/health/type", h.Type, append(firstChecks(), serviceChecks()...))
	if len(h.Service) > maxPattern || strings.ContainsFunc(h.Service, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		c.add("/health/service", "must be at most %d bytes without control characters", maxPattern)
	} else if h.Service != "" && h.Type != CheckGRPC {
		c.add("/health/service", "can be used only with type %q", CheckGRPC)
	}
	oneOf(c, "/health/method", h.Method, []string{"GET", "HEAD"})
	if u, err := url.ParseRequestURI(h.Path); err != nil || !strings.HasPrefix(h.Path, "/") || u.Fragment != "" {
		c.add("/health/path", "must be a path that starts with /, got %q", h.Path)
	}
	if h.Host != "" && !validHostPattern(strings.ToLower(h.Host), false) {
		c.add("/health/host", "must be a host name, got %q", h.Host)
	}
	if _, host, _ := strings.Cut(h.Site, "://"); h.Site != "" {
		if _, err := ParseAddress(h.Site); err != nil || host == "" || strings.Contains(host, "/") {
			c.add("/health/site", "must be a scheme and a host without a path, such as https://shop.example.com, got %q", h.Site)
		}
	}
	if _, err := ParseStatuses(h.Statuses); err != nil {
		c.add("/health/statuses", "%s", err)
	}
	c.duration("/health/interval", h.Interval, minInterval, maxInterval)
	c.duration("/health/timeout", h.Timeout, minInterval/10, maxInterval)
	c.between("/health/rise", h.Rise, 1, maxRiseFall)
	c.between("/health/fall", h.Fall, 1, maxRiseFall)
	c.probe(h)
	c.serviceProbe(h)
}

func (c *checks) hash(pointer string, h HashKey) {
	oneOf(c, pointer+"/source", h.Source, []HashSource{HashClientIP, HashHeader, HashCookie, HashQuery, HashPath})
	named := h.Source == HashHeader || h.Source == HashCookie || h.Source == HashQuery
	if named && !validToken(h.Name) {
		c.add(pointer+"/name", "must be the name of the %s to hash, got %q", h.Source, h.Name)
	}
}

// StatusRange is an inclusive range of HTTP status codes.
type StatusRange struct{ Lo, Hi int }

// ParseStatuses parses a list of status codes such as "200-399,401". An empty string matches any status below 500.
func ParseStatuses(s string) ([]StatusRange, error) {
	if s == "" {
		return []StatusRange{{100, 499}}, nil
	}
	var out []StatusRange
	for part := range strings.SplitSeq(s, ",") {
		lo, hi, isRange := strings.Cut(strings.TrimSpace(part), "-")
		a, err := strconv.Atoi(lo)
		b := a
		if err == nil && isRange {
			b, err = strconv.Atoi(hi)
		}
		if err != nil || a < 100 || b > 599 || b < a {
			return nil, fmt.Errorf("must be a list of status codes from 100 to 599, such as \"200-399,401\", got %q", s)
		}
		out = append(out, StatusRange{a, b})
	}
	return out, nil
}

func (s *PoolSpec) stored(a *applier, stamp Stamp, old Object) Object {
	p := &Pool{PoolSpec: *s, Stamp: stamp, Discovery: s.discovery(a, stamp, old)}
	if was, ok := old.(*Pool); ok {
		p.Deployments = was.Deployments
	}
	return p
}

// checkRefs rejects a pool whose client certificate does not exist.
func (s *PoolSpec) checkRefs(a *applier) *Refusal {
	if s.TLS.ClientCertificate == "" || a.t.get(KindCertificate, s.TLS.ClientCertificate) != nil {
		return nil
	}
	return &Refusal{Code: CodeInvalid, Message: fmt.Sprintf("pool %q is not valid", s.ID), Errors: []FieldError{{
		Pointer: "/tls/client_certificate", Message: fmt.Sprintf("there is no certificate %q; add it first", s.TLS.ClientCertificate),
	}}}
}

// delete removes the pool's backends along with the pool. Unless the deletion is forced, it fails if other objects
// refer to the pool. Backends found by DNS discovery do not block the deletion.
func (p *Pool) delete(a *applier, op Op) (*OpResult, *Refusal) {
	refs := slices.Concat(a.poolRefs(p), a.fallbackRefs(p.ID), a.streamRefs(p.ID))
	if len(refs) > 0 && !op.Force {
		return nil, &Refusal{
			Code: CodeInUse, Refs: refs,
			Message: fmt.Sprintf("pool %q is used by %s; change or delete them first, or force", p.ID, summarizeRefs(refs)),
		}
	}
	for _, id := range a.t.poolMembers(p.ID) {
		a.remove(KindBackend, id)
	}
	return nil, nil
}
