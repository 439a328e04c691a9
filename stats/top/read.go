package top

import (
	"cmp"
	"hash/maphash"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"
	"unsafe"

	"github.com/lbnode/lbnode/internal/clientid"
	"github.com/lbnode/lbnode/internal/hostname"
)

// Query selects requests. A request must match every field that is not empty. Nodes exchange it as JSON.
type Query struct {
	Host     string   `json:"host,omitempty"`     // a host name or *.suffix
	Frontend string   `json:"frontend,omitempty"` // the ID of the frontend that serves the host
	Path     string   `json:"path,omitempty"`     // a prefix
	Pools    []string `json:"pools,omitempty"`
	Routes   []string `json:"routes,omitzero"` // unlike nil, an empty list selects nothing
}

// Env provides what a report needs to know about the proxy.
type Env struct {
	Frontend func(host string) string // returns the ID of the host's frontend, or ""
	Redact   func(path string) string // removes credentials from a path, which it must not retain
}

// record is a sample that matches a query. It has hashes instead of names, so that a report needs little memory.
type record struct {
	keys    [lists]uint64
	visitor uint64 // identifies the client together with its user agent
	number  uint64
	weight  uint32
	outcome outcome
}

// reader builds one report.
type reader struct {
	log    *Log
	query  Query
	env    Env
	pools  []uint64        // the hashes of query.Pools
	routes []uint64        // the hashes of query.Routes
	hosts  map[uint64]bool // whether the query selects the host with this hash
}

// Read returns the report for the requests that match q.
func (l *Log) Read(q Query, env Env, now time.Time) Report {
	l.reading.Lock()
	defer l.reading.Unlock()
	r := reader{log: l, query: q, env: env, hosts: map[uint64]bool{}}
	for _, pool := range q.Pools {
		r.pools = append(r.pools, l.hash(pool))
	}
	for _, route := range q.Routes {
		r.routes = append(r.routes, l.hash(route))
	}
	uptime := l.uptime(now)
	window := l.window(uptime)
	records := r.collect(uptime - window)
	out := Report{Window: max(window, time.Second)} // the rate of a shorter time would mean little
	slices.SortFunc(records, func(a, b record) int { return cmp.Compare(a.visitor, b.visitor) })
	out.Total = sum(records)
	for list := range lists {
		out.Lists[list] = r.busiest(list, records)
	}
	return out
}

// window returns the time for which the ring has all samples. It is less than [Window] after a sudden rise in traffic.
func (l *Log) window(uptime time.Duration) time.Duration {
	window := min(uptime, Window)
	added := l.added.Load()
	if added < ringSize {
		return window
	}
	var oldest sample
	for next := added + 1; next < added+ringSize; next++ {
		if number, _ := l.ring[next%ringSize].load(&oldest); number == next-ringSize {
			return min(window, uptime-oldest.at)
		}
	}
	return 0
}

// collect returns the matching samples that were taken at or after since.
func (r *reader) collect(since time.Duration) []record {
	records := make([]record, 0, min(r.log.added.Load(), ringSize))
	seed := r.log.sampler.seed
	var s sample
	for i := range r.log.ring {
		number, outcome := r.log.ring[i].load(&s)
		if number == 0 || s.at < since || !r.selectsPool(&s) || !r.selectsRoute(&s) {
			continue
		}
		host := maphash.Bytes(seed, s.host())
		if !r.selectsHost(host, &s) {
			continue
		}
		path := r.env.Redact(unsafe.String(unsafe.SliceData(s.path()), len(s.path()))) // only hashed, so it needs no copy
		if !strings.HasPrefix(path, r.query.Path) {
			continue
		}
		out := record{number: number, weight: s.weight, outcome: outcome}
		out.keys[Hosts] = host
		out.keys[Clients] = maphash.Comparable(seed, s.clientPrefix().Addr().As16())
		out.keys[Networks] = maphash.Comparable(seed, s.network().Addr().As16())
		out.keys[UserAgents] = maphash.Bytes(seed, s.agent())
		out.keys[Paths] = r.log.hash(path)
		if r.spansSites() {
			out.keys[Paths] += host
		}
		out.visitor = out.keys[Clients] + out.keys[UserAgents]
		records = append(records, out)
	}
	return records
}

// spansSites reports whether the query selects all hosts, so that a path needs its host.
func (r *reader) spansSites() bool { return r.query.Host == "" && r.query.Frontend == "" }

func (r *reader) selectsPool(s *sample) bool {
	return len(r.pools) == 0 || slices.Contains(r.pools, s.pool) || slices.Contains(r.pools, s.fallbackFrom)
}

func (r *reader) selectsRoute(s *sample) bool {
	return r.query.Routes == nil || slices.Contains(r.routes, s.route)
}

func (r *reader) selectsHost(hash uint64, s *sample) bool {
	if r.spansSites() {
		return true
	}
	selected, known := r.hosts[hash]
	if !known {
		host := string(s.host())
		selected = r.query.Host == "" || hostname.Matches([]string{r.query.Host}, host)
		if selected && r.query.Frontend != "" {
			selected = r.env.Frontend(host) == r.query.Frontend
		}
		r.hosts[hash] = selected
	}
	return selected
}

// busiest groups the records by their key in a list, and returns the largest groups. It reorders records.
func (r *reader) busiest(list List, records []record) []Count {
	slices.SortFunc(records, func(a, b record) int {
		if a.keys[list] != b.keys[list] {
			return cmp.Compare(a.keys[list], b.keys[list])
		}
		return cmp.Compare(a.visitor, b.visitor)
	})
	type group struct {
		from, to int32
		requests uint64
	}
	groups := make([]group, 0, len(records))
	for i, x := range records {
		if i == 0 || x.keys[list] != records[i-1].keys[list] {
			groups = append(groups, group{from: int32(i)})
		}
		last := &groups[len(groups)-1]
		last.to = int32(i + 1)
		last.requests += uint64(x.weight)
	}
	slices.SortFunc(groups, func(a, b group) int { return cmp.Compare(b.requests, a.requests) })
	var out []Count
	var s sample
	for _, g := range groups[:min(len(groups), reportedEntries)] {
		members := records[g.from:g.to]
		newest := slices.MaxFunc(members, func(a, b record) int { return cmp.Compare(a.number, b.number) }).number
		if number, _ := r.log.ring[newest%ringSize].load(&s); number != newest {
			continue // all samples of the group have just left the ring
		}
		count := sum(members)
		count.Name = r.name(list, &s)
		out = append(out, count)
	}
	return out
}

// sum adds up records that are sorted by visitor.
func sum(records []record) (c Count) {
	var lastServed uint64
	for _, x := range records {
		c.Samples++
		c.Requests += uint64(x.weight)
		switch {
		case x.outcome == refused:
			c.Refused += uint64(x.weight)
		case x.outcome == failed:
			c.Failed += uint64(x.weight)
		case x.outcome == served && x.visitor != lastServed:
			c.Visitors++
			lastServed = x.visitor
		}
	}
	return c
}

// name returns the name under which a sample appears in a list.
func (r *reader) name(list List, s *sample) string {
	switch list {
	case Hosts:
		return printable(string(s.host()))
	case Clients:
		prefix := s.clientPrefix()
		if prefix.IsSingleIP() {
			return prefix.Addr().String()
		}
		return prefix.String()
	case Networks:
		return s.network().String()
	case UserAgents:
		return printable(string(s.agent()))
	}
	path := r.env.Redact(string(s.path()))
	if len(s.path()) == MaxPath {
		path += "…"
	}
	if r.spansSites() {
		path = string(s.host()) + path
	}
	return printable(path)
}

func (s *sample) clientPrefix() netip.Prefix { return clientid.Range(netip.AddrFrom16(s.client)) }

func (s *sample) network() netip.Prefix { return clientid.Network(netip.AddrFrom16(s.client)) }

// printable replaces invalid UTF-8, and the characters that could control a terminal or reorder the text around them.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, s)
}
