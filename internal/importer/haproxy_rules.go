package importer

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
)

// frontRules are what a frontend or listen does, in the order of HAProxy: requests, the choice of a backend, the backend's own rules.
func (h *haproxy) frontRules(p *proxy) []rule {
	h.clientLimits(p)
	var choice []rule
	for _, l := range p.uses {
		choice = append(choice, h.use(p, l)...)
	}
	switch def := p.set["default_backend"]; {
	case def.words != nil:
		choice = append(choice, h.to(p, def, def.word(1))...)
	case p.words[0] == "listen" && len(p.servers) > 0:
		choice = append(choice, h.backRules(p, p, true)...)
	}
	return slices.Concat(h.answerRules(p), h.requestRules(p, choice), choice)
}

// clientLimits are bounds of a node.
func (h *haproxy) clientLimits(p *proxy) {
	for _, t := range []struct {
		name, flag string
		usual      time.Duration
	}{{"http-request", "--header-timeout", 10 * time.Second}, {"http-keep-alive", "--idle-timeout", 75 * time.Second}} {
		if d := h.time(p, t.name); d > 0 && d != t.usual {
			h.add(OnNodes, p.set["timeout "+t.name].at, "%s %s if you want that bound; it is %s otherwise", t.flag, d, t.usual)
		}
	}
	if l := p.set["maxconn"]; l.words != nil {
		h.add(OnNodes, l.at, "--max-connections %s if you want that bound; it is 100000 otherwise", l.word(1))
	}
}

// use is a use_backend.
func (h *haproxy) use(p *proxy, l line) []rule {
	words, when := h.conditions(p, l, false)
	to := strings.Join(words[1:], " ")
	if rules, ok := h.byMap(p, l, to); ok && when == nil {
		return rules
	}
	rules := h.to(p, l, to)
	for i := range rules {
		rules[i].when = when
	}
	return rules
}

// to sends requests to a backend.
func (h *haproxy) to(p *proxy, l line, name string) []rule {
	b := h.backend[name]
	switch {
	case strings.ContainsAny(name, "%$"):
		h.add(LeftOut, l.at, "the backend is worked out for each request: write a route for each")
		return nil
	case b == nil:
		h.add(LeftOut, l.at, "there is no backend %s in these files", name)
		return nil
	case b.mode.word(1) == "tcp":
		h.isHTTP(b) // which says so
		return nil
	}
	return []rule{{at: l.at, then: h.backRules(p, b, false)}}
}

var mapForm = regexp.MustCompile(`^%\[([^\]]*?),map(?:_(str|beg|end|dom|dir|reg|sub))?\(([^,)]+)(?:,([^)]+))?\)\]$`)

// byMap has a file say which hosts or paths go where.
func (h *haproxy) byMap(p *proxy, l line, to string) ([]rule, bool) {
	f := mapForm.FindStringSubmatch(to)
	if f == nil {
		return nil, false
	}
	text, err := h.files.Read(f[3])
	if err != nil {
		h.add(LeftOut, l.at, "cannot read %s, which says what goes where", f[3])
		return nil, true
	}
	var out []rule
	n := 0
	for raw := range strings.SplitSeq(text, "\n") {
		n++
		words := strings.Fields(raw)
		if len(words) < 2 || strings.HasPrefix(words[0], "#") {
			continue
		}
		at := Place{f[3], n, strings.TrimSpace(raw)}
		for _, r := range h.to(p, line{at: at}, words[1]) {
			r.when = h.terms(p, line{at: at}, []string{"{", f[1], "-m", cmp.Or(f[2], "str"), "--", words[0], "}"}, false)
			out = append(out, r)
		}
	}
	if f[4] != "" {
		out = append(out, h.to(p, l, f[4])...)
	}
	return out, true
}

// backRules are what a backend does with requests; own says that its frontend is the same listen.
func (h *haproxy) backRules(front, b *proxy, own bool) []rule {
	pool := h.poolOf(front, b)
	timeouts := h.timeouts(front, b)
	retries := b.set["retries"]
	last := rule{at: b.at, end: served, change: func(d *draft) {
		d.in.BackendPool, d.in.Timeouts = pool, timeouts
		if n, err := strconv.Atoi(retries.word(1)); err == nil {
			n = min(n, 10)
			d.in.Retries = &n
		}
		d.in.ErrorPages, d.in.Compress = h.errorPages(front, b), h.compress(front, b)
	}}
	if own {
		return []rule{last}
	}
	return slices.Concat(h.answerRules(b), h.requestRules(b, []rule{last}), []rule{last})
}

// requestRules are the http-request rules and redirects of a proxy. next is what comes behind them.
func (h *haproxy) requestRules(p *proxy, next []rule) []rule {
	var out []rule
	if p.locked {
		out = append(out, rule{at: p.at, change: func(d *draft) { d.in.Access = &api.AccessInput{Deny: everybody()} }})
	}
	if l := p.options["forwardfor"]; l.after("header") != "" && !strings.EqualFold(l.after("header"), "X-Real-IP") && !strings.EqualFold(l.after("header"), "X-Forwarded-For") {
		out = append(out, rule{at: l.at, change: func(d *draft) {
			changeField(&d.in.RequestHeaders, "set-header", http.CanonicalHeaderKey(l.after("header")), "{client_ip}")
		}})
	}
	for _, l := range p.requests {
		if l.words[0] != "http-request" && l.words[0] != "redirect" && l.words[0] != "block" {
			l = modern(l)
		}
		action := l.word(1)
		if l.words[0] != "http-request" {
			action = l.words[0]
		}
		refuse := slices.Contains([]string{"deny", "tarpit", "block", "reject", "silent-drop", "auth", "allow"}, action)
		words, when := h.conditions(p, l, refuse)
		if l.words[0] == "http-request" {
			words = words[1:]
		}
		if r, ok := h.request(p, line{l.at, words}, action); ok {
			r.at, r.when = l.at, when
			if action == "allow" { // what follows here is passed over
				r.then = next
			}
			out = append(out, r)
		}
	}
	return out
}

var (
	oldRewrite = regexp.MustCompile(`^\^\(\[\^\\? :?\]\*\)\\? (.*?)(\\? \(\.\*\))?$`)
	oldField   = regexp.MustCompile(`^\^?([A-Za-z0-9-]+):`)
)

// modern is a line of before HAProxy 2.1 as it is written today, or as it was if that is not clear.
func modern(l line) line {
	words := slices.Clone(l.words)
	if to, ok := strings.CutPrefix(l.word(2), "Host: "); ok && strings.HasPrefix(strings.ToLower(l.word(1)), "^host:") {
		return line{l.at, append([]string{"http-request", "set-header", "Host", to}, l.rest(3)...)}
	}
	field := oldField.FindStringSubmatch(l.word(1))
	switch name := l.words[0]; {
	case (name == "reqadd" || name == "rspadd") && field != nil:
		_, value, _ := strings.Cut(l.word(1), ":")
		words = append([]string{"http-request", "add-header", field[1], strings.TrimSpace(value)}, words[2:]...)
	case (name == "reqdel" || name == "reqidel" || name == "rspdel" || name == "rspidel") && field != nil:
		words = append([]string{"http-request", "del-header", field[1]}, words[2:]...)
	case name == "reqrep" || name == "reqirep":
		from := oldRewrite.FindStringSubmatch(l.word(1))
		to, ok := strings.CutPrefix(l.word(2), `\1 `)
		if from == nil || !ok {
			return l
		}
		// The first group was the method, so that the others move.
		to = regexp.MustCompile(`\\([2-9])`).ReplaceAllStringFunc(strings.TrimSuffix(to, `\ \3`), func(s string) string { return `\` + strconv.Itoa(int(s[1]-'1')) })
		words = append([]string{"http-request", "replace-path", from[1], to}, words[3:]...)
	default:
		return l
	}
	return line{l.at, words}
}

// request is what one rule does. ok is false if it was left out.
func (h *haproxy) request(p *proxy, l line, action string) (r rule, ok bool) {
	fail := func(format string, args ...any) (rule, bool) {
		h.add(LeftOut, l.at, format, args...)
		return rule{}, false
	}
	switch action {
	case "deny", "tarpit", "block", "reject", "silent-drop":
		if s := cmp.Or(l.after("deny_status"), l.after("status"), "403"); s != "403" || action == "silent-drop" {
			h.add(Differs, l.at, "clients get 403, or 429 if they ask too often")
		}
		return rule{refuse: true, end: closed}, true
	case "auth":
		h.add(LeftOut, l.at, "passwords are stored as hashes of bcrypt or htpasswd: lbctl set route ID --users-file FILE, and take the addresses out of access.deny; until then nobody comes in")
		return rule{refuse: true, change: func(d *draft) { d.in.Access = &api.AccessInput{Deny: everybody()} }}, true
	case "allow":
		return rule{}, true
	case "redirect":
		to, why := haproxyRedirect(l.words[1:])
		if why != "" {
			return fail("%s", why)
		}
		return rule{end: moved, change: func(d *draft) { d.in.Redirect = &to }}, true
	case "set-header", "add-header", "del-header", "replace-header":
		return h.headerRule(p, l, func(d *draft) **api.HeaderOpsInput { return &d.in.RequestHeaders })
	case "set-path", "replace-path", "replace-uri", "set-uri", "replace-pathq", "set-pathq":
		return h.rewrite(l)
	case "capture", "set-log-level", "track-sc0", "track-sc1", "track-sc2", "set-nice", "wait-for-body", "wait-for-handshake", "normalize-uri", "set-src", "disable-l7-retry":
		h.add(Needless, l.at, itself)
		return rule{}, false
	case "return":
		return fail("a node has no answers of its own but redirects and error pages: have a backend give this one")
	case "replace-value":
		if strings.EqualFold(l.word(1), "host") && l.word(2) == ".*" {
			return h.headerRule(p, line{l.at, []string{"set-header", "Host", l.word(3)}}, nil)
		}
	}
	if strings.HasPrefix(action, "set-var") || strings.HasPrefix(action, "unset-var") { // the conditions that use it say if they cannot be
		h.add(Needless, l.at, itself)
		return rule{}, false
	}
	return fail("%s has no counterpart", action)
}

// headerRule changes fields of requests or answers.
func (h *haproxy) headerRule(p *proxy, l line, ops func(*draft) **api.HeaderOpsInput) (rule, bool) {
	name := http.CanonicalHeaderKey(strings.TrimSuffix(l.word(1), ":"))
	value, ok := headerFormat(l.word(2))
	lower := strings.ToLower(name)
	if l.words[0] != "del-header" && (lower == "x-forwarded-proto" || lower == "x-forwarded-for" || lower == "x-forwarded-host" || lower == "x-real-ip" || lower == "x-forwarded-port" || lower == "x-forwarded-ssl") {
		tls := slices.ContainsFunc(p.binds, func(b bind) bool { return b.tls })
		switch {
		case lower == "x-forwarded-port" || lower == "x-forwarded-ssl":
			h.add(Differs, l.at, "backends get no %s; X-Forwarded-Proto and X-Forwarded-Host say the same", name)
			return rule{}, false
		case lower != "x-forwarded-proto" || value != "https" || tls || len(p.binds) == 0:
			h.add(Needless, l.at, itself)
			return rule{}, false
		}
	}
	switch {
	case l.words[0] == "replace-header":
		h.add(LeftOut, l.at, "fields can be set, added and removed, not edited")
		return rule{}, false
	case !ok:
		h.add(LeftOut, l.at, "the value %s has parts that routes do not know: docs/routing.md lists the variables", l.word(2))
		return rule{}, false
	case lower == "host" && l.words[0] == "set-header":
		return rule{change: func(d *draft) { d.rewrite().Host = value }}, true
	}
	action := l.words[0]
	return rule{change: func(d *draft) { changeField(ops(d), action, name, value) }}, true
}

func (d *draft) rewrite() *api.RewriteInput {
	if d.in.Rewrite == nil {
		d.in.Rewrite = &api.RewriteInput{}
	}
	return d.in.Rewrite
}

// changeField adds a change to those that there are, so that the last one counts.
func changeField(to **api.HeaderOpsInput, action, name, value string) {
	if *to == nil {
		*to = &api.HeaderOpsInput{}
	}
	o := *to
	put := func(m *map[string]string) {
		if *m == nil {
			*m = map[string]string{}
		}
		(*m)[name] = value
	}
	switch action {
	case "set-header":
		delete(o.Add, name)
		put(&o.Set)
	case "add-header":
		put(&o.Add)
	case "del-header":
		delete(o.Set, name)
		delete(o.Add, name)
		o.Remove = append(o.Remove, name)
	}
}

var formatPart = regexp.MustCompile(`%\[([^\]]*)\]|%([a-zA-Z]+)|%%|\{`)

// headerFormat turns a log-format string into a value with our variables.
func headerFormat(s string) (string, bool) {
	ok := true
	out := formatPart.ReplaceAllStringFunc(s, func(part string) string {
		switch part {
		case "%%":
			return "%"
		case "{":
			return "{{"
		case "%[src]", "%ci", "%[src,ipmask(32)]":
			return "{client_ip}"
		case "%[req.hdr(host)]", "%[hdr(host)]", "%[req.hdr(Host)]", "%[hdr(Host)]", "%[req.fhdr(host)]":
			return "{host}"
		case "%[path]":
			return "{path}"
		case "%[unique-id]", "%ID", "%[uuid()]", "%[uuid]":
			return "{request_id}"
		case "%[ssl_c_s_dn]", "%{+Q}[ssl_c_s_dn]":
			return "{tls_client_subject}"
		case "%s":
			return "{backend}"
		}
		ok = false
		return part
	})
	return out, ok && !strings.Contains(out, "%[")
}

// prefixOff is a rewrite that takes a prefix off, in the ways in which people write it.
var prefixOff = regexp.MustCompile(`^\^?(/[A-Za-z0-9_/-]*[A-Za-z0-9_-])(?:/\(\.\*\)\$? /\\1|/\? /|/?\(\.\*\)\$? /?\\1|\(/\|\$\)\(\.\*\)\$? /\\2|/\?\(\.\*\)\$? /\\1|\(/\)\?\(\.\*\)\$? /\\2|/ /)$`)

// rewrite changes the path for the backend.
func (h *haproxy) rewrite(l line) (rule, bool) {
	to, ok := l.word(2), true
	re := l.word(1)
	switch l.words[0] {
	case "set-path", "set-uri", "set-pathq":
		re, to = "^.*$", l.word(1)
		if rest, found := strings.CutPrefix(to, "%[path,regsub("); found { // the common way before replace-path
			from, with, _ := strings.Cut(strings.TrimSuffix(rest, ")]"), ",")
			re, to = strings.Trim(from, `"'`), strings.Trim(strings.SplitN(with, ",", 2)[0], `"'`)
		} else if front, found := strings.CutSuffix(to, "%[path]"); found {
			re, to = "^", front
		}
	}
	if strip := prefixOff.FindStringSubmatch(re + " " + to); strip != nil {
		return rule{change: func(d *draft) { d.rewrite().StripPrefix = strip[1] }}, true
	}
	if l.words[0] == "replace-path" { // which puts the new text in the place of the whole path
		if re, ok = whole(re, false); ok {
			re = "^(?:" + re + ")$"
		}
	}
	expr, err := regexp.Compile(re)
	to = regexp.MustCompile(`\\([0-9])`).ReplaceAllString(strings.ReplaceAll(to, "$", "$$"), "$${$1}")
	if err != nil || strings.ContainsAny(to, "%? ") {
		ok = false
	}
	if !ok {
		h.add(LeftOut, l.at, "the new path has parts that routes do not know: see rewrite in docs/routing.md")
		return rule{}, false
	}
	return rule{
		can: func(_ match, d *draft) string {
			if d.in.Rewrite != nil && d.in.Rewrite.Regex+d.in.Rewrite.StripPrefix != "" {
				return "a route rewrites the path once: put both into one expression"
			}
			return ""
		},
		change: func(d *draft) {
			w := d.rewrite()
			w.Regex, w.Replacement = expr.String(), to
		},
	}, true
}

// answerRules change answers of backends.
func (h *haproxy) answerRules(p *proxy) []rule {
	var out []rule
	for _, l := range p.answers {
		if strings.HasPrefix(l.words[0], "rsp") {
			l = modern(l)
		}
		if len(l.words) > 2 && slices.Contains([]string{"set-header", "add-header", "del-header", "replace-header"}, l.word(1)) {
			words, when := h.conditions(p, l, false)
			for _, t := range when { // a header of answers over TLS, such as HSTS, does no harm on others
				for i := range t {
					if t[i].on != nil {
						t[i].on = func(listener) bool { return !t[i].not }
					}
				}
			}
			if r, ok := h.headerRule(p, line{l.at, words[1:]}, func(d *draft) **api.HeaderOpsInput { return &d.in.ResponseHeaders }); ok {
				r.at, r.when = l.at, when
				out = append(out, r)
			}
			continue
		}
		if !strings.HasPrefix(l.word(1), "set-var") {
			h.add(LeftOut, l.at, "of answers fields can be set, added and removed")
		}
	}
	return out
}
