package upstream

import (
	"cmp"
	"crypto/tls"
	"net"
	"net/http"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/internal/proxymark"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/state"
)

const (
	// dialTimeout limits a dial that continues after its request has been canceled. Requests themselves use their
	// route's shorter connect timeout.
	dialTimeout = 2 * time.Minute
	// expectWait is how long to wait for 100 Continue before sending the request body anyway.
	expectWait = time.Second
	// h2Idle and h2Ping detect dead HTTP/2 connections. h2Idle exceeds five minutes, because gRPC servers close idle
	// connections that send PINGs more often.
	h2Idle = 5*time.Minute + 10*time.Second
	h2Ping = 10 * time.Second
)

// transportKey holds the settings that backends must share in order to use the same transport.
type transportKey struct {
	protocol state.Protocol
	tls      state.BackendTLS
	proxy    state.ProxyProtocol
	transferKey
}

// transport is shared by all backends with the same transportKey. Only mirrored and forward-auth requests use it; the
// engine manages its own connections.
type transport struct {
	*http.Transport
	nonIdempotent *http.Transport // for requests that cannot be retried; keeps idle connections only briefly
	secure        *tls.Config
	http1         *transport // for backends that have demanded HTTP/1.1; nil unless the protocol is auto
}

// CloseIdleConnections closes the idle connections of all transports.
func (t *transport) CloseIdleConnections() {
	t.Transport.CloseIdleConnections()
	t.nonIdempotent.CloseIdleConnections()
	if t.http1 != nil {
		t.http1.CloseIdleConnections()
	}
}

// RoundTrip sends a request with net/http. A request that cannot be retried uses only recently active HTTP/1.1
// connections, to avoid racing with the backend's idle timeout. HTTP/2 does not have this race, because it reports
// unprocessed requests.
func (e *Endpoint) RoundTrip(r *http.Request) (*http.Response, error) {
	return e.roundTripOrDowngrade(r, e.roundTripPooled)
}

func (e *Endpoint) roundTripPooled(t *transport, r *http.Request) (*http.Response, error) {
	repeats := r.Body == nil && (safe(r.Method) || len(r.Header["Idempotency-Key"]) > 0) // net/http's rule for which requests are safe to retry
	if repeats || e.Multiplexed() || e.Scheme == "https" && !e.OnlyHTTP1() && !e.Downgraded() {
		return t.RoundTrip(r)
	}
	return t.nonIdempotent.RoundTrip(r)
}

func (s *Set) transport(key transportKey) *transport {
	if t := s.transports[key]; t != nil {
		return t
	}
	t := s.newTransport(key)
	s.transports[key] = t
	if key.protocol == state.ProtocolAuto {
		key.protocol = state.ProtocolHTTP1
		t.http1 = s.newTransport(key)
	}
	return t
}

func (s *Set) newTransport(key transportKey) *transport {
	checkReserve := s.cfg.Files.Control(s.freeDescriptors)
	dial := s.cfg.Names.Dialer(&net.Dialer{Timeout: dialTimeout, Control: func(network, address string, c syscall.RawConn) error {
		return cmp.Or(checkReserve(network, address, c), proxymark.Control(network, address, c))
	}})
	if key.proxy != "" {
		dial = withProxyHeader(dial, key.proxy)
	}
	g := func(c net.Conn) net.Conn { return s.guard(c, key.transferKey) }
	cfg := key.tls.Config(s.cfg.ClientCertificate)
	clear, encrypted := strict(dial, g), secure(dial, cfg.Clone(), alpn(key), g)
	if !protocols(key).HTTP1() {
		clear = dial
	}
	idle := s.cfg.IdleTimeout
	if d := time.Duration(key.Keep.IdleTimeout); d > 0 {
		idle = min(idle, d)
	}
	t := &http.Transport{
		DisableKeepAlives:      key.proxy != "", // a PROXY header applies to a whole connection
		Proxy:                  nil,             // connect to backends directly, ignoring HTTP_PROXY
		DialContext:            clear,
		DialTLSContext:         encrypted,
		TLSClientConfig:        cfg,
		DisableCompression:     true, // otherwise net/http would transparently decompress bodies
		MaxIdleConns:           s.cfg.MaxIdle,
		MaxIdleConnsPerHost:    s.cfg.MaxIdlePerBackend,
		IdleConnTimeout:        idle,
		MaxResponseHeaderBytes: 2 * s.cfg.MaxHeaderBytes, // net/http counts header bytes differently; strictConn enforces the HTTP/1.1 limit
		ExpectContinueTimeout:  expectWait,
		Protocols:              protocols(key),
		HTTP2:                  &http.HTTP2Config{SendPingTimeout: h2Idle, PingTimeout: h2Ping, MaxReceiveBufferPerStream: http2.AnswerWindow},
	}
	own := cfg.Clone() // net/http modifies the config that it is given
	own.DynamicRecordSizingDisabled = true
	once := t.Clone()
	once.IdleConnTimeout = min(idle, safeIdleAge)
	return &transport{Transport: t, nonIdempotent: once, secure: own}
}

// safe reports whether net/http retries requests with this method when a reused connection turns out to be closed.
func safe(method string) bool {
	switch method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	return false
}

// protocols returns the HTTP versions to enable. With auto, TLS connections use ALPN and plaintext connections use
// HTTP/1.1. h2 and h2c both mean HTTP/2 only, and the scheme of the address selects TLS.
func protocols(key transportKey) *http.Protocols {
	var out http.Protocols
	switch p := key.protocol; {
	case p == state.ProtocolHTTP1, key.proxy != "": // a PROXY header identifies one client, so connections cannot be multiplexed
		out.SetHTTP1(true)
	case p == state.ProtocolH2 || p == state.ProtocolH2C:
		out.SetHTTP2(true)
		out.SetUnencryptedHTTP2(true)
	default:
		out.SetHTTP1(true)
		out.SetHTTP2(true)
	}
	return &out
}
