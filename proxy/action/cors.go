package action

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// The CORS response headers of the Fetch standard.
const (
	allowOrigin      = "Access-Control-Allow-Origin"
	allowCredentials = "Access-Control-Allow-Credentials"
	allowMethods     = "Access-Control-Allow-Methods"
	allowHeaders     = "Access-Control-Allow-Headers"
	exposeHeaders    = "Access-Control-Expose-Headers"
	preflightMaxAge  = "Access-Control-Max-Age"
)

// The headers in which a preflight request describes the request that the browser wants to send.
const (
	requestMethod  = "Access-Control-Request-Method"
	requestHeaders = "Access-Control-Request-Headers"
)

// maxRequestedHeaders limits the size of the header list that a preflight response repeats.
const maxRequestedHeaders = 8 << 10

var (
	preflightAllowed = &reply.Refusal{Status: http.StatusNoContent, Code: "cors_preflight", Detail: "the route's CORS policy allows the request", Kind: stats.OK, Own: []byte{}}
	originDenied     = reply.New(http.StatusForbidden, "cors_denied", "the origin is not in the route's cors.origins", stats.Denied)
	methodDenied     = reply.New(http.StatusForbidden, "cors_denied", "the requested method is not in the route's cors.methods", stats.Denied)
	headerDenied     = reply.New(http.StatusForbidden, "cors_denied", "a requested header is not in the route's cors.headers", stats.Denied)
)

// CORS is the action that responds to preflight requests and sets the CORS headers of all responses.
type CORS struct {
	anyOrigin        bool
	origins          []originPattern
	methods, headers []string // allowed methods and request headers; nil allows all
	credentials      bool
	expose, maxAge   string // header values; an empty value is not sent
}

func compileCORS(r *state.RouteSpec, _ Action, _ *Env) Action {
	spec := &r.CORS
	if len(spec.Origins) == 0 {
		return nil
	}
	c := &CORS{anyOrigin: slices.Contains(spec.Origins, "*"), credentials: spec.Credentials, expose: strings.Join(spec.Expose, ", ")}
	for _, origin := range spec.Origins {
		c.origins = append(c.origins, compileOrigin(origin))
	}
	if !slices.Contains(spec.Methods, "*") {
		c.methods = spec.Methods
	}
	if !slices.Contains(spec.Headers, "*") {
		c.headers = spec.Headers
	}
	if spec.MaxAge > 0 {
		c.maxAge = strconv.Itoa(int(time.Duration(spec.MaxAge).Seconds()))
	}
	return c
}

// Do implements [Action]. It accepts every request, because browsers enforce the policy.
func (*CORS) Do(*Request) *reply.Refusal { return nil }

// Preflight returns the response to a preflight request, or nil if q is another kind of request or c is nil. The
// response hook adds the CORS headers.
//
// Only the access list may take precedence over a preflight response. A browser hides the status of a failed preflight
// from the script, so a login, a rate limit or maintenance mode must reject the actual request instead.
func (c *CORS) Preflight(q *Request) *reply.Refusal {
	switch {
	case c == nil || !isPreflight(q):
		return nil
	case c.allowedOrigin(q) == "":
		return originDenied
	case !c.allowsMethod(q.Parts.Values(requestMethod)[0]):
		return methodDenied
	case !c.allowsHeaders(strings.Join(q.Parts.Values(requestHeaders), ",")):
		return headerDenied
	}
	return preflightAllowed
}

// allowedOrigin returns the value of Access-Control-Allow-Origin for q, or "" if the request's origin is not allowed.
func (c *CORS) allowedOrigin(q *Request) string {
	if c.anyOrigin {
		return "*"
	}
	v := q.Parts.Values("Origin")
	if len(v) != 1 || !slices.ContainsFunc(c.origins, func(p originPattern) bool { return p.matches(v[0]) }) {
		return ""
	}
	return v[0]
}

// allowsMethod reports whether a browser may use a method. Browsers always allow GET, HEAD and POST.
func (c *CORS) allowsMethod(method string) bool {
	return len(method) <= maxRequestedHeaders && (c.methods == nil || isAnyOf(method, c.methods...) || isAnyOf(method, http.MethodGet, http.MethodHead, http.MethodPost))
}

// allowsHeaders reports whether a browser may send all headers in a comma-separated list of names.
func (c *CORS) allowsHeaders(list string) bool {
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.TrimSpace(name); name != "" && c.headers != nil && !isAnyOf(name, c.headers...) {
			return false
		}
	}
	return len(list) <= maxRequestedHeaders
}

// Prepare implements [ResponseAction].
func (c *CORS) Prepare(q *Request) ResponseHook {
	origin := strings.Clone(c.allowedOrigin(q))
	if !isPreflight(q) {
		return func(r *Response) {
			if c.replaceHeaders(r.Header, origin); origin != "" {
				addUnlessEmpty(r.Header, exposeHeaders, c.expose)
			}
		}
	}
	method := strings.Clone(q.Parts.Values(requestMethod)[0])
	headers := strings.Clone(strings.Join(q.Parts.Values(requestHeaders), ","))
	return func(r *Response) {
		origin := origin
		if r.Status != preflightAllowed.Status { // the policy or the access list rejected the preflight
			origin = ""
		}
		c.replaceHeaders(r.Header, origin)
		r.Header.Add("Vary", requestMethod+", "+requestHeaders)
		if origin != "" {
			addUnlessEmpty(r.Header, allowMethods, method)
			addUnlessEmpty(r.Header, allowHeaders, headers)
			addUnlessEmpty(r.Header, preflightMaxAge, c.maxAge)
		}
	}
}

// replaceHeaders removes the CORS headers of a response and then allows origin, unless origin is empty. Responses to
// requests without an allowed origin also get Vary, so that a cache does not serve them to an allowed origin.
func (c *CORS) replaceHeaders(h ResponseFields, origin string) {
	for _, name := range [...]string{allowOrigin, allowCredentials, allowMethods, allowHeaders, exposeHeaders, preflightMaxAge} {
		if len(h.Values(name)) > 0 {
			h.Remove(name)
		}
	}
	if vary := h.Values("Vary"); !c.anyOrigin && !hasToken(vary, "origin") && !hasToken(vary, "*") {
		h.Add("Vary", "Origin")
	}
	if addUnlessEmpty(h, allowOrigin, origin); origin != "" && c.credentials {
		h.Add(allowCredentials, "true")
	}
}

func addUnlessEmpty(h Fields, name, value string) {
	if value != "" {
		h.Add(name, value)
	}
}

// originPattern is an entry of cors.origins.
type originPattern struct {
	scheme, port string // port is "*" for any port
	host         string // starts with a dot if the pattern matches subdomains
}

func compileOrigin(s string) originPattern {
	scheme, host, _ := strings.Cut(s, "://")
	host, anyPort := strings.CutSuffix(strings.TrimPrefix(host, "*"), ":*")
	host, port := http1.SplitHost(host)
	if anyPort {
		port = "*"
	}
	return originPattern{scheme: scheme, host: host, port: port}
}

func (p originPattern) matches(origin string) bool {
	scheme, authority, _ := strings.Cut(origin, "://")
	if scheme != p.scheme || !http1.ValidHost(authority) {
		return false
	}
	host, port := http1.SplitHost(authority)
	subdomain := strings.HasPrefix(p.host, ".") && strings.HasSuffix(host, p.host)
	return (host == p.host || subdomain) && (p.port == "*" || port == p.port)
}
