package importer

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/lbnode/lbnode/api"
)

// requestPhases holds a proxy's request rules by phase. A rule with a non-nil then field is an allow or accept rule,
// which skips the rest of its phase.
type requestPhases [phaseRedirect + 1][]rule

// then returns the rules of all phases, followed by next.
func (p *requestPhases) then(next []rule) []rule {
	for _, rules := range slices.Backward(p[:]) {
		for i := range rules {
			if rules[i].then != nil {
				rules[i].then = append([]rule{}, next...)
			}
		}
		next = slices.Concat(rules, next)
	}
	return next
}

// requestRules translates the rules of a proxy that act on requests. p is the frontend front or one of its backends.
func (h *haproxy) requestRules(front, p *proxy) *requestPhases {
	out := &requestPhases{phaseRedirect: h.statsRule(p)}
	if p == front {
		out[phaseHTTP] = h.monitorRule(p)
	}
	lines := slices.Clone(p.requests)
	slices.SortStableFunc(lines, func(a, b line) int { return phaseOf(a) - phaseOf(b) })
	var changes []string // the earlier actions that modify the request
	var tracked []term   // conditions of the earlier track-sc actions, which count requests in stick tables
	skippable := false
	early := p.beforeCapture()
	for _, l := range lines {
		h.spendAt(l.at, l.cost())
		if l.words[0] == "tcp-request" && l.word(1) == "inspect-delay" {
			h.add(Needless, l.at, notNeeded)
			continue
		}
		scope := p
		if phaseOf(l) <= phaseContent {
			scope = early
		}
		words, when := h.conditions(scope, actionOf(l))
		if len(words) == 0 {
			reject(l.at, "the rule has no action")
		}
		if name, ok := strings.CutPrefix(words[0], "set-var("); ok && p.words[0] != "backend" && when == nil && len(words) == 2 && !skippable {
			h.recordVariable(scope, strings.TrimSuffix(name, ")"), words[1], changes)
			clear(p.parsed)
		}
		if strings.HasPrefix(words[0], "track-sc") {
			tracked = append(tracked, h.both(when, nil)...)
		}
		if words[0] == "auth" {
			out[phaseOf(l)] = append(out[phaseOf(l)], h.authRule(line{l.at, words}, when))
			continue
		}
		if slices.Contains(rejectingActions, words[0]) && anyLiteral(when, func(l literal) bool { return l.maxBody > 0 }) {
			var limits []rule
			limits, when = h.bodyLimits(l.at, when)
			if out[phaseOf(l)] = append(out[phaseOf(l)], limits...); len(when) == 0 {
				continue
			}
		}
		if words[0] == "redirect" && strings.Contains(strings.Join(words, " "), "%[capture.req.uri]") && !h.capturesURI(p) {
			h.add(Differs, l.at, "HAProxy may leave capture.req.uri empty in a frontend without option httplog. A route always redirects with the path and query")
		}
		r := h.action(line{l.at, words})
		if r.at, r.when = l.at, when; tracked != nil && r.rejects && anyLiteral(when, func(l literal) bool { return l.rate > 0 && !l.not }) {
			r.when = h.both(when, tracked)
		}
		if skippable = skippable || words[0] == "allow"; r.changesRequest() {
			changes = append(changes, strings.ToLower(strings.Join(words, " ")))
		}
		if r.change != nil || r.lock != nil || r.then != nil || r.end != pending {
			out[phaseOf(l)] = append(out[phaseOf(l)], r)
		}
	}
	finally := h.responseRules("http-after-response", front, p)
	for phase, rules := range out {
		for i, r := range rules {
			if r.end == responded || r.end == redirected {
				rules[i].finally = finally
			}
		}
		out[phase] = h.resolveAllows(rules)
	}
	return out
}

// rejectingActions lists the actions that end a request with an error.
var rejectingActions = []string{"deny", "tarpit", "reject", "silent-drop"}

// bodyLimits returns a rule that sets max_body for each alternative of a rejecting rule's condition that tests the size
// of the body. It also returns the remaining alternatives.
func (h *haproxy) bodyLimits(at Place, when []term) (limits []rule, rest []term) {
	for _, t := range when {
		i := slices.IndexFunc(t, func(l literal) bool { return l.maxBody > 0 && !l.not })
		if i < 0 {
			rest = append(rest, t)
			continue
		}
		h.add(Differs, at, "requests with a larger body get 413, even if they have no Content-Length header")
		size := t[i].maxBody
		limits = append(limits, rule{at: at, when: []term{slices.Delete(slices.Clone(t), i, i+1)}, change: func(d *draft) {
			d.in.MaxBody = min(cmp.Or(d.in.MaxBody, size), size)
		}})
	}
	return limits, rest
}

// monitorRule returns a rule that responds to the requests for a frontend's monitor-uri.
func (h *haproxy) monitorRule(p *proxy) []rule {
	l := p.set["monitor-uri"]
	if l.words == nil {
		return nil
	}
	if !isPlain(l.word(1)) {
		h.add(LeftOut, l.at, noMonitor)
		return nil
	}
	h.add(Differs, l.at, "the route responds with 200 whatever the query, even while the node drains. To check a node's readiness, use GET /readyz on its admin API")
	r := respondRule(l.at, api.RespondInput{Status: 200, Body: "OK\n"})
	r.when = []term{{comparison{builder: h.builder, at: l.at, operator: "str", values: l.words[1:2]}.rawPath()}}
	return []rule{r}
}

const noMonitor = "this line has no equivalent. To check a node's readiness, use GET /readyz on its admin API"

func (r rule) changesRequest() bool { return r.change != nil && r.end == pending }

// resolveAllows translates the allow rules that follow the last request-modifying rule. If an allow rule applies only
// to certain clients, it is removed and its negated condition is added to the subsequent rules. That turns a later deny
// rule into an access list.
func (h *haproxy) resolveAllows(rules []rule) []rule {
	for i := len(rules) - 1; i >= 0 && !rules[i].changesRequest(); i-- {
		switch r := &rules[i]; {
		case r.then == nil:
		case anyLiteral(r.when, func(l literal) bool { return l.from != nil }):
			for k := i + 1; k < len(rules); k++ {
				rules[k].when = h.both(rules[k].when, h.negateTerms(r.when))
			}
			rules = slices.Delete(rules, i, i+1)
		default: // an untranslatable allow rule can be skipped, since that only rejects more requests
			r.fallback = ignore
		}
	}
	return rules
}

// recordVariable records which sample a variable holds, provided that only one line sets the variable and no earlier
// action modifies the sample.
func (h *haproxy) recordVariable(p *proxy, name, text string, changes []string) {
	s, ok := p.parseSample(text)
	if s.fetch == "capture.req.uri" && !h.capturesURI(p) {
		return
	}
	concerns := func(change string) bool {
		h.spend(costVisit + len(change))
		words := line{words: strings.Fields(change)}
		if !strings.HasSuffix(words.word(0), "-header") {
			return true
		}
		return strings.EqualFold(words.word(1), s.arg) || words.word(1) == "host" || words.word(1) == "cookie"
	}
	if ok && !s.original && s.fetch != "src" && h.assigned[name] == 1 && !slices.ContainsFunc(changes, concerns) {
		p.vars[name] = text
		clear(p.parsed)
	}
}

// The phases of request rules. HAProxy evaluates them in this order, whatever their order in the file.
const (
	phaseConnection = iota
	phaseSession
	phaseContent
	phaseHTTP
	phaseRedirect
)

func phaseOf(l line) int {
	switch l.words[0] {
	case "tcp-request":
		return max(slices.Index([]string{"connection", "session", "content"}, l.word(1)), phaseConnection)
	case "redirect":
		return phaseRedirect
	}
	return phaseHTTP
}

// actionOf strips the leading keywords, such as "http-request", so that the line starts with its action.
func actionOf(l line) line {
	return line{l.at, l.rest(map[string]int{"tcp-request": 2, "http-request": 1}[l.words[0]])}
}

// isBookkeeping reports whether an action only sets a variable or updates a counter. Conditions that read the value are
// checked separately.
func isBookkeeping(action string) bool {
	return slices.ContainsFunc([]string{"set-var", "unset-var", "track-sc", "sc-inc-gpc", "sc-set-gpt"}, func(prefix string) bool { return strings.HasPrefix(action, prefix) })
}

// harmlessActions lists the request actions that cannot affect access.
var harmlessActions = strings.Fields(`capture set-log-level set-nice set-mark set-tos set-priority-class set-priority-offset wait-for-body
	wait-for-handshake normalize-uri disable-l7-retry strict-mode`)

// action translates the action of a request rule. An unrecognized action locks the affected routes so that they return
// 403.
func (h *haproxy) action(l line) rule {
	switch action := l.words[0]; action {
	case "deny", "tarpit", "reject", "silent-drop", "return":
		if with, ok := h.fixedResponse(l); ok {
			if action == "deny" && with.Body == "" {
				h.add(Differs, l.at, "the response has this status, but not HAProxy's error page")
			}
			return respondRule(l.at, with)
		}
		if action == "return" && number(l.after("status")) < 400 {
			return h.lockRule(l.at, "a route's fixed response must be a string or a file, without variables. Run lbctl set route ID --pool '' --respond STATUS")
		}
		if action != "deny" || len(l.words) > 1 {
			h.add(Differs, l.at, otherStatus)
		}
		return rejectRule(l.at)
	case "allow", "accept":
		return rule{then: []rule{}}
	case "redirect":
		to, why := haproxyRedirect(l.words[1:])
		if why != "" {
			return h.lockRule(l.at, "%s", why)
		}
		return rule{end: redirected, conflict: redirectsUnchanged, change: func(d *draft) { d.in.Redirect = &to }}
	case "set-header", "add-header", "del-header":
		return h.headerRule(l)
	case "replace-header", "replace-value":
		if strings.EqualFold(l.word(1), "host") && l.word(2) == ".*" {
			return h.headerRule(line{l.at, []string{"set-header", "Host", l.word(3)}})
		}
		return h.lockRule(l.at, "routes can set, add and remove headers, but not edit them. Make sure that it is safe for the backend to receive the client's value")
	case "set-path", "replace-path", "replace-uri", "set-uri", "replace-pathq", "set-pathq":
		return h.rewrite(l)
	case "set-src", "expect-proxy":
		h.add(OnNodes, l.at, "start each node with --trusted-proxies ADDRESS or --proxy-protocol-from ADDRESS, listing the proxies that report the client's address")
		proxied := func(d *draft) { d.proxied = &l.at }
		return rule{change: proxied, fallback: proxied}
	case "cache-use", "early-hint", "set-timeout", "set-bandwidth-limit":
		h.add(LeftOut, l.at, "%s is not supported", action)
		return rule{}
	}
	if strings.HasPrefix(l.words[0], "track-sc") && l.word(1) != "src" {
		h.add(Differs, l.at, "imported rate limits count requests per client address. To change that, run lbctl set route ID --rate-per KEY")
		return rule{}
	}
	if isBookkeeping(l.words[0]) || slices.Contains(harmlessActions, l.words[0]) {
		h.add(Needless, l.at, notNeeded)
		return rule{}
	}
	return h.lockUnknown(l.at, l.words[0])
}

// fixedResponse parses a return action, or a deny action with its own status or body. It reports false for any other
// action, and for a response that depends on the request or comes from an errorfile.
func (h *haproxy) fixedResponse(l line) (api.RespondInput, bool) {
	with := api.RespondInput{Status: 200, Headers: map[string]string{}}
	denies := l.words[0] == "deny"
	if denies {
		with.Status = 403
	}
	ok := denies || l.words[0] == "return"
	for i := 1; ok && i < len(l.words); i += 2 {
		switch value := l.word(i + 1); l.words[i] {
		case "status", "deny_status":
			with.Status = number(value)
		case "content-type":
			with.Headers["Content-Type"] = value
		case "string":
			with.Body = value
		case "lf-string":
			with.Body, ok = value, !strings.Contains(value, "%")
		case "file":
			text, err := h.read(value)
			with.Body, ok = text, err == nil && utf8.ValidString(text)
		case "hdr":
			i++
			_, repeated := with.Headers[value]
			with.Headers[value], ok = l.word(i+1), !repeated && !strings.Contains(l.word(i+1), "%")
		default:
			ok = false
		}
	}
	return with, ok && (!denies || with.Status != 403 || with.Body != "")
}

// redirectsUnchanged checks whether a redirect can be added to route d. It returns "" if so, and an explanation if an
// earlier rule has already rewritten the request.
func redirectsUnchanged(d *draft) string {
	if d.in.Rewrite != nil {
		return "routes cannot redirect a request whose host or path an earlier rule has changed. Move the redirect before that rule"
	}
	return ""
}

// statsRule returns a rule that rejects requests for the statistics page, so that they do not reach a backend.
func (h *haproxy) statsRule(p *proxy) []rule {
	if p.stats == nil {
		return nil
	}
	h.add(Differs, p.stats.at, noStats)
	path, query, hasQuery := strings.Cut(cmp.Or(p.statsURI, "/haproxy?stats"), "?")
	t := comparison{builder: h.builder, at: p.stats.at, operator: "beg", values: []string{path}}
	if !hasQuery {
		return []rule{rejectRule(p.stats.at, t.rawPath())}
	}
	t.operator = "str"
	page := term{t.rawPath()}
	if name, _, _ := strings.Cut(query, "="); tokenForm.MatchString(name) {
		page = append(page, literal{any: []match{{query: map[string]string{name: "*"}}}})
	}
	return []rule{rejectRule(p.stats.at, page...)}
}
