package route

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// Pools on one host can have the same cookie, such as those of two paths or of a split. The cookie's value then has an
// entry for each pool, starting with the one that has set it last. Versions before 0.6.0 read only up to the first dot.
const (
	entrySeparator = sessionSeparator + "~"
	maxEntries     = 16
)

// Sticky describes the cookie that pins clients to backends.
type Sticky struct {
	Name       string
	Attributes string // the cookie attributes, starting with "; "

	path string
	set  *upstream.Set
}

func newSticky(s state.Sticky, set *upstream.Set) *Sticky {
	if s.Cookie == "" {
		return nil
	}
	s = s.WithDefaults()
	var b strings.Builder
	b.WriteString("; Path=" + s.Path + "; HttpOnly")
	if s.TTL > 0 {
		b.WriteString("; Max-Age=" + strconv.FormatInt(int64(time.Duration(s.TTL)/time.Second), 10))
	}
	if s.Secure {
		b.WriteString("; Secure")
	}
	b.WriteString("; SameSite=" + strings.ToUpper(string(s.SameSite[:1])) + string(s.SameSite[1:]))
	return &Sticky{Name: s.Cookie, Attributes: b.String(), path: s.Path, set: set}
}

// Find returns the sticky cookie's value from a request's Cookie headers.
func (s *Sticky) Find(lines []string) (string, bool) { return cookie(lines, s.Name) }

// Strip appends the cookies in line to dst, except the sticky cookie. dst[from:] holds the cookies appended so far.
func (s *Sticky) Strip(dst []byte, from int, line string) []byte {
	for line != "" {
		var pair string
		pair, line, _ = strings.Cut(line, ";")
		pair = strings.Trim(pair, " ")
		if name, _, _ := strings.Cut(pair, "="); name == s.Name || pair == "" {
			continue
		}
		if len(dst) > from {
			dst = append(dst, "; "...)
		}
		dst = append(dst, pair...)
	}
	return dst
}

// Sticky returns the backend that an entry of a sticky cookie refers to, or nil if that backend is not in the group. current
// reports that the cookie was made with the current key and needs no renewal.
func (g *Group) Sticky(value string) (u *upstream.Upstream, current bool) {
	if g.pool == nil {
		return nil, false
	}
	value, _, _ = strings.Cut(value, sessionSeparator)
	t := g.pool.tokens[value]
	if t.u == nil || !t.u.Tagged(g.Required) || t.u.Backup() && !g.backup { // ignore a cookie for a backup backend once regular backends are usable again
		return nil, false
	}
	return t.u, t.current
}

// A StickyValue is what a request's sticky cookies say.
type StickyValue struct {
	Sent    bool               // the request has the cookie, maybe with an invalid value
	Backend *upstream.Upstream // nil unless the cookie names one of the group's backends
	Current bool               // the cookie needs no renewal
	Others  string             // the entries of other pools, to append to a new value
}

// Read returns what the Cookie headers of a request say about a group.
func (s *Sticky) Read(lines []string, g *Group) (v StickyValue) {
	first, sent := s.Find(lines)
	if !sent {
		return v
	}
	v.Sent = true
	v.Backend, v.Current = g.Sticky(first)
	var buf [maxEntries]string
	entries := s.entries(&buf, lines)
	if v.Backend != nil && len(entries) == 1 {
		return v
	}
	others := make([]*upstream.Upstream, 0, maxEntries)
	for _, entry := range entries {
		if v.Backend == nil {
			v.Backend, v.Current = g.Sticky(entry)
		}
		token, _, _ := strings.Cut(entry, sessionSeparator)
		u := s.set.ByToken(token)
		if s.carries(u, g) && !slices.Contains(others, u) {
			others = append(others, u)
			v.Others += entrySeparator + token + sessionIn(entry).text()
		}
	}
	return v
}

// carries reports whether a new cookie for the group keeps the entry of u, which may be nil. A pool whose cookie has a
// shorter path cannot update a copy of its entry in this cookie, and browsers would send that copy first.
func (s *Sticky) carries(u *upstream.Upstream, g *Group) bool {
	return u != nil && !u.In(g.Pool) && len(u.CookiePath()) >= len(s.path)
}

// entries returns the entries of all cookies with the sticky cookie's name, as far as they fit into buf. A browser sends
// several cookies if their paths differ.
func (s *Sticky) entries(buf *[maxEntries]string, lines []string) []string {
	found := buf[:0]
	for _, line := range lines {
		for line != "" {
			var pair string
			pair, line, _ = strings.Cut(line, ";")
			value, _ := s.Find([]string{pair})
			for value != "" && len(found) < maxEntries {
				var entry string
				entry, value, _ = strings.Cut(value, entrySeparator)
				found = append(found, entry)
			}
		}
	}
	return found
}
