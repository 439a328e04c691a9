package importer

import (
	"regexp"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/password"
)

// server is what a server does: what stands outside of locations first, then the location that fits best.
func (n *nginx) server(s *scope) []rule {
	return append(n.access(s.up), n.inside(s, match{})...)
}

// inside is what a block does: what stands outside of locations first, then the location that fits best, and for the rest its own content.
func (n *nginx) inside(s *scope, m match) []rule {
	out := n.early(s)
	if !ends(out) {
		out = append(out, n.locations(s)...)
	}
	if !ends(out) {
		out = slices.Concat(out, n.limitExcept(s), n.content(s, m))
	}
	return out
}

// ends says that nothing comes behind these rules.
func ends(rules []rule) bool {
	if len(rules) == 0 {
		return false
	}
	last := rules[len(rules)-1]
	return last.when == nil && (last.end != goOn || last.then != nil)
}

// pathBlock is a location: paths, and what is done with them.
type pathBlock struct {
	*scope
	kind  string // "", =, ^~ or ~
	text  string
	rules []rule
	set   match
}

// locations are rules for the locations of a block, in the order in which nginx prefers them.
func (n *nginx) locations(s *scope) []rule {
	var exact, first, expr, prefix []pathBlock
	for _, d := range s.d.all("location") {
		l := pathBlock{scope: &scope{up: s, d: d, vars: map[string]string{}}, text: d.word(len(d.words) - 1)}
		if len(d.words) > 2 {
			l.kind = d.word(1)
		} else if kind, text, ok := strings.Cut(l.text, "/"); ok && slices.Contains([]string{"=", "^~"}, kind) { // =/x
			l.kind, l.text = kind, "/"+text
		}
		if strings.HasPrefix(l.text, "@") || n.isErrorPage(s, l) {
			continue
		}
		n.known(l.scope)
		if !n.where(&l) {
			continue
		}
		switch l.kind {
		case "=":
			exact = append(exact, l)
		case "^~":
			first = append(first, l)
		case "~", "~*":
			expr = append(expr, l)
		default:
			prefix = append(prefix, l)
		}
	}
	long := func(a, b pathBlock) int { return len(b.text) - len(a.text) }
	slices.SortStableFunc(first, long)
	slices.SortStableFunc(prefix, long)
	for _, f := range first {
		if slices.ContainsFunc(prefix, func(p pathBlock) bool { return len(p.text) > len(f.text) && strings.HasPrefix(p.text, f.text) }) && len(expr) > 0 {
			n.add(Differs, f.d.at, "it comes before all locations with expressions, also for what longer prefixes take")
		}
	}
	var out []rule
	for _, l := range slices.Concat(exact, n.nested(first, prefix), expr, prefix) {
		r := rule{at: l.d.at, then: l.rules}
		if !l.set.equal(match{}) {
			r.when = []term{{{any: []match{l.set}}}}
		}
		if to, ok := slashed(l); ok {
			out = append(out, to)
		}
		out = append(out, r)
	}
	return out
}

// nested puts prefixes without expressions first, but behind longer ones that are about the same paths.
func (n *nginx) nested(first, prefix []pathBlock) []pathBlock {
	out := slices.Clone(first)
	for _, p := range prefix {
		if i := slices.IndexFunc(out, func(f pathBlock) bool { return len(p.text) > len(f.text) && strings.HasPrefix(p.text, f.text) }); i >= 0 {
			out = slices.Insert(out, i, p)
		}
	}
	return out
}

// slashed is the redirect that nginx makes of /x for a location /x/ that passes requests on.
func slashed(l pathBlock) (rule, bool) {
	path := strings.TrimSuffix(l.text, "/")
	if l.kind != "" && l.kind != "^~" || path == l.text || path == "" || len(l.d.all("proxy_pass")) == 0 {
		return rule{}, false
	}
	to := api.RedirectInput{Status: 301, Path: l.text}
	return rule{at: l.d.at, when: []term{{{any: []match{{path: pathSet{pathExact, path}}}}}}, end: moved, change: func(d *draft) { d.in.Redirect = &to }}, true
}

// where works out which paths a location takes, and what it does with them.
func (n *nginx) where(l *pathBlock) bool {
	guarded := slices.ContainsFunc(l.d.block, func(d *directive) bool {
		return slices.Contains([]string{"deny", "auth_basic", "auth_request", "internal"}, d.words[0]) || d.words[0] == "return" && strings.HasPrefix(d.word(1), "40")
	})
	t := test{b: n.builder, at: l.d.at, how: "beg", exact: guarded, values: []string{l.text}}
	switch l.kind {
	case "=":
		t.how = ""
	case "~", "~*":
		t.how, t.fold = "reg", l.kind == "~*"
	}
	sets := t.sets("path", "")
	if sets == nil {
		n.add(LeftOut, l.d.at, "%s is no expression that nodes know (RE2 has no lookahead)", l.text)
		return false
	}
	l.set = sets[0]
	if d := l.d.all("internal"); len(d) > 0 {
		l.rules = []rule{{at: d[0].at, end: nowhere}}
		return true
	}
	l.rules = n.inside(l.scope, l.set)
	return true
}

// isErrorPage says that a location is where error_page leads, and nothing else.
func (n *nginx) isErrorPage(s *scope, l pathBlock) bool {
	for _, d := range s.find("error_page") {
		if d.word(len(d.words)-1) == l.text && len(l.d.all("proxy_pass")) == 0 {
			n.add(Needless, l.d.at, itself)
			return true
		}
	}
	return false
}

// early is what nginx looks at before it chooses a location, or before a location's own content: rewrites, returns and who may come in.
func (n *nginx) early(s *scope) []rule {
	out := n.access(s)
	for _, d := range s.d.block {
		switch d.words[0] {
		case "set":
			s.vars[strings.TrimPrefix(d.word(1), "$")] = n.expand(s, d.word(2))
		case "if":
			out = append(out, n.condition(s, d)...)
		case "return":
			out = append(out, n.reply(s, d))
			return out
		case "rewrite":
			if r, ok := n.rewrite(s, d); ok {
				out = append(out, r)
			}
		}
	}
	return out
}

// access are the lists of addresses, passwords and limits of a block itself; what is in force further out has been added there.
func (n *nginx) access(s *scope) []rule {
	var out []rule
	var allow, deny []string
	lock := func(at Place, format string, args ...any) {
		n.add(LeftOut, at, format+"; until then nobody comes in", args...)
		out = append(out, rule{at: at, change: func(d *draft) { d.in.Access = &api.AccessInput{Deny: everybody()} }})
	}
	closing, listed := false, false
	for _, d := range s.d.block {
		who := d.word(1)
		listed = listed || d.words[0] == "allow" || d.words[0] == "deny"
		switch d.words[0] {
		case "satisfy":
			if who == "any" {
				lock(d.at, "an address or a password cannot be enough, only both: set access and auth of the route")
			}
		case "allow":
			if who != "all" {
				allow = append(allow, who)
			}
		case "deny":
			if who == "all" {
				closing = true
			} else if deny = append(deny, who); len(allow) > 0 {
				lock(d.at, "an address that is refused inside of a network that is let in: set access of the route")
			}
		case "auth_request":
			if who != "off" {
				lock(d.at, "another service decides who comes in: lbctl set route ID --auth-pool POOL (docs/authentication.md), and take the addresses out of access.deny")
			}
		case "auth_basic":
			if who == "off" {
				out = append(out, rule{at: d.at, change: func(d *draft) { d.in.Auth = nil }})
			} else {
				out = append(out, n.passwords(s, d, lock)...)
			}
		case "ssl_verify_client":
			if who == "on" {
				lock(d.at, "certificates of clients: lbctl add frontend ID --host HOST --client-ca-file %s, and take the addresses out of access.deny", s.value("ssl_client_certificate"))
			}
		case "limit_req":
			out = append(out, n.limit(s, d)...)
		}
	}
	if !listed {
		return out
	}
	a := &api.AccessInput{Deny: deny}
	if closing {
		if a.Allow = allow; len(allow) == 0 {
			a.Deny = everybody()
		}
	}
	if bad := slices.Concat(allow, deny); len(bad) > 0 && !addresses(bad) {
		lock(s.d.at, "a list has what is no address or network: set access of the route")
		return out
	}
	if len(a.Allow)+len(a.Deny) == 0 {
		a = nil
	}
	return append([]rule{{at: s.d.at, change: func(d *draft) { d.in.Access = a }}}, out...) // in the place of what holds further out
}

// passwords takes over a file of users.
func (n *nginx) passwords(s *scope, d *directive, lock func(Place, string, ...any)) []rule {
	file := s.value("auth_basic_user_file")
	text, err := n.files.Read(n.path(file))
	if err != nil {
		lock(d.at, "cannot read %s: lbctl set route ID --users-file FILE, and take the addresses out of access.deny", file)
		return nil
	}
	auth := &api.AuthInput{Basic: &api.BasicAuthInput{Realm: d.word(1)}}
	for l := range strings.Lines(text) {
		l = strings.TrimSpace(l)
		name, hash, ok := strings.Cut(l, ":")
		if l == "" || l[0] == '#' {
			continue
		}
		hash, _, _ = strings.Cut(hash, ":")
		if _, err := password.Parse(hash); err != nil || !ok {
			n.add(LeftOut, d.at, "the password of %s is stored in a way that nodes do not know: give a new one, with lbctl hash", name)
			continue
		}
		auth.Basic.Users = append(auth.Basic.Users, api.UserInput{Name: name, PasswordHash: hash})
	}
	if len(auth.Basic.Users) == 0 {
		lock(d.at, "%s has no user: lbctl set route ID --users-file FILE, and take the addresses out of access.deny", file)
		return nil
	}
	return []rule{{at: d.at, change: func(d *draft) { d.in.Auth = auth }}}
}

var zoneRate = regexp.MustCompile(`^rate=(\d+)r/([sm])$`)

// limit takes over a bound of requests.
func (n *nginx) limit(s *scope, d *directive) []rule {
	zone, burst, delayed := "", 0, true
	for _, w := range d.words[1:] {
		if v, ok := strings.CutPrefix(w, "zone="); ok {
			zone = v
		}
		if v, ok := strings.CutPrefix(w, "burst="); ok {
			burst = number(v)
		}
		delayed = delayed && w != "nodelay"
	}
	for _, z := range n.http.all("limit_req_zone") {
		name, _, _ := strings.Cut(strings.TrimPrefix(z.word(2), "zone="), ":")
		rate := zoneRate.FindStringSubmatch(z.word(3))
		if name != zone || rate == nil {
			continue
		}
		l := &api.RateLimitInput{RequestsPerSecond: float64(number(rate[1])), Burst: burst + 1, Status: 503}
		if rate[2] == "m" {
			l.RequestsPerSecond /= 60
		}
		if v := number(s.value("limit_req_status")); v > 0 {
			l.Status = v
		}
		switch key := strings.TrimPrefix(z.word(1), "$"); {
		case key == "binary_remote_addr" || key == "remote_addr":
			l.Per = "client_ip"
		case key == "server_name" || key == "host":
			l.Per = "route"
		case strings.HasPrefix(key, "http_"):
			l.Per = "header:" + fieldName(strings.TrimPrefix(key, "http_"))
		default:
			n.add(LeftOut, d.at, "rates are counted by address, header, user or route, not by $%s", key)
			return nil
		}
		if delayed && burst > 0 {
			n.add(Differs, d.at, "up to the burst requests pass at once, they are not held back")
		}
		return []rule{{at: d.at, change: func(d *draft) { d.in.RateLimit = l }}}
	}
	n.add(LeftOut, d.at, "there is no limit_req_zone %s with a rate in these files", zone)
	return nil
}
