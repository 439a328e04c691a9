package route

import (
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/btree"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// Errors returned by Table.Match.
var (
	// ErrNoRoute means that no route matches the request.
	ErrNoRoute = errors.New("no route matches")
	// ErrBadPath means that the path is invalid, regardless of the routes.
	ErrBadPath = errors.New("the path contains a NUL byte or an invalid escape, or leads above the root")
	// ErrLoop means that the request is caught in a forwarding loop.
	ErrLoop = errors.New("the request has passed through this cluster too many times")
	// ErrAmbiguous means that different interpretations of the path match different routes.
	ErrAmbiguous = errors.New("the path is ambiguous: backends could interpret it in ways that match different routes")
)

// Request holds the parts of a request that routes match on, exactly as received.
type Request struct {
	Method string
	Host   string // with or without port
	Path   string // still escaped and without the query; starts with "/" or is "*"
	Query  string // raw, without "?"
	Header Header // may be nil
	Client netip.Addr
	// Relayed reports whether the request has a Via or CDN-Loop header.
	Relayed bool
	// HTTPS reports whether the client used TLS, to this node or to a trusted proxy.
	HTTPS bool
	// Stray is set if the request may not be routed on the socket where it arrived. Match ignores it.
	Stray Stray
	// Listener is the id of the listener that the request belongs to, or "".
	Listener string
}

// HostName returns the host as routes match it: in lower case, and without the port.
func (r *Request) HostName() string { return normalHost(r.Host) }

func (r *Request) scheme() string {
	if r.HTTPS {
		return "https"
	}
	return "http"
}

// Header looks up the values of a header by its canonical name. It is implemented by http.Header.
type Header interface{ Values(name string) []string }

// Match is the result of routing a request.
type Match struct {
	Target   *Target
	Group    *Group
	Frontend string       // id of the frontend for the request's host; empty if none
	Site     *action.Site // actions of the frontend and the cluster, or nil
	tags     int          // index of the frontend's tag set in Table.tags
	table    *Table
	entry    *entry  // nil for a request without a route
	first    *Target // the target before any fallback
	noLogin  bool    // the host is known to have no login at a provider
}

// Target holds a route's settings for one pool, in the form that the proxy uses. It is immutable.
type Target struct {
	// Every request reads the following fields, so they are adjacent in memory. See Table.Prefetch.
	Algorithm state.Algorithm
	Retries   int
	Retry     Retry
	OmitVia   bool                         // send CDN-Loop instead of Via
	Guarded   bool                         // the requests pass the pool's limit for overloads
	Checked   bool                         // the requests pass the pool's cookie check
	Runtime   *upstream.Pool               // the pool's queue and retry budget
	stats     atomic.Pointer[stats.Handle] // the route's counters, cached from slot.Handle on first use
	Actions   *action.Plan                 // nil if the route has no actions
	Mirror    *Mirror                      // nil if the route has no mirror
	Sticky    *Sticky                      // nil if the pool has no sticky cookie
	split     *split                       // nil if the route has a single pool
	balancer  int                          // index in Table.balancers
	FirstByte time.Duration                // see state.Timeouts; 0 means no timeout
	Total     time.Duration
	Idle      time.Duration
	client    *ClientTimeouts // nil if the node's defaults apply

	Upgraded time.Duration // idle timeout of upgraded connections
	Connect  time.Duration
	fallback *Target // target for the fallback pool, or nil
	Kind     string  // the pool's type or health check type; selects a handler registered with Proxy.Handle
	RouteID  string
	Pool     string
	Hash     state.HashKey
	slot     *stats.Slot // the route's counters, or the node's totals if this is a forward-auth target
}

// ClientTimeouts limits how long a client may stall. A zero field means the node's default.
type ClientTimeouts struct {
	Body  time.Duration // maximum wait for the next part of the request body
	Write time.Duration // maximum wait for the client to read more of the response
}

// ClientTimeouts returns the route's client timeouts.
func (t *Target) ClientTimeouts() ClientTimeouts {
	if t.client == nil {
		return ClientTimeouts{}
	}
	return *t.client
}

// Table is the compiled form of all routes in a view. It is immutable. Successive tables share the rules, targets,
// index nodes and pools that did not change.
type Table struct {
	via        Via
	exact      map[string]*hostRoutes
	suffix     map[string]*hostRoutes // keyed by ".suffix"
	any        *hostRoutes
	frontends  map[string]frontend       // keyed by host
	wildcards  map[string]frontend       // keyed by ".suffix"
	noFrontend frontend                  // used for hosts that match no frontend
	entries    btree.Map[uint64, *entry] // all entries, keyed by rank
	balancers  []*balancer
	services   map[string]*Target       // forward-auth targets, keyed by pool id
	streams    map[string]*Stream       // keyed by id
	ports      map[netip.AddrPort]*Port // TCP streams by local address; the zero IP address stands for all addresses
	// streamsByName holds the TCP streams of all ports that match on the ClientHello; see indexNames.
	streamsByName map[string][]*Stream
	tags          []string            // the distinct sets of tags that frontends require, each joined by NUL
	identity      map[string][]string // see Match.IdentityHeaders; keyed by pool id
	logins        *logins             // nil without providers

	newest *atomic.Pointer[compiled] // the last result of the same Compiler
}

type frontend struct {
	id   string
	tags int // index of the tag set
	site *action.Site
}

// entry is a rule together with its rank and target.
//
// In a large table, every cache line that a request touches is a cache miss. The entry's tree node and the hot fields
// of its target are therefore adjacent and fit in two cache lines.
type entry struct {
	leaf   node
	bare   bool // the rule has no conditions other than host and path prefix
	target Target
	rank   uint64 // lower ranks win; ranks have gaps so that rules can be inserted
	rule   *rule
}

// hostRoutes holds the routes of one host pattern. Its lists are sorted by rank.
type hostRoutes struct {
	gen    uint64 // generation of the table that created this value; see Compiler.gen
	size   int
	first  uint64 // lower bound on the ranks of this host pattern's routes
	exact  map[string][]*entry
	prefix node
	regex  node // indexed by each expression's literal prefix
}

// Stats returns the route's counters.
func (t *Target) Stats() *stats.Handle {
	if h := t.stats.Load(); h != nil {
		return h
	}
	return t.firstStats()
}

//go:noinline
func (t *Target) firstStats() *stats.Handle {
	h := t.slot.Handle()
	t.stats.Store(h)
	return h
}

// Count records an event in the counters of both the route and the node.
func (t *Target) Count(k stats.Kind) {
	if t.RouteID != "" {
		t.Stats().Count(k)
	}
	t.slot.Total().Count(k)
}

// Len returns the number of routes. A route counts once for each of its hosts.
func (t *Table) Len() int { return t.entries.Len() }

// Match routes a request, or returns ErrNoRoute, ErrBadPath, ErrAmbiguous or ErrLoop. It allocates only for unusual
// paths and for hosts with uppercase letters.
func (t *Table) Match(r *Request) (Match, error) {
	host := ""
	if t.byHost() {
		host = normalHost(r.Host)
	}
	hasLogin := t.logins != nil && t.logins.covers(host)
	if hasLogin && action.IsLoginPath(r.Path) {
		return t.matchLoginEndpoints(host), nil
	}
	var e *entry
	var guards []action.Guards
	switch {
	case r.Path == "*": // OPTIONS * addresses the whole server, so it uses the route for "/"
		e = t.find(r, host, "/")
	case plain(r.Path):
		e = t.find(r, host, r.Path)
	default:
		var err error
		if e, guards, err = t.findUnusual(r, host); err != nil {
			return Match{}, err
		}
	}
	if e == nil {
		return Match{}, ErrNoRoute
	}
	if e.target.Actions != nil && e.target.Actions.Files != nil {
		guards = append(guards, t.fileGuards(r, host, e)...)
	}
	f := t.frontend(host)
	if guards != nil {
		f.site = f.site.WithGuards(guards)
	}
	to := e.target.chooseShare(r)
	if r.Relayed && t.via.loops(r.Header) {
		return Match{}, ErrLoop
	}
	return Match{Target: to, Group: t.group(to, f.tags), Frontend: f.id, Site: f.site, tags: f.tags, table: t, entry: e, first: to, noLogin: !hasLogin}, nil
}

// group returns the backends of the target's pool that have the required tags. tags is an index into t.tags.
func (t *Table) group(to *Target, tags int) *Group { return t.balancers[to.balancer].group(tags) }

// byHost reports whether any route or frontend depends on the host.
func (t *Table) byHost() bool {
	return len(t.exact)+len(t.suffix)+len(t.frontends)+len(t.wildcards) > 0
}

func (t *Table) find(r *Request, host, path string) *entry {
	var best *entry
	if len(t.exact) > 0 {
		if h := t.exact[host]; h != nil {
			best = h.find(r, path, best)
		}
	}
	if len(t.suffix) > 0 {
		for i := strings.IndexByte(host, '.'); i >= 0; {
			if h := t.suffix[host[i:]]; h != nil {
				best = h.find(r, path, best)
			}
			k := strings.IndexByte(host[i+1:], '.')
			if k < 0 {
				break
			}
			i += 1 + k
		}
	}
	if t.any != nil {
		best = t.any.find(r, path, best)
	}
	return best
}

// find returns the matching entry with the lowest rank, or best if best has a lower rank.
func (h *hostRoutes) find(r *Request, path string, best *entry) *entry {
	if best != nil && best.rank < h.first {
		return best
	}
	if len(h.exact) > 0 {
		best = first(h.exact[path], r, path, best)
	}
	if h.regex.first != nil || len(h.regex.children) > 0 {
		best = h.regex.find(r, path, best, false)
	}
	return h.prefix.find(r, path, best, true)
}

// find is like hostRoutes.find, for one tree. If segments is true, a prefix matches only at a segment boundary.
func (n *node) find(r *Request, path string, best *entry, segments bool) *entry {
	for at := 0; ; {
		if n.first != nil && (!segments || at == len(path) || path[at] == '/' || at > 0 && path[at-1] == '/') {
			switch {
			case best != nil && best.rank < n.first.rank:
			case n.first.accepts(r, path):
				best = n.first
			default:
				best = first(n.more, r, path, best)
			}
		}
		if at == len(path) {
			return best
		}
		k := n.child(path[at])
		if k < 0 {
			return best
		}
		n = n.children[k]
		fetch(n)
		if at++; !strings.HasPrefix(path[at:], n.label[1:]) {
			return best
		}
		at += len(n.label) - 1
	}
}

func (e *entry) accepts(r *Request, path string) bool { return e.bare || e.rule.accepts(r, path) }

func first(list []*entry, r *Request, path string, best *entry) *entry {
	for _, e := range list {
		if best != nil && best.rank < e.rank {
			return best
		}
		if e.accepts(r, path) {
			return e
		}
	}
	return best
}

func (t *Table) frontend(host string) frontend {
	if f, ok := t.frontends[host]; ok {
		return f
	}
	if len(t.wildcards) == 0 {
		return t.noFrontend
	}
	for i := strings.IndexByte(host, '.'); i >= 0; {
		if f, ok := t.wildcards[host[i:]]; ok {
			return f // this is the most specific wildcard, because longer suffixes are tried first
		}
		k := strings.IndexByte(host[i+1:], '.')
		if k < 0 {
			break
		}
		i += 1 + k
	}
	return t.noFrontend
}

// ClientAuthFor returns the client certificate policy for a TLS server name, or nil if no certificate is requested.
func (m *Match) ClientAuthFor(serverName string) *action.ClientAuth {
	if s := m.table.Site(serverName); s != nil {
		return s.Clients
	}
	return nil
}

// Site returns the actions of the frontend that serves host. It is used for requests that match no route.
func (t *Table) Site(host string) *action.Site { return t.frontend(normalHost(host)).site }
