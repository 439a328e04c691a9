package upstream

import (
	"crypto/tls"
	"net"
	"net/http"
	"time"

	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/state"
)

const (
	// dialTimeout bounds a dial that no request waits for any more; routes have their own, shorter one.
	dialTimeout = 2 * time.Minute
	// expectWait is how long a body is held back for a 100 from the backend.
	expectWait = time.Second
	// h2Idle and h2Ping find connections that died without a word. Servers of gRPC close a connection that has three PINGs
	// within five minutes and no answer to give.
	h2Idle = 5*time.Minute + 10*time.Second
	h2Ping = 10 * time.Second
)

// transportKey is what backends must have in common to share a transport.
type transportKey struct {
	protocol state.Protocol
	tls      state.BackendTLS
	proxy    state.ProxyProtocol
	transferKey
}

// transport is what backends with the same key have in common. Only mirrors and forward auth send requests through it;
// the engine has its own connections.
type transport struct {
	*http.Transport
	once   *http.Transport // for requests that cannot be repeated: its connections do not wait for long
	secure *tls.Config
}

// CloseIdleConnections closes the unused connections.
func (t *transport) CloseIdleConnections() {
	t.Transport.CloseIdleConnections()
	t.once.CloseIdleConnections()
}

// RoundTrip sends a request over a connection that its backend surely keeps, if it cannot be repeated. HTTP/2 says what was not taken up.
func (e *Endpoint) RoundTrip(r *http.Request) (*http.Response, error) {
	repeats := r.Body == nil && (safe(r.Method) || len(r.Header["Idempotency-Key"]) > 0) // as net/http has it
	if repeats || e.Multiplexed() || e.Scheme == "https" && !e.OnlyHTTP1() {
		return e.Transport.RoundTrip(r)
	}
	return e.made.once.RoundTrip(r)
}

func (s *Set) transport(key transportKey) *transport {
	if t := s.transports[key]; t != nil {
		return t
	}
	t := s.newTransport(key)
	s.transports[key] = t
	return t
}

func (s *Set) newTransport(key transportKey) *transport {
	dial := s.cfg.Names.Dialer(&net.Dialer{Timeout: dialTimeout, Control: s.cfg.Files.Control(s.spare)})
	if key.proxy != "" {
		dial = announcing(dial, key.proxy)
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
		DisableKeepAlives:      key.proxy != "", // a connection speaks for one client
		Proxy:                  nil,             // a balancer's backends are reached directly, whatever the environment says
		DialContext:            clear,
		DialTLSContext:         encrypted,
		TLSClientConfig:        cfg,
		DisableCompression:     true, // else the body would be decoded behind our back
		MaxIdleConns:           s.cfg.MaxIdle,
		MaxIdleConnsPerHost:    s.cfg.MaxIdlePerBackend,
		IdleConnTimeout:        idle,
		MaxResponseHeaderBytes: 2 * s.cfg.MaxHeaderBytes, // it counts otherwise; strict is what bounds HTTP/1.1
		ExpectContinueTimeout:  expectWait,
		Protocols:              protocols(key),
		HTTP2:                  &http.HTTP2Config{SendPingTimeout: h2Idle, PingTimeout: h2Ping, MaxReceiveBufferPerStream: http2.AnswerWindow},
	}
	own := cfg.Clone() // net/http changes what it is given
	own.DynamicRecordSizingDisabled = true
	once := t.Clone()
	once.IdleConnTimeout = min(idle, youngAge)
	return &transport{t, once, own}
}

// safe says of a method that net/http sends requests with it again, when they meet the end of a connection.
func safe(method string) bool {
	switch method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	return false
}

// protocols says what may be spoken. With auto, TLS connections take what ALPN gives and others HTTP/1.1;
// h2 and h2c both mean HTTP/2 only, and the address's scheme says whether over TLS.
func protocols(key transportKey) *http.Protocols {
	var out http.Protocols
	switch p := key.protocol; {
	case p == state.ProtocolHTTP1, key.proxy != "": // what HTTP/2 multiplexes cannot be told apart by connection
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
