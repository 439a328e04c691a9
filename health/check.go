package health

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/internal/downgrade"
	"github.com/lbnode/lbnode/internal/fdlimit"
	"github.com/lbnode/lbnode/state"
)

const (
	maxResponseBytes = 64 << 10 // limit on the bytes read from a response, including its headers
	maxBody          = 16 << 10 // limit on the body bytes read before the connection is closed
	// bodyWait is how long a probe keeps reading after the headers have decided its result. Reading a short body to the
	// end avoids a broken pipe error in the backend's log, but an endless body must not block the probe.
	bodyWait = 50 * time.Millisecond
	// maxInterim limits the number of 1xx responses before the final response.
	maxInterim = 8
)

// outcome is the result of one probe.
type outcome struct {
	ok      bool
	status  int           // the HTTP status of the response, or 0
	header  http.Header   // the header of that response
	drain   bool          // the check passed, and the backend asks to be drained
	reason  string        // why the check failed
	latency time.Duration // time until the response headers arrived or, for TCP checks, until connected
	// inconclusive is set if the probe says nothing about the backend, for example because this node ran out of descriptors.
	inconclusive bool
	noPort       bool // this node had no free source port for the probe
	downgraded   bool // the backend has demanded HTTP/1.1, and has responded over it
}

// fail records err as the reason why the probe failed.
func (o *outcome) fail(err error, timeout time.Duration) {
	o.reason, o.inconclusive = sanitizeReason(reasonOf(err, timeout)), fdlimit.IsShortage(err) || errors.Is(err, errRoleUnknown)
	o.noPort = fdlimit.OutOfPorts(err)
	if o.noPort {
		o.reason = "this node has no free source port for the backend; widen net.ipv4.ip_local_port_range"
	}
}

// Dialer returns the dialer for probes. It disables TCP keep-alive, which costs four system calls and is useless on a
// connection with a deadline.
func Dialer() *net.Dialer { return &net.Dialer{KeepAlive: -1} }

// dialer opens the connections of a check. A nil dialer uses [Dialer].
type dialer func(ctx context.Context, network, address string) (net.Conn, error)

func (d dialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if d == nil {
		d = Dialer().DialContext
	}
	return d(ctx, network, addr)
}

// connect opens a connection that is reset when it is closed. An orderly close would leave each socket in TIME-WAIT for
// a minute (RFC 9293 §3.3.2), which is 300,000 sockets when 10,000 backends are probed every 2 s.
func (d dialer) connect(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := d.dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	_ = conn.(*net.TCPConn).SetLinger(0) // on failure, the socket merely stays in TIME-WAIT
	return conn, nil
}

// withDial wraps build, a health check constructor, so that the checks it creates use dial to connect.
func withDial(build func(*state.Backend, *state.Pool, string) check, dial dialer) func(*state.Backend, *state.Pool, string) check {
	return func(b *state.Backend, p *state.Pool, version string) check {
		c := build(b, p, version)
		switch c := c.(type) {
		case *tcpCheck:
			c.dialer = dial
		case *serviceCheck:
			c.dialer = dial
		case *udpCheck:
			c.dialer = dial
		case *httpCheck:
			c.dialer = dial
		case *grpcCheck:
			c.dialer = dial
		}
		return c
	}
}

// check probes one backend. A probe opens its own connection, closes it before returning, and must respect ctx.
type check interface {
	probe(ctx context.Context) outcome
}

// newCheck returns the check for a backend, or nil if its pool has no health check. Invalid settings produce a check
// that always fails with an explanation.
func newCheck(b *state.Backend, p *state.Pool, version string) check {
	if p.Health.Type == state.CheckNone {
		return nil
	}
	addr, err := state.ParseAddress(b.Address)
	if err != nil {
		return invalidCheck("address " + err.Error())
	}
	if p.Health.Port != 0 {
		addr.Port = uint16(p.Health.Port)
	}
	if p.Health.TLS {
		addr.Scheme = "https"
	}
	if p.Health.SkipProxyHeader {
		plain := *p
		plain.ProxyProtocol = state.ProxyProtocolNone
		p = &plain
	}
	if c, err := newServiceCheck(addr, &p.PoolSpec); err != nil {
		return invalidCheck(err.Error())
	} else if c != nil {
		return c
	}
	timeout := policyOf(p.Health).timeout
	if p.Health.Type == state.CheckTCP {
		return &tcpCheck{addr: addr.HostPort(), timeout: timeout}
	}
	if p.Health.Type == state.CheckGRPC {
		c, err := newGRPCCheck(addr, &p.PoolSpec, version)
		if err != nil {
			return invalidCheck(err.Error())
		}
		c.timeout = timeout
		return c
	}
	c, err := newHTTPCheck(addr, &p.PoolSpec, version)
	if err != nil {
		return invalidCheck(err.Error())
	}
	c.timeout = timeout
	return c
}

// invalidCheck is a check with invalid settings. It always fails, with its value as the reason.
type invalidCheck string

func (b invalidCheck) probe(context.Context) outcome {
	return outcome{reason: sanitizeReason(string(b))}
}

// tcpCheck passes if a connection can be opened.
type tcpCheck struct {
	dialer  dialer
	addr    string
	timeout time.Duration
}

func (c *tcpCheck) probe(ctx context.Context) outcome {
	begin := time.Now()
	conn, err := c.dialer.connect(ctx, c.addr)
	o := outcome{ok: err == nil, latency: time.Since(begin)}
	if err != nil {
		o.fail(err, c.timeout)
		return o
	}
	_ = conn.Close()
	return o
}

// httpCheck passes if the response status is one that the pool accepts. Redirects are not followed.
type httpCheck struct {
	dialer        dialer
	url           *url.URL
	host          string // Host header
	method        string
	addr          string // address to dial
	statuses      []state.StatusRange
	tls           *tls.Config // nil for plain HTTP
	http2         bool        // HTTP/2 is allowed, through ALPN or, without TLS, by prior knowledge
	http1         bool
	downgraded    bool // the backend has demanded HTTP/1.1
	timeout       time.Duration
	proxy         string // PROXY protocol header to send first, if any
	header        http.Header
	body          string // text that the response body must contain, if any
	drains        []state.StatusRange
	drainHeader   string // response header with which a backend asks to be drained, if any
	drainValue    string // required value of drainHeader
	drainAnyValue bool   // the header named by drainHeader requests a drain regardless of its value
}

// probeResponse is the part of a response that a probe has read.
type probeResponse struct {
	status int
	header http.Header
	body   []byte // the start of the body
}

// PROXY protocol headers for connections that are not made on behalf of a client, such as health probes.
const (
	proxyUnknown = "PROXY UNKNOWN\r\n"
	proxyLocal   = "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00"
)

// proxyHeader returns the PROXY protocol header that a probe sends, or "" if the pool does not use the protocol.
func proxyHeader(version state.ProxyProtocol) string {
	switch version {
	case state.ProxyProtocolV1:
		return proxyUnknown
	case state.ProxyProtocolV2, state.ProxyProtocolV2TLS:
		return proxyLocal
	case state.ProxyProtocolNone:
	}
	return ""
}

// dial connects to the backend and sends the PROXY protocol header, if the pool uses one.
func (c *httpCheck) dial(ctx context.Context) (net.Conn, error) {
	conn, err := c.dialer.connect(ctx, c.addr)
	if err != nil || c.proxy == "" {
		return conn, err
	}
	if _, err := io.WriteString(conn, c.proxy); err != nil { // small enough never to block
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// newHTTPCheck builds an HTTP check from the pool's settings. The health path is relative to the server's root, except
// that the default path "/" means the backend's base path. For example, https://bbb.example.org/bigbluebutton/api/ is
// probed at /bigbluebutton/api/ by default, which detects a dead application behind a live web server.
func newHTTPCheck(addr state.Address, p *state.PoolSpec, version string) (*httpCheck, error) {
	h := p.Health
	path := h.Path
	if path == "/" || path == "" {
		path = addr.Base + "/"
	}
	u, err := url.ParseRequestURI(path)
	if err != nil {
		return nil, fmt.Errorf("health path is not valid: %q", path)
	}
	u.RawQuery = strings.ReplaceAll(u.RawQuery, " ", "%20") // a raw space would make the request line invalid
	u.Scheme, u.Host = addr.Scheme, addr.HostPort()
	statuses, err := state.ParseStatuses(h.Statuses)
	if err != nil {
		return nil, fmt.Errorf("health statuses %w", err)
	}
	c := &httpCheck{
		url: u, host: h.Host, method: h.Method, addr: addr.HostPort(), statuses: statuses,
		header: http.Header{"User-Agent": {"lbnode-health/" + version}, "Accept": {"*/*"}}, body: h.Body,
	}
	if scheme, host, ok := strings.Cut(h.Site, "://"); ok {
		c.host, c.header["X-Forwarded-Proto"] = cmp.Or(h.Host, host), []string{scheme}
	}
	for name, value := range h.Headers {
		c.header[http.CanonicalHeaderKey(name)] = []string{value}
	}
	if h.Authorization != "" {
		c.header["Authorization"] = []string{h.Authorization}
	}
	if h.DrainStatuses != "" {
		if c.drains, err = state.ParseStatuses(h.DrainStatuses); err != nil {
			return nil, fmt.Errorf("health drain_statuses %w", err)
		}
	}
	if h.DrainHeader != "" {
		c.drainHeader, c.drainValue, c.drainAnyValue = state.NameValue(h.DrainHeader)
	}
	c.proxy = proxyHeader(p.ProxyProtocol)
	if c.method == "" {
		c.method = http.MethodGet
	}
	if c.host == "" {
		c.host = hostHeader(addr)
	}
	secure := addr.Scheme == "https"
	switch {
	case secure:
		c.http1 = p.Protocol == state.ProtocolHTTP1 || p.Protocol == state.ProtocolAuto || p.Protocol == ""
		c.http2 = p.Protocol != state.ProtocolHTTP1
		if c.tls, err = tlsConfig(addr, p); err != nil {
			return nil, err
		}
	default:
		c.http2 = p.Protocol == state.ProtocolH2C
		c.http1 = !c.http2
	}
	return c, nil
}

// hostHeader returns the Host header for an address. It omits the scheme's default port (RFC 9110 §4.2.3).
func hostHeader(a state.Address) string {
	if a.Scheme == "http" && a.Port == 80 || a.Scheme == "https" && a.Port == 443 {
		if ip := net.ParseIP(a.Host); ip != nil && ip.To4() == nil {
			return "[" + a.Host + "]"
		}
		return a.Host
	}
	return a.HostPort()
}

// tlsConfig returns a configuration that verifies the backend as the proxy does. The health check's host, if set,
// overrides the server name.
func tlsConfig(addr state.Address, p *state.PoolSpec) (*tls.Config, error) {
	c := &tls.Config{ServerName: addr.Host, InsecureSkipVerify: p.TLS.SkipVerify}
	switch {
	case p.Health.Host != "":
		c.ServerName = p.Health.Host
	case p.TLS.ServerName != "":
		c.ServerName = p.TLS.ServerName
	}
	if p.TLS.CA != "" {
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM([]byte(p.TLS.CA)) {
			return nil, fmt.Errorf("the pool's CA holds no usable certificate")
		}
	}
	if p.TLS.SNIFromHost && !p.TLS.SkipVerify && p.Health.Host == "" && p.TLS.ServerName == "" {
		// The backend's certificate is issued for the hosts that clients request. A health check has no such host name,
		// so verify only the certificate chain.
		c.InsecureSkipVerify, c.VerifyConnection = true, verifyChain(c)
	}
	return c, nil
}

// verifyChain returns a function that verifies a server's certificate against c.RootCAs, whatever names the certificate has.
// The function reads c.RootCAs during the handshake, because buildCheck sets that field after tlsConfig returns.
func verifyChain(c *tls.Config) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		opts := x509.VerifyOptions{Roots: c.RootCAs, Intermediates: x509.NewCertPool()}
		for _, cert := range s.PeerCertificates[1:] {
			opts.Intermediates.AddCert(cert)
		}
		if _, err := s.PeerCertificates[0].Verify(opts); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
		}
		return nil
	}
}

func (c *httpCheck) probe(ctx context.Context) outcome {
	begin := time.Now()
	var (
		got probeResponse
		err error
	)
	downgraded := c.downgraded
	if c.http2 && !downgraded {
		got, err = c.roundTripTransport(ctx)
		downgraded = downgrade.Demanded(err)
	}
	switch {
	case downgraded && !c.http1:
		err = errHTTP1Required
	case downgraded || !c.http2:
		got, err = c.roundTripHTTP1(ctx)
	}
	if err != nil {
		o := outcome{latency: time.Since(begin)}
		o.fail(err, c.timeout)
		return o
	}
	o := c.evaluate(got, time.Since(begin))
	o.downgraded = downgraded
	return o
}

var errHTTP1Required = errors.New("the backend demands HTTP/1.1; set the pool's protocol to http1 or auto")

// evaluate returns the outcome of a probe that received the response got.
func (c *httpCheck) evaluate(got probeResponse, latency time.Duration) outcome {
	o := outcome{latency: latency, status: got.status, header: got.header}
	among := func(list []state.StatusRange) bool {
		return slices.ContainsFunc(list, func(r state.StatusRange) bool { return r.Lo <= got.status && got.status <= r.Hi })
	}
	switch {
	case among(c.drains) || c.hasDrainHeader(got.header):
		o.ok, o.drain = true, true
	case !among(c.statuses):
		o.reason = fmt.Sprintf("status %d", got.status)
	case c.body != "" && !bytes.Contains(got.body, []byte(c.body)):
		o.reason = sanitizeReason(fmt.Sprintf("status %d, but the body lacks %q", got.status, c.body))
	default:
		o.ok = true
	}
	return o
}

// hasDrainHeader reports whether h has the header with which a backend asks to be drained.
func (c *httpCheck) hasDrainHeader(h http.Header) bool {
	if c.drainHeader == "" {
		return false
	}
	return slices.ContainsFunc(h.Values(c.drainHeader), func(v string) bool { return c.drainAnyValue || strings.EqualFold(strings.TrimSpace(v), c.drainValue) })
}

func (c *httpCheck) request(ctx context.Context) *http.Request {
	r := &http.Request{
		Method: c.method, URL: c.url, Host: c.host, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Close: true,
		Header: c.header,
	}
	return r.WithContext(ctx)
}

// encodeRequest returns the bytes that a plain HTTP/1.1 probe sends, including any PROXY protocol header.
func (c *httpCheck) encodeRequest() []byte {
	b := bytes.NewBufferString(c.proxy)
	_ = c.request(context.Background()).Write(b) // writing to a bytes.Buffer cannot fail
	return b.Bytes()
}

// roundTripHTTP1 sends the probe over HTTP/1.1 on the calling goroutine. With thousands of backends, the goroutines,
// timers and pools of an http.Transport would dominate the cost of a probe.
func (c *httpCheck) roundTripHTTP1(ctx context.Context) (probeResponse, error) {
	conn, err := c.dial(ctx)
	if err != nil {
		return probeResponse{}, err
	}
	defer func() { _ = conn.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if c.tls != nil {
		t := tls.Client(conn, c.tls)
		if err := t.HandshakeContext(ctx); err != nil {
			return probeResponse{}, err
		}
		conn = t
	}
	req := c.request(ctx)
	if err := req.Write(conn); err != nil {
		return probeResponse{}, err
	}
	r := bufio.NewReader(io.LimitReader(conn, maxResponseBytes))
	if start, err := r.Peek(frameHeaderLen); len(start) == 0 {
		return probeResponse{}, err
	} else if isSettingsFrame(start) {
		return probeResponse{}, errHTTP2
	}
	for range maxInterim {
		resp, err := http.ReadResponse(r, req) //nolint:bodyclose // the connection is closed, and the body with it
		if err != nil {
			return probeResponse{}, err
		}
		if resp.StatusCode < 200 && resp.StatusCode != http.StatusSwitchingProtocols {
			continue
		}
		if dl, ok := ctx.Deadline(); c.body == "" && (!ok || time.Until(dl) > bodyWait) {
			_ = conn.SetReadDeadline(time.Now().Add(bodyWait))
		}
		return probeResponse{resp.StatusCode, resp.Header, c.readBody(resp.Body)}, nil
	}
	return probeResponse{}, errInterim
}

// roundTripTransport sends the probe through an http.Transport, for backends that may use HTTP/2. Each probe has its
// own transport.
func (c *httpCheck) roundTripTransport(ctx context.Context) (probeResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	protocols := &http.Protocols{}
	protocols.SetHTTP1(c.http1)
	protocols.SetHTTP2(c.tls != nil)
	protocols.SetUnencryptedHTTP2(c.tls == nil)
	tr := &http.Transport{
		Protocols: protocols, TLSClientConfig: c.tls.Clone(), DisableKeepAlives: true, DisableCompression: true,
		MaxResponseHeaderBytes: maxResponseBytes,
		// Dial with the probe's context. The transport's own dial context outlives the request, and a probe must leave
		// nothing running.
		DialContext: func(context.Context, string, string) (net.Conn, error) { return c.dial(ctx) },
	}
	defer tr.CloseIdleConnections()
	resp, err := tr.RoundTrip(c.request(ctx))
	if err != nil {
		return probeResponse{}, err
	}
	defer func() { _ = resp.Body.Close() }()
	if c.body == "" {
		stop := time.AfterFunc(bodyWait, cancel)
		defer stop.Stop()
	}
	return probeResponse{resp.StatusCode, resp.Header, c.readBody(resp.Body)}, nil
}

// readBody reads the body until it contains the expected text, up to maxBody bytes.
func (c *httpCheck) readBody(body io.Reader) []byte {
	if c.body == "" {
		_, _ = io.CopyN(io.Discard, body, maxBody)
		return nil
	}
	out := make([]byte, 0, 512)
	for len(out) < maxBody && !bytes.Contains(out, []byte(c.body)) {
		out = slices.Grow(out, 512)
		n, err := body.Read(out[len(out):min(cap(out), maxBody)])
		if out = out[:len(out)+n]; err != nil {
			break
		}
	}
	return out
}
