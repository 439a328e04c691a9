package route

import (
	"net/textproto"
	"regexp"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/state"
)

// rule is a route's conditions, compiled. It is immutable and kept from table to table.
type rule struct {
	route  *state.Route
	order  sortKey
	host   string // "" = any; for a suffix it begins with a dot
	wild   bool
	path   string // decoded; for a regex the literal text that every match begins with
	re     *regexp.Regexp
	scheme string   // "" = any
	method []string // nil = any
	header []condition
	query  []condition
	shape  *action.Plan // nil = none
}

// shaped is the actions of a rule that may be nil.
func (c *rule) shaped() *action.Plan {
	if c == nil {
		return nil
	}
	return c.shape
}

// condition is one header or query condition.
type condition struct {
	name  string
	value string         // exact, unless re or present
	re    *regexp.Regexp // anchored
	any   bool           // present with whatever value
}

func newRule(r *state.Route) *rule {
	m := r.Match
	c := &rule{route: r, path: m.Path, scheme: m.Scheme}
	switch suffix, wild := strings.CutPrefix(m.Host, "*."); {
	case wild:
		c.host, c.wild = "."+normalHost(suffix), true
	case m.Host != "":
		c.host = normalHost(m.Host)
	}
	if m.PathType == state.PathRegex {
		c.re = anchored(m.Path)
		c.path, _ = regexp.MustCompile(m.Path).LiteralPrefix()
	} else if _, clean, err := readings(m.Path); err == nil {
		c.path = clean
	}
	if m.Method != "" {
		c.method = strings.Split(m.Method, ",")
	}
	c.header = conditions(m.Headers, textproto.CanonicalMIMEHeaderKey)
	c.query = conditions(m.Query, func(s string) string { return s })
	c.order = c.sortKey()
	return c
}

// anchored compiles an expression that Apply has checked, so that it must match the whole string. A dot also matches a line
// feed: otherwise a client could avoid the route for /admin/.* by adding %0a.
func anchored(expr string) *regexp.Regexp {
	if re, err := regexp.Compile(`^(?s:` + expr + `)$`); err == nil {
		return re
	}
	return regexp.MustCompile(`^(?s:` + expr + `\E)$`) // the expression ends inside \Q, which swallowed the parenthesis
}

func conditions(m map[string]string, name func(string) string) []condition {
	out := make([]condition, 0, len(m))
	for k, v := range m {
		c := condition{name: name(k), value: v}
		if expr, ok := strings.CutPrefix(v, "~"); ok {
			c.re = anchored(expr)
		} else if v == "*" {
			c.any = true
		}
		out = append(out, c)
	}
	slices.SortFunc(out, func(a, b condition) int { return strings.Compare(a.name, b.name) })
	return out
}

func (c *condition) holds(v string) bool {
	switch {
	case c.any:
		return true
	case c.re != nil:
		return c.re.MatchString(v)
	}
	return v == c.value
}

// before is the order of the package comment.
func before(a, b *rule) int {
	if a.order != b.order {
		return slices.Compare(a.order[:], b.order[:])
	}
	return strings.Compare(a.route.ID, b.route.ID)
}

// sortKey is what decides a rule's place before its id does; less comes first.
type sortKey [9]int32

func (c *rule) sortKey() sortKey {
	pathRank, hostRank := 0, 2
	switch c.route.Match.PathType {
	case state.PathExact:
		pathRank = 2
	case state.PathRegex:
		pathRank = 1
	}
	switch {
	case c.host == "":
		hostRank = 0
	case c.wild:
		hostRank = 1
	}
	var key sortKey
	for i, n := range [...]int{
		c.route.Priority, hostRank, len(c.host), pathRank, len(c.route.Match.Path),
		min(len(c.scheme), 1), min(len(c.method), 1), len(c.header) + len(c.query), -builtInRank(c.route),
	} {
		key[i] = int32(-n)
	}
	return key
}

// builtInRank has what an operator has made come first.
func builtInRank(r *state.Route) int {
	if r.IsBuiltIn() {
		return 1
	}
	return 0
}

// accepts checks all conditions but host and path prefix, which the table has looked up.
func (c *rule) accepts(r *Request, path string) bool {
	if !c.takesScheme(r) || !c.takesMethod(r.Method) {
		return false
	}
	for i := range c.header {
		if !r.header(&c.header[i]) {
			return false
		}
	}
	for i := range c.query {
		if !r.query(&c.query[i]) {
			return false
		}
	}
	return c.re == nil || c.re.MatchString(path)
}

// isBare says that accepts would accept everything.
func (c *rule) isBare() bool {
	return c.scheme == "" && c.method == nil && len(c.header)+len(c.query) == 0 && c.re == nil
}

func (c *rule) takesScheme(r *Request) bool { return c.scheme == "" || c.scheme == r.scheme() }

func (c *rule) takesMethod(method string) bool {
	return c.method == nil || slices.Contains(c.method, method)
}

// header says whether any field of the condition's name holds.
func (r *Request) header(c *condition) bool {
	if c.name == "Host" { // net/http keeps it elsewhere
		return c.holds(r.Host)
	}
	if r.Header == nil {
		return false
	}
	return slices.ContainsFunc(r.Header.Values(c.name), c.holds)
}

// query says whether any parameter of the condition's name holds.
func (r *Request) query(c *condition) bool {
	for rest := r.Query; rest != ""; {
		var pair string
		pair, rest, _ = strings.Cut(rest, "&")
		name, value, _ := strings.Cut(pair, "=")
		if unescape(name) == c.name && c.holds(unescape(value)) {
			return true
		}
	}
	return false
}
