package state

import (
	"iter"
	"regexp/syntax"
	"slices"
	"strings"
)

// matchTerm returns the key under which a route is indexed: its host spelled backward, a space, and the literal prefix
// of its path. With this layout, all subdomains of a domain and all paths below a prefix form a contiguous key range.
func matchTerm(m Match) string { return reversedHost(m.Host) + " " + spanOf(m).stem }

// matchTerms returns the index key for each of the hosts of m.
func matchTerms(m Match) (terms []string) {
	for _, one := range m.PerHost() {
		terms = append(terms, matchTerm(one))
	}
	return terms
}

func reversedHost(host string) string {
	b := []byte(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
	slices.Reverse(b)
	return string(b)
}

// span describes the set of request paths that a route's Match can accept.
type span struct {
	stem  string // prefix of every matching path
	below string // prefix of every matching path that is longer than stem
	exact bool   // only stem itself matches
}

func spanOf(m Match) span {
	switch {
	case m.PathType == PathRegex:
		stem := literalPrefix(m.Path)
		return span{stem: stem, below: stem}
	case strings.ContainsAny(m.Path, `%\`) || strings.Contains(m.Path, "/.."), strings.Contains(m.Path+"/", "/./"):
		return span{stem: "/", below: "/"} // the path changes when decoded or normalized, so assume that it can match anything
	}
	return span{stem: m.Path, below: strings.TrimSuffix(m.Path, "/") + "/", exact: m.PathType == PathExact}
}

// literalPrefix returns a literal string with which every match of the regular expression begins.
func literalPrefix(expr string) string {
	re, err := syntax.Parse(strings.TrimPrefix(expr, "^"), syntax.Perl)
	if err != nil {
		return ""
	}
	if re.Op == syntax.OpConcat {
		re = re.Sub[0]
	}
	if re.Op != syntax.OpLiteral || re.Flags&syntax.FoldCase != 0 {
		return ""
	}
	prefix, _, _ := strings.Cut(string(re.Rune), "\x00")
	return prefix
}

// meets reports whether a route whose paths all begin with stem might match a path in s.
func (s span) meets(stem string) bool {
	return strings.HasPrefix(s.stem, stem) || !s.exact && strings.HasPrefix(stem, s.below)
}

// RoutesOverlapping yields every route whose host and path can match the same request as m. It may also yield a few
// routes that cannot.
func (v *View) RoutesOverlapping(m Match) iter.Seq[*Route] { return v.overlapping(routesByMatch, m) }

// GuardedRoutesOverlapping is like [View.RoutesOverlapping], but yields only routes that have an access list or
// authentication.
func (v *View) GuardedRoutesOverlapping(m Match) iter.Seq[*Route] {
	return v.overlapping(guardedRoutesByMatch, m)
}

func (v *View) overlapping(letter string, m Match) iter.Seq[*Route] {
	return func(yield func(*Route) bool) {
		seen := map[*Route]bool{}
		for _, one := range m.PerHost() {
			for r := range v.overlappingHost(letter, one) {
				if len(m.Hosts)+len(r.Match.Hosts) > 0 { // only a list of hosts can cause duplicates
					if seen[r] {
						continue
					}
					seen[r] = true
				}
				if !yield(r) {
					return
				}
			}
		}
	}
}

// overlappingHost is like overlapping for a Match with one host. It may yield a route once for each of the route's hosts.
func (v *View) overlappingHost(letter string, m Match) iter.Seq[*Route] {
	host, s := reversedHost(m.Host), spanOf(m)
	return func(yield func(*Route) bool) {
		found := func(key string) bool {
			r, _ := v.Route(key[strings.LastIndexByte(key, 0)+1:])
			return yield(r)
		}
		for _, h := range coveringHosts(host) {
			if !v.index.onPath(letter+h+" ", s, found) {
				return
			}
		}
		domain, wild := strings.CutSuffix(host, "*")
		if !wild && host != "" {
			return
		}
		for key := range v.index.Ascend(letter + host + "!") { // "!" sorts right after the space separator, which skips the host's own keys
			if !strings.HasPrefix(key, letter+domain) {
				return
			}
			stem := key[strings.IndexByte(key, ' ')+1 : strings.LastIndexByte(key, 0)]
			if s.meets(stem) && !found(key) {
				return
			}
		}
	}
}

// coveringHosts returns host together with every wildcard pattern that matches it, including the empty pattern. All of
// them are spelled backward, as in index keys.
func coveringHosts(host string) []string {
	out := []string{""}
	for i := range len(host) {
		if host[i] == '.' {
			out = append(out, host[:i+1]+"*")
		}
	}
	return slices.Compact(append(out, host))
}

// onPath calls found for each index key under host whose route might match a path in s. It stops and returns false as
// soon as found returns false.
func (x index) onPath(host string, s span, found func(key string) bool) bool {
	each := func(prefix string) bool {
		for key := range x.Ascend(prefix) {
			if !strings.HasPrefix(key, prefix) {
				break
			}
			if !found(key) {
				return false
			}
		}
		return true
	}
	last := len(s.stem)
	if !s.exact && s.below == s.stem {
		last-- // skip the full path prefix, which the range scan after this loop covers
	}
	full := host + s.stem
	for n := len(host); n <= len(host)+last; n++ {
		if !x.has(full[:n]) {
			return true
		}
		if !each(full[:n] + "\x00") {
			return false
		}
	}
	return s.exact || each(host+s.below)
}
