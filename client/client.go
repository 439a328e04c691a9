package client

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/textfile"
)

// Client calls the admin API of one cluster. It is safe for concurrent use.
type Client struct {
	cfg     Config
	http    http.Client
	current atomic.Int32 // index in cfg.URLs of the node that served the last call; it is tried first
}

// New returns a client. It does not connect to any node yet.
func New(cfg Config) (*Client, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	transport := http.RoundTripper(cfg.Transport)
	if cfg.Local && cfg.Token == "" && cfg.TokenFile == "" {
		transport = &localTransport{network: cfg.Transport}
	}
	return &Client{cfg: cfg, http: http.Client{
		Transport: transport,
		// Never follow redirects: a redirected POST becomes a GET, and a redirect to another host drops the token.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// token returns the bearer token for the next request, if any.
func (c *Client) token() string {
	if c.cfg.TokenFile == "" {
		return c.cfg.Token
	}
	if info, err := os.Stat(c.cfg.TokenFile); err == nil && info.Mode().IsRegular() { // a pipe can be read only once
		if token, err := textfile.Secret(c.cfg.TokenFile); err == nil {
			return token
		}
	}
	return c.cfg.Token
}

// Close closes idle connections. It does not interrupt calls in progress.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Node returns the URL of the node that the next call tries first.
func (c *Client) Node() string { return c.cfg.URLs[c.current.Load()] }

// Request describes one API call.
type Request struct {
	Method string
	Path   string // the escaped path relative to the API's root, as returned by [Path]
	Query  url.Values
	Body   []byte // the request body, or nil
	// ContentType is the type of Body or, for a read, the expected type of the response. The default is JSON.
	ContentType string
	// IfMatch is the modify_index that the object must have. 0 disables the check.
	IfMatch uint64
	// Key is the Idempotency-Key of a write. It is generated if empty. Calls with the same key and body take effect
	// once.
	Key string
	// Note is an optional reason for a write, which is recorded in the history.
	Note string
	// File is the optional name of the document that POST /apply sends. See [api.HeaderFile].
	File string
}

func (r Request) isWrite() bool { return r.Method != http.MethodGet && r.Method != http.MethodHead }

// check validates the request locally, before it is sent.
func (r Request) check() *Error {
	bad, limit := "", api.MaxBody
	switch {
	case r.ContentType != "":
		limit = api.MaxBackup
	case r.Path == "/apply":
		limit = api.MaxApply
	case strings.HasPrefix(r.Path, "/networks"):
		limit = api.MaxNetworkBody
	}
	switch {
	case !strings.HasPrefix(r.Path, "/"):
		bad = "the path must start with /"
	case len(r.Body) > limit && r.Path == "/apply":
		bad = fmt.Sprintf("the document is larger than %d MiB; split it and apply the parts one at a time, without prune", limit>>20)
	case len(r.Body) > limit:
		bad = fmt.Sprintf("the body is larger than %d MiB", limit>>20)
	case len(r.Note) > api.MaxChangeNote || strings.ContainsFunc(r.Note, unicode.IsControl):
		bad = fmt.Sprintf("a note must be one line of at most %d bytes", api.MaxChangeNote)
	case len(r.Key) > api.MaxIdempotencyKey || strings.ContainsFunc(r.Key, func(c rune) bool { return c <= ' ' || c >= 0x7f }):
		bad = "an Idempotency-Key must be at most 128 visible ASCII characters"
	}
	for segment := range strings.SplitSeq(strings.TrimPrefix(r.Path, "/"), "/") {
		if segment == "" || segment == "." || segment == ".." {
			bad = "an id must not be empty, \".\" or \"..\""
		}
	}
	if bad == "" {
		return nil
	}
	return &Error{Method: r.Method, Path: r.Path, kind: ErrInvalid, Problem: api.Problem{Detail: bad, Code: api.CodeInvalid, Outcome: api.OutcomeNotApplied}}
}

// Response is a successful (2xx) API response.
type Response struct {
	Status int
	Header http.Header
	Body   []byte // the raw body, which may be empty
	Node   string // the URL of the responding node
	Key    string // the Idempotency-Key that was sent with a write
}

// Index returns the log index that a read reflects, or at which a write became visible. It returns 0 if the response
// has no index.
func (r *Response) Index() uint64 {
	n, err := strconv.ParseUint(r.Header.Get(api.HeaderIndex), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// Stale reports whether the node answered from state that it loaded from disk and that no leader has confirmed yet.
func (r *Response) Stale() bool { return r.Header.Get(api.HeaderStale) == "true" }

// Path joins path segments and escapes each one, so that a backend's address can be used instead of its ID.
func Path(segments ...string) string {
	var b strings.Builder
	for _, s := range segments {
		b.WriteByte('/')
		b.WriteString(url.PathEscape(s))
	}
	return b.String()
}
