//go:build linux

package main

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptrace"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"github.com/lbnode/lbnode/test/explore/plan"
)

// clientTimeout is how long clients wait for a response.
const clientTimeout = 10 * time.Second

// An entry is the address through which a client reaches the cluster.
type entry struct {
	address string
	node    *node // nil for a virtual IP
}

// entry returns the nth of the virtual IPs and the nodes.
func (l *lab) entry(n int) entry {
	n %= l.plan.VIPs + len(l.nodes)
	if n < l.plan.VIPs {
		return entry{address: vipAddress(n)}
	}
	return l.nodes[n-l.plan.VIPs].entry()
}

func (n *node) entry() entry { return entry{n.address, n} }

// A profile describes a kind of client.
type profile struct {
	name        string
	network     string
	credentials plan.Client
	user        string // logs in at the provider when a site asks for that
	copied      bool   // its sessions were copied before they were ended
	protocol    protocol
	browser     bool // asks for HTML, and accepts gzip
	cookies     bool
}

type protocol int

const (
	http1     protocol = iota
	http1Once          // a new connection for each request
	http2
	quicHTTP
)

// member returns the profile of a client that all guards admit.
func member(name string, p protocol) profile {
	all := plan.Client{Password: plan.Alice, Key: true, JWT: true, Ticket: true, Certificate: true}
	return profile{name: name, network: plan.Office, credentials: all, user: plan.Alice, protocol: p}
}

// A client is a program at one address.
type client struct {
	profile
	lane      *lane
	entry     entry
	transport interface {
		http.RoundTripper
		CloseIdleConnections()
	}
	jar http.CookieJar

	mu     sync.Mutex
	conns  map[string]*connTimes // by local address; for HTTP/3, by host
	logins map[string]login      // by origin
	files  map[string]*cachedFile
	stuck  map[string]stuck // by host and pool
	// lastCookie is when a response last set a cookie, and crossed when such responses last overlapped.
	lastCookie, crossed time.Time
}

// A login is a session of the company login.
type login struct {
	cookie      *http.Cookie
	sessionsEnd int
	restores    int64
	tried       *atomic.Bool // since the session was ended
}

func (l *lane) newClient(p profile, e entry) *client {
	// Each lane has 16 blocks of 256 addresses in each network. Addresses that end in 0 or 255 work like all others.
	n := int(l.addresses.Add(1))
	address := netip.MustParsePrefix(p.network).Addr().As4()
	address[2] = byte(l.name.Number()*16 + n/256)
	address[3] = byte(n)
	p.credentials.Address = netip.AddrFrom4(address)
	c := &client{profile: p, lane: l, entry: e, conns: map[string]*connTimes{}, logins: map[string]login{}, files: map[string]*cachedFile{}, stuck: map[string]stuck{}}
	if p.cookies {
		c.jar, _ = cookiejar.New(nil) // it never fails
	}
	if p.protocol == quicHTTP {
		c.transport = &http3.Transport{TLSClientConfig: c.tlsConfig(), Dial: c.dialQUIC, DisableCompression: true}
		return c
	}
	t := &http.Transport{
		DialContext:     func(ctx context.Context, _, address string) (net.Conn, error) { return c.dial(ctx, "tcp", address) },
		TLSClientConfig: c.tlsConfig(), Protocols: new(http.Protocols), DisableCompression: true,
		DisableKeepAlives: p.protocol == http1Once, MaxIdleConnsPerHost: 4, IdleConnTimeout: time.Minute,
		// Browsers notice a dead connection too.
		HTTP2: &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: clientTimeout},
	}
	t.Protocols.SetHTTP1(true)
	t.Protocols.SetHTTP2(p.protocol == http2)
	c.transport = t
	return c
}

func (c *client) tlsConfig() *tls.Config {
	config := &tls.Config{RootCAs: c.lane.lab.secrets.roots, CurvePreferences: []tls.CurveID{tls.X25519}}
	if c.credentials.Certificate {
		config.Certificates = []tls.Certificate{c.lane.lab.secrets.certificate}
	}
	return config
}

// dial connects to the client's entry, at the port of an address.
func (c *client) dial(ctx context.Context, network, address string) (net.Conn, error) {
	opened := time.Now()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: c.credentials.Address.AsSlice()}}
	if network == "udp" {
		dialer.LocalAddr = &net.UDPAddr{IP: c.credentials.Address.AsSlice(), Port: c.lane.lab.newUDPPort()}
	}
	conn, err := dialer.DialContext(ctx, network, c.entry.address+address[strings.LastIndexByte(address, ':'):])
	if err == nil {
		c.opened(conn.LocalAddr().String(), opened)
		context.AfterFunc(c.lane.lab.clients, func() { conn.Close() })
	}
	return conn, err
}

// newUDPPort returns a source port below the kernel's range. The kernel may choose a port that was closed just before,
// and a node would then continue the earlier session, even with a deleted backend (docs/reference/streams.md, "UDP sessions").
func (l *lab) newUDPPort() int {
	const first, count = 10000, 20000
	return first + int(l.udpPorts.Add(1)%count)
}

func (c *client) dialQUIC(ctx context.Context, address string, tlsConfig *tls.Config, config *quic.Config) (*quic.Conn, error) {
	c.opened(tlsConfig.ServerName, time.Now())
	socket, err := net.ListenUDP("udp4", &net.UDPAddr{IP: c.credentials.Address.AsSlice()})
	if err != nil {
		return nil, err
	}
	config = config.Clone()
	config.MaxIdleTimeout = 2 * clientTimeout
	config.KeepAlivePeriod = clientTimeout / 2
	conn, err := quic.Dial(ctx, socket, &net.UDPAddr{IP: net.ParseIP(c.entry.address), Port: 443}, tlsConfig, config)
	if err != nil {
		socket.Close()
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	context.AfterFunc(conn.Context(), func() { socket.Close() })
	context.AfterFunc(c.lane.lab.clients, func() { _ = conn.CloseWithError(0, "") }) // it may be closed already
	return conn, nil
}

func (c *client) opened(key string, at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns[key] = &connTimes{opened: at}
}

// using records that a visit uses a connection. If a request is repeated, the visit keeps its first connection's times.
func (c *client) using(key string, v *visit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v.sent = time.Now()
	times := c.conns[key]
	if times == nil {
		return
	}
	if times.opened.Before(v.conn.opened) {
		v.conn = *times
	}
	times.used = v.start
}

// newVisit returns a GET request for a URL of the lane's site, over the scheme that the site has now.
func (c *client) newVisit(site plan.Site, host, path string) *visit {
	secure := site.HTTPS || site.Moved[host] != "" || host == site.SecondHost() || c.protocol == quicHTTP
	r := plan.Request{Client: c.credentials, TLS: secure, Method: http.MethodGet, Host: host, Path: path, WantsHTML: c.browser}
	return &visit{client: c, size: 2000, Request: r}
}

// begin starts the clock of a visit, and lets the backends find it until the returned function is called.
func (v *visit) begin() (forget func()) {
	l := v.client.lane.lab
	v.id = l.newID("v")
	v.start = time.Now()
	v.conn = connTimes{opened: v.start}
	l.visits.Store(v.id, v)
	return func() { l.visits.Delete(v.id) }
}

// do makes a visit that does not stay open, and judges it.
func (c *client) do(ctx context.Context, v *visit) {
	c.logInIfAsked(ctx, v)
	c.exchange(ctx, v)
	if ctx.Err() == nil {
		c.lane.judge(v)
	}
}

// exchange sends a request and reads the whole response.
func (c *client) exchange(ctx context.Context, v *visit) {
	defer v.begin()()
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(v.patience, clientTimeout+max(v.wait, time.Duration(v.size/50_000)*beat)))
	defer cancel()
	if resp := c.send(ctx, v); resp != nil { //nolint:bodyclose // readBody closes it
		if v.rest > 0 && v.status == http.StatusOK {
			pause(ctx, v.rest)
		}
		v.readBody(resp)
	}
	v.end = time.Now()
	if c.browser && v.status == http.StatusOK && v.header.Get("ETag") != "" && v.err == nil && v.Method == http.MethodGet {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.files[v.url()] = &cachedFile{v.header.Get("ETag"), v.body}
	}
}

// send returns the response to a visit, or nil after an error.
func (c *client) send(ctx context.Context, v *visit) *http.Response {
	var resp *http.Response
	for range 6 { // HTTP/1.1 clients have several connections
		resp, v.err = c.roundTrip(ctx, v)
		if v.err != nil {
			return nil
		}
		if resp.StatusCode != http.StatusMisdirectedRequest && !strings.HasPrefix(resp.Header.Get("Grpc-Message"), "certificate_not_asked") {
			break
		}
		// The client repeats the request, on a new connection (docs/reference/certificates.md, "Client certificates").
		v.readBody(resp)
		pause(ctx, 100*time.Millisecond) // a GOAWAY may be on its way
	}
	v.status = resp.StatusCode
	v.header = resp.Header
	return resp
}

func (c *client) roundTrip(ctx context.Context, v *visit) (*http.Response, error) {
	if c.protocol == quicHTTP {
		c.using(v.Host, v)
	} else {
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { c.using(info.Conn.LocalAddr().String(), v) }})
	}
	req := c.newRequest(ctx, v)
	resp, err := c.transport.RoundTrip(req)
	if err == nil && c.jar != nil && len(resp.Cookies()) > 0 {
		c.gotCookie(v)
		c.jar.SetCookies(req.URL, resp.Cookies())
	}
	return resp, err
}

// forgedUser is what every client claims to be.
const forgedUser = "forged"

func (c *client) newRequest(ctx context.Context, v *visit) *http.Request {
	target := v.url()
	if v.wait > time.Second {
		target += "?poll=1"
	}
	req, err := http.NewRequestWithContext(ctx, v.Method, target, bytes.NewReader(v.requestBody()))
	c.lane.lab.must(err)
	h := req.Header
	h.Set(visitHeader, v.id)
	h.Set("X-Visitor", v.Address.String())
	h.Set("X-Private", "1")
	h.Set("X-Lbnode-User", forgedUser)
	h.Set("X-Lbnode-Username", forgedUser)
	h.Set("Origin", "https://app.test")
	if c.browser {
		h.Set("User-Agent", "Mozilla/5.0") // which subjects it to the cookie check
		h.Set("Accept", "text/html")
		h.Set("Accept-Encoding", "gzip")
	}
	if v.from > 0 {
		h.Set("Range", fmt.Sprintf("bytes=%d-", v.from))
	}
	if v.moveTo != "" {
		h.Set("Destination", v.origin()+v.moveTo)
	}
	if v.cached != nil {
		h.Set("If-None-Match", v.cached.etag)
	}
	switch v.kind {
	case call:
		h.Set("Content-Type", "application/grpc")
		h.Set("Te", "trailers")
	case webSocket:
		h.Set("Connection", "Upgrade")
		h.Set("Upgrade", "websocket")
		h.Set("Sec-WebSocket-Version", "13")
		h.Set("Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==")
	}
	c.addCredentials(req, v)
	return req
}

func (c *client) addCredentials(req *http.Request, v *visit) {
	if v.Password != "" {
		req.SetBasicAuth(v.Password, password)
	}
	if v.Key {
		req.Header.Set("X-Api-Key", apiKey)
	}
	if v.JWT {
		req.AddCookie(&http.Cookie{Name: "token", Value: c.lane.lab.secrets.jwt})
	}
	if v.Ticket {
		req.Header.Set(ticketHeader, "1")
	}
	if in, ok := c.login(v); ok {
		req.AddCookie(in.cookie)
		v.Session = c.user
		v.SessionsEnd = in.sessionsEnd
	}
	if c.jar != nil {
		for _, cookie := range c.jar.Cookies(req.URL) {
			req.AddCookie(cookie)
		}
	}
}

func (v *visit) readBody(resp *http.Response) {
	defer resp.Body.Close()
	v.body, v.err = io.ReadAll(resp.Body)
	v.grpcStatus = cmp.Or(resp.Trailer.Get("Grpc-Status"), resp.Header.Get("Grpc-Status"))
	v.gzipped = resp.Header.Get("Content-Encoding") == "gzip" && len(v.body) > 0
	if v.gzipped && v.err == nil {
		var r *gzip.Reader
		if r, v.err = gzip.NewReader(bytes.NewReader(v.body)); v.err == nil {
			v.body, v.err = io.ReadAll(r)
		}
	}
}

func (c *client) close() {
	c.transport.CloseIdleConnections()
	if t, ok := c.transport.(*http3.Transport); ok {
		t.Close()
	}
}
