package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/bbb/xml"
	"github.com/lbnode/lbnode/internal/downgrade"
	"github.com/lbnode/lbnode/state"
)

// Every error that a Client returns for a call wraps one of these errors.
var (
	// ErrNotSent means that the server could not be reached, so the call had no effect.
	ErrNotSent = errors.New("not sent")
	// ErrNoAnswer means that the response was missing or unreadable, so the call may have had an effect.
	ErrNoAnswer = errors.New("no valid response")
	// ErrSecret means that the server rejected every secret, so the call had no effect.
	ErrSecret = errors.New("the server rejected all secrets")
)

// Config configures a Client.
type Config struct {
	Timeout   time.Duration // timeout for each call except create
	Creating  time.Duration // timeout for create, which is slow on a busy server
	MaxAnswer int64         // maximum response size, in bytes
	PerServer int           // maximum number of connections per server; further calls wait
	Transport *http.Transport
	// Dial optionally replaces the transport's dialer, so that calls use the proxy's DNS cache.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// ClientCertificate returns the TLS client certificate with the given ID. It may be nil.
	ClientCertificate func(id string) (*tls.Certificate, error)
	Now               func() time.Time
}

// DefaultConfig returns the default configuration.
func DefaultConfig() Config {
	return Config{Timeout: 10 * time.Second, Creating: 25 * time.Second, MaxAnswer: 64 << 20, PerServer: 32, Now: time.Now}
}

// Validate returns an error for the first invalid field.
func (c Config) Validate() error {
	switch {
	case c.Timeout <= 0 || c.Creating <= 0:
		return errors.New("bbb/server: config: Timeout and Creating must be positive")
	case c.MaxAnswer <= 0:
		return errors.New("bbb/server: config: MaxAnswer must be positive")
	case c.PerServer <= 0:
		return errors.New("bbb/server: config: PerServer must be positive")
	case c.Now == nil:
		return errors.New("bbb/server: config: Now is nil")
	}
	return nil
}

// Client calls BigBlueButton servers. It is safe for concurrent use.
type Client struct {
	cfg Config
	tr  *http.Transport // template for the transports in byTLS

	mu    sync.Mutex // guards the fields below
	known map[string]key
	byTLS map[state.BackendTLS]*http.Client
}

// key is a combination of secret and hash algorithm for signing calls.
type key struct {
	secret string
	hash   sign.Algorithm
	failed time.Time // when the server last rejected every key; zero if it accepted this key
}

// maxKnown limits the number of servers whose keys are cached.
const maxKnown = 10_000

// keyRetryDelay is how long the client waits, after a server has rejected all keys, before it tries them all again.
// Until then, each call tries only one key.
const keyRetryDelay = 10 * time.Second

// New returns a Client with the given configuration.
func New(cfg Config) (*Client, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	tr := cfg.Transport
	if tr == nil {
		tr = http.DefaultTransport.(*http.Transport).Clone() //nolint:forcetypeassert // it is documented to be one
		tr.Proxy = nil
	}
	if cfg.Dial != nil {
		tr.DialContext = cfg.Dial
	}
	tr.MaxConnsPerHost, tr.MaxIdleConnsPerHost, tr.MaxIdleConns = cfg.PerServer, cfg.PerServer, 0
	return &Client{cfg: cfg, tr: tr, known: map[string]key{}, byTLS: map[state.BackendTLS]*http.Client{}}, nil
}

// Close closes idle connections.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forget()
}

func (c *Client) forget() {
	for _, h := range c.byTLS {
		h.CloseIdleConnections()
	}
	clear(c.byTLS)
}

// maxClients limits the number of cached HTTP clients. There is one for each distinct TLS configuration, including
// outdated ones.
const maxClients = 1000

// client returns the HTTP client for the given TLS settings.
func (c *Client) client(t state.BackendTLS) *http.Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.byTLS[t]
	if h == nil {
		if len(c.byTLS) >= maxClients {
			c.forget()
		}
		tr := c.tr.Clone()
		if t != (state.BackendTLS{}) {
			tr.TLSClientConfig = t.Config(c.cfg.ClientCertificate)
		}
		h = &http.Client{Transport: downgrade.New(tr), CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
		c.byTLS[t] = h
	}
	return h
}

// Body is the body of a POST call. The call's parameters remain in the query.
type Body struct {
	Type string
	Data []byte
}

// Answer is a server's response.
type Answer struct {
	Doc      []byte // unmodified response body
	Type     string // Content-Type header
	Location string // redirect target; if set, Doc is empty
	xml.Outcome
}

// Call signs and sends a call and returns the response, which may be a BigBlueButton error; see [Answer.OK]. The body
// may be nil. The error wraps ErrNotSent, ErrNoAnswer or ErrSecret.
func (c *Client) Call(ctx context.Context, s Server, call string, p sign.Params, body *Body) (*Answer, error) {
	timeout := c.cfg.Timeout
	if call == "create" {
		timeout = c.cfg.Creating
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, k := range c.keys(s) {
		a, err := c.callWithKey(ctx, s, call, p, body, k)
		if err != nil {
			return nil, err
		}
		if a.Key != xml.KeyChecksum || a.OK {
			c.learn(s, k)
			return a, nil
		}
	}
	c.learn(s, key{failed: c.cfg.Now()})
	return nil, fmt.Errorf("%s: %w", s.ID, ErrSecret)
}

// Root requests the API root, which reports the server's version and needs no checksum. The error wraps ErrNotSent or
// ErrNoAnswer.
func (c *Client) Root(ctx context.Context, s Server) (*Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	return c.send(ctx, s, "the API's root", s.API+"/", nil)
}

// URL returns a signed URL for a call that another client, such as a browser, will make. If the server's key is not
// known yet, URL first probes the server with [Client.Call].
func (c *Client) URL(ctx context.Context, s Server, call string, p sign.Params) (string, error) {
	k, ok := c.accepted(s)
	if !ok {
		if _, err := c.Call(ctx, s, "isMeetingRunning", sign.Params{{Name: "meetingID", Value: "signature-check"}}, nil); err != nil {
			return "", err
		}
		if k, ok = c.accepted(s); !ok {
			return "", fmt.Errorf("%s: %w", s.ID, ErrSecret)
		}
	}
	return s.API + "/" + call + "?" + sign.Query(call, p, k.secret, k.hash), nil
}

// hashes lists the checksum algorithms in the order in which they are tried.
var hashes = [...]sign.Algorithm{sign.SHA512, sign.SHA256, sign.SHA1, sign.SHA384}

// keys returns the keys to try for a server, starting with the last accepted key.
func (c *Client) keys(s Server) []key {
	c.mu.Lock()
	k, ok := c.known[s.ID]
	c.mu.Unlock()
	var out []key
	if ok && k.failed.IsZero() && has(s.Secrets, k.secret) {
		out = append(out, k)
	}
	for _, secret := range s.Secrets {
		for _, h := range hashes {
			if next := (key{secret: secret, hash: h}); len(out) == 0 || out[0] != next {
				out = append(out, next)
			}
		}
	}
	if ok && !k.failed.IsZero() && c.cfg.Now().Sub(k.failed) < keyRetryDelay && len(out) > 1 {
		return out[:1]
	}
	return out
}

func has(list []string, s string) bool {
	for _, x := range list {
		if x == s {
			return true
		}
	}
	return false
}

func (c *Client) accepted(s Server) (key, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k, ok := c.known[s.ID]
	return k, ok && k.failed.IsZero() && has(s.Secrets, k.secret)
}

func (c *Client) learn(s Server, k key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.known) >= maxKnown {
		clear(c.known)
	}
	c.known[s.ID] = k
}

// maxQuery is the maximum query length in bytes. Servers limit request headers to 8 KiB.
const maxQuery = 4 << 10

// callWithKey sends a call signed with one key. If the parameters of a create call exceed maxQuery, most of them are
// sent as a form.
func (c *Client) callWithKey(ctx context.Context, s Server, call string, p sign.Params, body *Body, k key) (*Answer, error) {
	if call == "create" && body == nil && len(p.Encode()) > maxQuery {
		var head, rest sign.Params
		for _, q := range p {
			if q.Name == "meetingID" || q.Name == "name" {
				head = append(head, q) // keep these parameters in the URL: some servers reject a checksum over an empty query
			} else {
				rest = append(rest, q)
			}
		}
		p, body = head, &Body{Type: "application/x-www-form-urlencoded", Data: []byte(rest.Encode())}
	}
	return c.send(ctx, s, call, s.API+"/"+call+"?"+sign.Query(call, p, k.secret, k.hash), body)
}

// send requests a URL from a server. The call name is used only in errors.
func (c *Client) send(ctx context.Context, s Server, call, target string, body *Body) (*Answer, error) {
	method, data, kind := http.MethodGet, io.Reader(nil), ""
	if body != nil {
		method, data, kind = http.MethodPost, bytes.NewReader(body.Data), body.Type
	}
	var sent atomic.Bool
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { sent.Store(true) },
	})
	req, err := http.NewRequestWithContext(traced, method, target, data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: invalid URL", s.ID, ErrNotSent)
	}
	req.Header.Set("User-Agent", "lbnode-bbb")
	if kind != "" {
		req.Header.Set("Content-Type", kind)
	}
	resp, err := c.client(s.TLS).Do(req)
	if err != nil {
		what := ErrNotSent
		if sent.Load() {
			what = ErrNoAnswer
		}
		return nil, fmt.Errorf("%s: %s: %w: %w", s.ID, call, what, stripURL(err))
	}
	defer resp.Body.Close()
	return c.read(s, call, resp)
}

// read reads and parses a response.
func (c *Client) read(s Server, call string, resp *http.Response) (*Answer, error) {
	a := &Answer{Type: resp.Header.Get("Content-Type")}
	if loc := resp.Header.Get("Location"); loc != "" && resp.StatusCode >= 300 && resp.StatusCode < 400 {
		a.Location = loc
		a.OK = true
		return a, nil
	}
	doc, err := io.ReadAll(io.LimitReader(resp.Body, c.cfg.MaxAnswer+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %s: %w: %w", s.ID, call, ErrNoAnswer, stripURL(err))
	case int64(len(doc)) > c.cfg.MaxAnswer:
		return nil, fmt.Errorf("%s: %s: %w: more than %d bytes", s.ID, call, ErrNoAnswer, c.cfg.MaxAnswer)
	}
	a.Doc = doc
	if isJSON(call) && resp.StatusCode == http.StatusOK && bytes.HasPrefix(bytes.TrimSpace(doc), []byte("{")) {
		a.OK = true
		return a, nil
	}
	if a.Outcome, err = xml.OutcomeOf(doc); err != nil {
		return nil, fmt.Errorf("%s: %s: %w: status %d: %w", s.ID, call, ErrNoAnswer, resp.StatusCode, err)
	}
	return a, nil
}

// isJSON reports whether a call responds with JSON instead of XML.
func isJSON(call string) bool {
	return call == "getRecordingTextTracks" || call == "putRecordingTextTrack"
}

// stripURL removes the URL, which contains a checksum, from a net/http error.
func stripURL(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Err
	}
	return err
}
