package importer

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// comparison tests a part of a request against values. One matching value is enough.
type comparison struct {
	*builder
	at     Place
	how    string // str, beg, end, sub, dir, dom, reg or found, as in HAProxy
	fold   bool   // it ignores case
	values []string
}

// cannot returns the condition for a comparison that no route can express.
func (t comparison) cannot(what string) literal {
	return literal{unknown: fmt.Sprintf("no route can express this test of %.60s", what)}
}

// each translates every value and returns the union. It reports false if one of them cannot be translated.
func (t comparison) each(translate func(value string) []match) ([]match, bool) {
	values := t.values
	if t.how == "found" {
		values = []string{""}
	}
	out := []match{}
	for _, v := range values {
		t.spend(costItem + costByte*len(v))
		if len(v) > maxPattern-100 || t.how != "reg" && len(regexp.QuoteMeta(v)) > maxPattern-100 {
			return nil, false
		}
		sets := translate(v)
		if sets == nil {
			return nil, false
		}
		out = append(out, sets...)
	}
	return out, true
}

// pattern returns an expression for the whole text. wild stands for any number of characters.
func (t comparison) pattern(v, wild string) (re string, ok bool) {
	q := regexp.QuoteMeta(v)
	switch t.how {
	case "str":
		re = q
	case "beg":
		re = q + wild
	case "end":
		re = wild + q
	case "sub":
		re = wild + q + wild
	case "reg":
		return t.whole(v, t.fold)
	default:
		return "", false
	}
	if t.fold && strings.ToLower(v) != strings.ToUpper(v) {
		re = "(?i)" + re
	}
	return re, t.isValid(re)
}

// path tests the decoded path.
func (t comparison) path() literal {
	sets, ok := t.each(func(v string) []match {
		var p pathSet
		if t.how != "reg" && strings.Contains(v, `\`) { // routes may read it as a slash
			return nil
		}
		caseless := !t.fold || strings.ToLower(v) == strings.ToUpper(v)
		switch {
		case t.how == "found":
		case t.how == "str" && caseless:
			p = pathSet{pathExact, v}
		case t.how == "beg" && caseless:
			p = beginning(v)
			if _, seen := t.prefixes[v]; !seen {
				t.prefixes[v] = t.at
			}
		case t.how == "dir":
			p = pathSet{pathRegex, "(.*/)?" + regexp.QuoteMeta(strings.Trim(v, "/?")) + "(/.*)?"}
			if t.fold {
				p.text = "(?i)" + p.text
			}
		default:
			re, ok := t.pattern(v, ".*")
			if !ok {
				return nil
			}
			p = pathSet{pathRegex, re}
		}
		return []match{{path: p}}
	})
	if !ok {
		return t.cannot("the path")
	}
	if t.how == "end" || t.how == "sub" {
		sets = t.union(sets)
	}
	return literal{any: sets}
}

// union joins the sets of an end or sub comparison into as few expressions as fit into routes.
func (t comparison) union(sets []match) []match {
	if len(sets) < 2 {
		return sets
	}
	head, tail := ".*(", ")"
	if t.fold {
		head = "(?i)" + head
	}
	if t.how == "sub" {
		tail += ".*"
	}
	var out []match
	for values := t.values; len(values) > 0; {
		var quoted []string
		for size := 0; len(values) > 0 && size < maxPattern-100; values = values[1:] {
			q := regexp.QuoteMeta(values[0])
			if size += len(q) + 1; size > maxPattern-50 {
				break
			}
			quoted = append(quoted, q)
		}
		out = append(out, match{path: pathSet{pathRegex, head + strings.Join(quoted, "|") + tail}})
	}
	return out
}

// rawPath tests the path as the client sent it. Routes match the decoded path, which also catches other spellings of the same path.
func (t comparison) rawPath() literal {
	t.values = slices.Clone(t.values)
	for i, v := range t.values {
		decoded, err := url.PathUnescape(v)
		if decoded != v && (err != nil || t.how == "reg" || t.how == "sub" || strings.Contains(strings.ToLower(v), "%2f")) {
			return literal{unknown: "routes match the decoded path, so they cannot test how it is encoded"}
		}
		t.values[i] = decoded
	}
	return t.path()
}

// target tests the path together with the query.
func (t comparison) target() literal {
	const why = "routes test the path and the query separately, so they cannot test them as one text"
	withQuery := t.how != "reg" && slices.ContainsFunc(t.values, func(v string) bool { return strings.Contains(v, "?") })
	if withQuery && (t.how == "str" || t.how == "beg") {
		t.values = slices.Clone(t.values)
		for i, v := range t.values {
			t.values[i], _, _ = strings.Cut(v, "?")
		}
	}
	l := t.rawPath()
	switch {
	case l.unknown != "" || t.how == "found" || t.how == "beg" && !withQuery:
		return l
	case t.how == "reg" && !slices.ContainsFunc(l.any, func(m match) bool { return !t.ignoresQuery(m.path.text) }):
		return l
	}
	out := literal{unknown: why}
	if t.how == "str" || t.how == "beg" {
		out.any = l.any
	}
	if !withQuery {
		out.guess = &guess{any: l.any, subset: t.how == "sub", remark: "the route tests only the path, not the query"}
	}
	return out
}

// ignoresQuery reports whether an expression is decided by the text before the first question mark.
func (t comparison) ignoresQuery(re string) bool {
	head, open := cutOperator(re, ".*")
	if !open || hasOperator(head, "$") {
		return false
	}
	found := t.compare(head, `.*\?.*`)
	return found != 0 && !found.has(0b11)
}

var tokenForm = regexp.MustCompile("^[\\w!#$&'*+.^`|~-]+$")

// method tests the request method.
func (t comparison) method() literal {
	if t.how != "str" || slices.ContainsFunc(t.values, func(v string) bool { return !tokenForm.MatchString(v) || !t.fold && v != strings.ToUpper(v) }) {
		return t.cannot("the method")
	}
	if len(t.values) == 0 {
		return constant(false)
	}
	methods := strings.Fields(strings.ToUpper(strings.Join(t.values, " ")))
	slices.Sort(methods)
	return literal{any: []match{{methods: slices.Compact(methods)}}}
}

// condition returns a value in the form of api.Match.
func (t comparison) condition(v string) (string, bool) {
	if t.how == "found" {
		return "*", true
	}
	re, ok := t.pattern(v, ".*")
	if t.how == "str" && !strings.HasPrefix(re, "(?i)") && v != "*" && !strings.HasPrefix(v, "~") {
		return v, ok
	}
	return "~" + re, ok
}

// header tests the whole value of a header.
func (t comparison) header(name string) literal {
	if name = strings.ToLower(name); name == "host" {
		return t.host()
	}
	sets, ok := t.each(func(v string) []match {
		cond, ok := t.condition(v)
		if !ok {
			return nil
		}
		return []match{{headers: map[string]string{name: cond}}}
	})
	if !ok || !tokenForm.MatchString(name) || name == "transfer-encoding" {
		return t.cannot("the header " + name)
	}
	return literal{any: sets}
}

// headerList tests each element of a comma-separated header.
func (t comparison) headerList(name string) literal {
	l := t.header(name)
	if name = strings.ToLower(name); l.unknown != "" || name == "host" || t.how == "found" {
		return l
	}
	sets, ok := t.each(func(v string) []match {
		re, _ := t.pattern(v, ".*")
		switch {
		case t.how != "reg" && strings.Contains(v, ","), hasOperator(re, "^$"):
			return nil
		case t.how != "sub" && (t.how != "reg" || hasOperator(v, "^$")):
			re = `(.*,)?\s*(` + re + `)\s*(,.*)?`
		}
		return []match{{headers: map[string]string{name: "~" + re}}}
	})
	out := literal{any: sets}
	if !ok {
		out = t.cannot("the elements of " + name)
	}
	if t.how != "sub" {
		out.guess = &guess{any: l.any, subset: ok}
	}
	return out
}

// parameter tests a query parameter. nginx ignores the case of its name and HAProxy also splits at semicolons, while routes do neither.
func (t comparison) parameter(name string) literal {
	sets, ok := t.each(func(v string) []match {
		cond, ok := t.condition(v)
		if !ok || strings.Contains(v, "%") || t.how != "reg" && strings.Contains(v, "+") {
			return nil
		}
		return []match{{query: map[string]string{name: cond}}}
	})
	if !ok || !tokenForm.MatchString(name) {
		return t.cannot("the parameter " + name)
	}
	return literal{
		unknown: fmt.Sprintf("routes parse the query differently, so they could miss a spelling of the parameter %.60s", name),
		guess:   &guess{any: sets, subset: true},
	}
}

// cookie tests a cookie. name is an expression.
func (t comparison) cookie(name string) literal {
	sets, ok := t.each(func(v string) []match {
		re, ok := t.pattern(v, "[^;]*")
		if t.how == "found" {
			re, ok = "[^;]*", true
		}
		re = "(.*[;,])? *" + name + " *= *(" + re + ") *(;.*)?"
		if !ok || hasOperator(re, "^$") || len(re) > maxPattern {
			return nil
		}
		return []match{{headers: map[string]string{"cookie": "~" + re}}}
	})
	if !ok {
		return t.cannot("a cookie")
	}
	l := literal{any: sets}
	if t.how == "reg" && slices.ContainsFunc(t.values, func(v string) bool { re, _ := t.whole(v, false); return t.compare("/(?:"+re+")", ".*;.*").has(0b11) }) {
		// The expression could run on into the next cookie, so the sets are too wide.
		l.unknown, l.guess = t.cannot("a cookie").unknown, &guess{any: sets}
	}
	return l
}

var optionalPort = regexp.MustCompile(`\((\?:)?:(\\d|\[0-9\]|\.)[+*]\)\?`)

// host tests the host name. Routes ignore its case, and its port unless the value has one.
func (t comparison) host() literal {
	var usual []match
	sets, ok := t.each(func(v string) []match {
		exact, common := t.hostSets(v)
		usual = append(usual, common...)
		return exact
	})
	if !ok {
		return t.cannot("the host")
	}
	l := literal{any: sets}
	if len(usual) < len(sets) {
		l.guess = &guess{any: usual, subset: true, remark: "the route matches the name and its subdomains, but no other names that contain it"}
	}
	return l
}

// hostSets returns the sets for one value, and those among them that the author most likely meant.
func (t comparison) hostSets(v string) (exact, common []match) {
	name := strings.ToLower(v)
	t.fold = false
	switch bare := strings.TrimPrefix(name, "."); {
	case t.how == "found":
		exact = []match{{}}
	case t.how == "str":
		host, port, _ := strings.Cut(name, ":")
		if n, err := strconv.Atoi(cmp.Or(port, "0")); err == nil && isHost(host) {
			exact = []match{{host: strings.TrimSuffix(host, "."), port: n}}
		}
	case t.how == "end" && bare != name && isHost(bare):
		exact = []match{{host: "*." + bare}}
	case (t.how == "end" || t.how == "dom") && isHost(bare) && !strings.Contains(bare, ":"):
		bare = strings.TrimSuffix(bare, ".")
		rest := ".*" + regexp.QuoteMeta(bare)
		if t.how == "dom" {
			rest = `(.*\.)?` + regexp.QuoteMeta(bare) + `\..*`
		}
		exact = []match{{host: bare}, {host: "*." + bare}, {hostRE: rest}}
		if strings.Contains(bare, ".") { // a domain, not a single label such as admin
			return exact, exact[:2]
		}
	default:
		if t.how == "reg" {
			name = optionalPort.ReplaceAllString(v, "")
		}
		re, ok := t.pattern(name, ".*")
		if ok && !strings.Contains(strings.ReplaceAll(re, "(?:", ""), ":") && !hasOperator(re, "$") {
			exact = []match{{hostRE: strings.TrimPrefix(re, "(?i)")}}
		}
	}
	return exact, exact
}

// base tests the host followed by the path.
func (t comparison) base() literal {
	sets, ok := t.each(func(v string) []match {
		host, path, ok := strings.Cut(v, "/")
		if !ok || t.how != "str" && t.how != "beg" || !isHost(host) {
			return nil
		}
		one := t
		one.values = []string{"/" + path}
		out := one.rawPath().any
		for i := range out {
			out[i].host = strings.ToLower(host)
		}
		return out
	})
	if !ok {
		return t.cannot("the host and path")
	}
	return literal{any: sets}
}
