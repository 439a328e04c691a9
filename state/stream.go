package state

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Limits and defaults of streams.
const (
	MaxStreamPorts = 1024 // the largest port range; every port needs its own sockets
	maxServerNames = 1000
	maxResponses   = 1000

	// DefaultMaxSessions limits the sessions of a UDP stream that does not set max_connections. Each session holds a
	// socket and a local port.
	DefaultMaxSessions = 10_000

	// AnyResponses means that the number of responses is unknown, so that only the idle timeout ends a UDP session.
	AnyResponses = -1
)

// StreamProtocol is the transport protocol of a stream.
type StreamProtocol string

// The stream protocols.
const (
	StreamTCP StreamProtocol = "tcp"
	StreamUDP StreamProtocol = "udp"
)

// StartTLS is an application protocol that begins in plain text and then switches to TLS.
type StartTLS string

// StartTLSPostgres is PostgreSQL's SSLRequest, which precedes the ClientHello.
const StartTLSPostgres StartTLS = "postgres"

// StreamTimeouts holds the timeouts of a stream.
type StreamTimeouts struct {
	Connect Duration `json:"connect"` // time to connect to one backend; for UDP, time to resolve its name
	Idle    Duration `json:"idle"`    // time without data in either direction; 0 means none, which only TCP allows
}

// StreamSpec is the configuration of a stream, which forwards the TCP connections or UDP datagrams of a port to a pool.
type StreamSpec struct {
	ID       string         `json:"id"`
	Protocol StreamProtocol `json:"protocol"`
	Address  string         `json:"address"` // local IP address; empty means all addresses
	Port     int            `json:"port"`
	LastPort int            `json:"last_port"` // end of an inclusive port range; 0 for a single port
	SamePort bool           `json:"same_port"` // connect to the backend's host on the port that the client used

	// SNI and ALPN select connections by their ClientHello. A stream with neither gets the connections that no other
	// stream on the port matches.
	SNI          []string `json:"sni"`  // exact names, or *.suffix for subdomains at any depth; sorted
	ALPN         []string `json:"alpn"` // the client must offer one of these; in order of preference
	StartTLS     StartTLS `json:"starttls"`
	TerminateTLS bool     `json:"terminate_tls"` // decrypt with the cluster's certificates

	BackendPool string    `json:"backend_pool"`
	Split       []Share   `json:"split,omitempty"`    // an alternative to BackendPool
	SplitBy     string    `json:"split_by,omitempty"` // client_ip, or empty for [SplitRandom]
	Algorithm   Algorithm `json:"algorithm"`          // defaults to the pool's; consistent_hash hashes the client's address
	Retries     int       `json:"retries"`            // number of other backends to try after a failed connection

	Access Access `json:"access,omitzero"`
	// ProxyProtocolFrom lists the addresses and CIDR blocks whose TCP connections must begin with a PROXY header.
	ProxyProtocolFrom []string `json:"proxy_protocol,omitempty"`

	// MaxConnections and MaxConnectionsPerClient limit the TCP connections or UDP sessions on each node. Zero means no
	// limit, except as described in [StreamSpec.MaxSessions].
	MaxConnections          int            `json:"max_connections"`
	MaxConnectionsPerClient int            `json:"max_connections_per_client"`
	Timeouts                StreamTimeouts `json:"timeouts"`
	// Responses is the number of datagrams that a backend sends for each datagram that it receives, or
	// [AnyResponses].
	Responses int `json:"responses"`
}

// Stream is a stored stream.
type Stream struct {
	StreamSpec
	Stamp
}

func newStreamSpec() Spec {
	return &StreamSpec{Retries: unset, Responses: AnyResponses, Timeouts: StreamTimeouts{Idle: unset}}
}

// Kind implements [Spec] and [Object].
func (*StreamSpec) Kind() Kind { return KindStream }

// ObjectID implements [Spec] and [Object].
func (s *StreamSpec) ObjectID() string { return s.ID }

// SetID implements [Spec].
func (s *StreamSpec) SetID(id string) { s.ID = id }

// Inherit implements [Spec].
func (*StreamSpec) Inherit(Object) {}

// Spec implements [Object].
func (s *Stream) Spec() Spec { spec := s.StreamSpec; return &spec }

// IP returns the local address, or the zero Addr if the stream listens on all addresses.
func (s *StreamSpec) IP() netip.Addr {
	ip, _ := netip.ParseAddr(s.Address) // an empty address yields the zero Addr
	return ip.Unmap()
}

// Ports returns the first and the last port of the stream.
func (s *StreamSpec) Ports() (first, last int) { return s.Port, max(s.Port, s.LastPort) }

// MatchesHello reports whether the stream selects its connections by their ClientHello.
func (s *StreamSpec) MatchesHello() bool { return len(s.SNI)+len(s.ALPN) > 0 }

// MaxSessions returns the limit on the sessions of a UDP stream on each node.
func (s *StreamSpec) MaxSessions() int { return orDefault(s.MaxConnections, DefaultMaxSessions) }

// Pools returns every pool that the stream refers to.
func (s *StreamSpec) Pools() []string { return s.targets().Pools() }

// targets returns a RouteSpec with the stream's pool or split, so that streams can reuse the logic for routes.
func (s *StreamSpec) targets() *RouteSpec {
	return &RouteSpec{BackendPool: s.BackendPool, Split: s.Split, SplitBy: s.SplitBy}
}

// Normalize implements [Spec].
func (s *StreamSpec) Normalize() {
	s.Protocol = orDefault(StreamProtocol(strings.ToLower(string(s.Protocol))), StreamTCP)
	s.Address = strings.TrimSpace(s.Address)
	if ip := s.IP(); ip.IsUnspecified() {
		s.Address = ""
	} else if ip.IsValid() {
		s.Address = ip.String()
	}
	clearDefault(&s.LastPort, s.Port)
	names := make([]string, len(s.SNI))
	for i, name := range s.SNI {
		names[i] = strings.TrimSuffix(strings.ToLower(strings.TrimSpace(name)), ".")
	}
	slices.Sort(names)
	s.SNI, s.ALPN = slices.Compact(names), append([]string{}, s.ALPN...)
	if len(s.Split) == 0 {
		s.Split = nil
	}
	clearDefault(&s.SplitBy, SplitRandom)
	if s.Retries == unset {
		s.Retries = 2
	}
	s.Access.normalize()
	s.ProxyProtocolFrom = canonicalAddresses(s.ProxyProtocolFrom)
	setDefault(&s.Timeouts.Connect, Duration(2*time.Second))
	if s.Timeouts.Idle == unset {
		s.Timeouts.Idle = Duration(time.Hour)
		if s.Protocol == StreamUDP {
			s.Timeouts.Idle = Duration(time.Minute)
		}
	}
}

// Validate implements [Spec].
func (s *StreamSpec) Validate() []FieldError {
	var c checks
	c.id("/id", s.ID)
	oneOf(&c, "/protocol", s.Protocol, []StreamProtocol{StreamTCP, StreamUDP})
	c.streamPorts(s)
	c.streamHello(s)
	c.streamTargets(s)
	s.Access.check(&c, "/access", nil)
	if n := len(s.ProxyProtocolFrom); n > maxAddresses {
		c.add("/proxy_protocol", "must have at most %d entries, got %d", maxAddresses, n)
	}
	for i, entry := range s.ProxyProtocolFrom {
		if _, err := ParseAddresses(entry); err != nil {
			c.add(fmt.Sprintf("/proxy_protocol/%d", i), "%s", err)
		}
	}
	c.between("/max_connections", s.MaxConnections, 0, MaxConnections)
	c.between("/max_connections_per_client", s.MaxConnectionsPerClient, 0, MaxConnections)
	c.duration("/timeouts/connect", s.Timeouts.Connect, Duration(time.Millisecond), maxTimeout)
	if s.Protocol == StreamUDP {
		c.udpStream(s)
		return c.errs
	}
	c.duration("/timeouts/idle", s.Timeouts.Idle, 0, maxTimeout)
	if s.Responses != AnyResponses {
		c.add("/responses", "can be used only with protocol %q", StreamUDP)
	}
	return c.errs
}

func (c *checks) streamPorts(s *StreamSpec) {
	if ip := s.IP(); s.Address != "" && (!ip.IsValid() || ip.Zone() != "" || ip.IsMulticast()) {
		c.add("/address", "must be a unicast IP address without a port, or empty for all addresses, got %q", s.Address)
	}
	c.between("/port", s.Port, 1, 65535)
	if s.LastPort != 0 && s.Port >= 1 && s.Port <= 65535 {
		c.between("/last_port", s.LastPort, s.Port, min(s.Port+MaxStreamPorts-1, 65535))
	}
}

func (c *checks) streamHello(s *StreamSpec) {
	if len(s.SNI) > maxServerNames {
		c.add("/sni", "must have at most %d entries, got %d", maxServerNames, len(s.SNI))
	}
	for i, name := range s.SNI {
		if _, err := netip.ParseAddr(name); err == nil || !validHostPattern(name, true) || strings.ContainsAny(name, "[]") {
			c.add(fmt.Sprintf("/sni/%d", i), "must be a host name without a port, or a wildcard such as *.example.com, got %q", name)
		}
	}
	if len(s.ALPN) > maxMatchers {
		c.add("/alpn", "must have at most %d entries, got %d", maxMatchers, len(s.ALPN))
	}
	for i, name := range s.ALPN {
		if name == "" || len(name) > 255 || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' }) {
			c.add(fmt.Sprintf("/alpn/%d", i), "must be a protocol name such as h2 or postgresql, got %q", name)
		}
	}
	if s.StartTLS != "" {
		oneOf(c, "/starttls", s.StartTLS, []StartTLS{StartTLSPostgres})
	}
}

func (c *checks) streamTargets(s *StreamSpec) {
	switch {
	case s.BackendPool == "" && len(s.Split) == 0:
		c.add("/backend_pool", "is required: set it to the pool that gets the connections, or use split")
	case s.SplitBy != "" && s.SplitBy != string(HashClientIP):
		c.add("/split_by", "must be %s or %s, got %q", SplitRandom, HashClientIP, s.SplitBy)
	default:
		c.targets(s.targets())
	}
	if s.Algorithm != "" {
		oneOf(c, "/algorithm", s.Algorithm, Algorithms())
	}
	c.between("/retries", s.Retries, 0, MaxRetries)
}

func (c *checks) udpStream(s *StreamSpec) {
	c.duration("/timeouts/idle", s.Timeouts.Idle, minInterval, maxTimeout)
	c.between("/responses", s.Responses, AnyResponses, maxResponses)
	for _, f := range []struct {
		pointer string
		set     bool
	}{
		{"/sni", len(s.SNI) > 0},
		{"/alpn", len(s.ALPN) > 0},
		{"/starttls", s.StartTLS != ""},
		{"/terminate_tls", s.TerminateTLS},
		{"/proxy_protocol", len(s.ProxyProtocolFrom) > 0},
	} {
		if f.set {
			c.add(f.pointer, "can be used only with protocol %q", StreamTCP)
		}
	}
}

func (s *StreamSpec) stored(_ *applier, stamp Stamp, _ Object) Object {
	return &Stream{StreamSpec: *s, Stamp: stamp}
}

// Lists implements [Listed].
func (s *StreamSpec) Lists() map[string][]string {
	return map[string][]string{"/sni": slices.Clone(s.SNI)}
}

func (s *StreamSpec) accessLists() []accessList { return s.Access.lists() }

// Networks returns the ids of the networks that the stream refers to.
func (s *StreamSpec) Networks() []string { return networksOf(s.accessLists()) }

func (s *StreamSpec) checkRefs(a *applier) *Refusal { return a.checkNetworks(s, s.accessLists()) }

// streamRefs returns references to the streams that use a pool.
func (a *applier) streamRefs(pool string) (refs []string) {
	for o := range a.t.all(KindStream) {
		if slices.Contains(PoolsOf(o.Spec()), pool) {
			refs = append(refs, "stream/"+o.ObjectID())
		}
	}
	return refs
}

// Stream returns the stream with the given id.
func (v *View) Stream(id string) (*Stream, bool) { return get[*Stream](v, KindStream, id) }

// Streams yields all streams in id order.
func (v *View) Streams() iter.Seq[*Stream] { return all[*Stream](v, KindStream) }

// PoolStreams yields the streams that refer to a pool, in id order.
func (v *View) PoolStreams(pool string) iter.Seq[*Stream] {
	return func(yield func(*Stream) bool) {
		for s := range v.Streams() {
			if slices.Contains(s.Pools(), pool) && !yield(s) {
				return
			}
		}
	}
}
