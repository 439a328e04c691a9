package importer

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// sample is the value that an ACL tests: a fetch and its converters.
type sample struct {
	text       string // as written in the configuration
	fetch, arg string
	operator   string // the match method, from a suffix such as _beg
	converted  bool
	lower      bool
	decoded    bool
	original   bool // the value comes from a variable that was set before any rule modified the request
}

var (
	sampleForm    = regexp.MustCompile(`^([a-z0-9_.]+?)(?:_(beg|end|sub|dir|dom|reg))?(?:\(([^)]*)\))?((?:,[a-z_0-9]+(?:\([^)]*\))?)*)$`)
	converterForm = regexp.MustCompile(`[a-z_0-9]+(?:\([^)]*\))?`)
	// throttleForm matches the counters that are used to limit load. These counters do not control access.
	throttleForm = regexp.MustCompile(`^(sc[0-2]?|src|fe|be)_(conn|sess|http_req|http_err|http_fail|bytes_in|bytes_out)(_rate|_cur)?$`)
)

// parseSample parses a fetch with its converters. It reports false for an unknown converter.
func (p *proxy) parseSample(text string) (s sample, ok bool) {
	if name, rest, ok := strings.Cut(text, ")"); ok && strings.HasPrefix(name, "var(") && p.vars[name[len("var("):]] != "" {
		text, s.original = p.vars[name[len("var("):]]+rest, true
	}
	if len(text) > maxPattern {
		return s, false
	}
	f := sampleForm.FindStringSubmatch(text)
	if f == nil {
		return s, false
	}
	s.text = text
	s.fetch, s.operator, s.arg, s.converted = strings.TrimPrefix(f[1], "req."), f[2], f[3], f[4] != ""
	isHostname := strings.EqualFold(s.arg, "host") && strings.HasSuffix(s.fetch, "hdr")
	for _, converter := range converterForm.FindAllString(f[4], -1) {
		switch {
		case converter == "lower":
			s.lower = true
		case isHostname && (converter == "host_only" || converter == "field(1,:)" || converter == "word(1,:)"):
		case s.fetch == "path" && !s.decoded && (converter == "url_dec" || converter == "url_dec()"):
			s.decoded = true
		default:
			return s, false
		}
	}
	return s, true
}

// parseTest parses one HAProxy ACL expression: a sample fetch, flags and patterns. The expression is true if any of the
// returned conditions is true.
func (h *haproxy) parseTest(p *proxy, at Place, words []string) []literal {
	if len(words) == 0 {
		reject(at, "the condition is empty")
	}
	if p.tcp != nil {
		return p.tcp.parseTest(p, at, words)
	}
	h.spend(costRoute + line{words: words}.cost())
	unknown := func(format string, args ...any) []literal { return []literal{{unknown: fmt.Sprintf(format, args...)}} }
	if slices.ContainsFunc(words, unsetVariable.MatchString) {
		return unknown("the condition uses an environment variable that is not set")
	}
	s, ok := p.parseSample(words[0])
	if !ok {
		return unknown("routes cannot test %.60s", words[0])
	}
	if s.fetch == "capture.req.uri" && !h.capturesURI(p) {
		return unknown("HAProxy may leave capture.req.uri empty in a frontend without option httplog, and in its tcp-request rules. Test pathq instead, and import again")
	}
	groups, why := h.patterns(at, words[1:])
	if why != "" {
		return unknown("%s", why)
	}
	var either []literal
	for _, t := range groups {
		if t.operator == "" && s.operator != "" && s.converted { // HAProxy ignores a suffix such as _beg if the fetch has converters
			return unknown("add -m %s to the condition on %.60s", s.operator, words[0])
		}
		t.operator = cmp.Or(t.operator, s.operator)
		if s.lower && !t.fold && slices.ContainsFunc(t.values, func(v string) bool { return v != strings.ToLower(v) }) {
			return unknown("the pattern contains uppercase letters, but %.60s is always lowercase", words[0])
		}
		if t.operator != "reg" && slices.ContainsFunc(t.values, func(v string) bool { return strings.Contains(v, `\`) }) {
			return unknown("the importer does not recognize the escape sequences in this pattern")
		}
		t.fold = t.fold || s.lower
		l := h.fetch(p, s, t)
		l.original = s.original || s.fetch == "capture.req.uri" || s.fetch == "ssl_fc_sni"
		either = append(either, l)
	}
	return either
}

// requestLineFormat matches the variables of a log format that need the request line.
var requestLineFormat = regexp.MustCompile(`%(\{[^}]*\})?(r|HM|HPO?|HQ|HU|HV)\b`)

// capturesURI reports whether capture.req.uri certainly has a value in the rules of p. HAProxy captures the request
// line only for the log of a frontend, so the rules of a backend depend on all frontends.
func (h *haproxy) capturesURI(p *proxy) bool {
	if p.words[0] != "backend" {
		return p.logsRequestLine
	}
	h.spend(costVisit * len(h.proxies))
	return !slices.ContainsFunc(h.proxies, func(o *proxy) bool {
		return o.words[0] != "backend" && o.mode.word(1) != "tcp" && !o.logsRequestLine
	})
}

// beforeCapture returns a copy of p for translating its tcp-request rules. In a frontend, they run before HAProxy
// captures the request line.
func (p *proxy) beforeCapture() *proxy {
	early := *p
	early.logsRequestLine = false
	early.parsed = map[string][]literal{}
	return &early
}

// noteLogFormat records whether a line that sets the log format includes the request line. The last such line applies.
func (p *proxy) noteLogFormat(l line) {
	switch {
	case l.word(0) == "log-format":
		p.logsRequestLine = requestLineFormat.MatchString(l.word(1))
	case l.word(0) != "option":
	case l.word(1) == "httplog", l.word(1) == "httpslog":
		p.logsRequestLine = true
	case l.word(1) == "tcplog":
		p.logsRequestLine = false
	}
}

// patterns parses the flags and patterns of an ACL expression. The -i flag applies only to the patterns after it, so
// the result may have a case-sensitive and a case-insensitive group.
func (h *haproxy) patterns(at Place, words []string) (groups []comparison, why string) {
	t := comparison{builder: h.builder, at: at}
	for ; len(words) > 0 && strings.HasPrefix(words[0], "-"); words = words[1:] {
		flag, arg := words[0], ""
		if flag == "--" {
			words = words[1:]
			break
		}
		if (flag == "-m" || flag == "-f" || flag == "-u") && len(words) > 1 {
			words = words[1:]
			arg = words[0]
		}
		switch flag {
		case "-i":
			if len(t.values) > 0 {
				groups = append(groups, t)
			}
			t.fold, t.values = true, nil
		case "-m":
			t.operator = arg
		case "-f":
			text, err := h.read(arg)
			if err != nil {
				return nil, fmt.Sprintf("cannot read %s. Run the import on the host that has the file", arg)
			}
			for s := range strings.Lines(text) {
				if s = strings.TrimLeft(strings.TrimRight(s, "\r\n"), " \t"); s != "" && s[0] != '#' {
					h.spend(2 * costVisit)
					t.values = append(t.values, s)
				}
			}
		case "-n", "-u":
		default:
			return nil, fmt.Sprintf("the importer does not recognize the flag %.20s", flag)
		}
	}
	t.values = append(t.values, words...)
	return append(groups, t), ""
}

// fetch translates a comparison with an HAProxy sample fetch. A fetch that this function does not handle yields an
// untranslatable condition.
func (h *haproxy) fetch(p *proxy, s sample, t comparison) literal {
	if l, ok := h.connectionFetch(p, s, t); ok && !s.converted {
		return l
	}
	switch {
	case s.fetch == "http_auth" || s.fetch == "http_auth_group":
		return loginTest(s, t)
	case s.fetch == "body_size" || s.fetch == "hdr_val" && strings.EqualFold(s.arg, "Content-Length"):
		return bodySizeTest(s, t)
	}
	t.operator = cmp.Or(t.operator, "str")
	switch s.fetch {
	case "path":
		if s.decoded {
			return t.path()
		}
		return t.rawPath()
	case "url", "pathq", "capture.req.uri":
		return t.target()
	case "base":
		return t.base()
	case "method":
		return t.method()
	case "hdr":
		return t.headerList(s.arg)
	case "fhdr":
		return t.header(s.arg)
	case "ssl_fc_sni":
		l := t.host()
		l.tls = true
		return l
	case "url_param", "urlp":
		return t.parameter(s.arg)
	case "cook":
		if tokenForm.MatchString(s.arg) {
			return t.cookie(regexp.QuoteMeta(s.arg))
		}
	}
	return literal{unknown: fmt.Sprintf("routes cannot test %.60s", s.text)}
}

// bodySizeTest translates a comparison with the size of the request body. Only a rule that rejects requests can use the
// condition.
func bodySizeTest(s sample, t comparison) literal {
	l := literal{unknown: "routes can test the size of the body only to reject larger requests. Run lbctl set route ID --max-body SIZE"}
	if len(t.values) != 2 || s.converted || t.operator != "" && t.operator != "int" {
		return l
	}
	switch n, err := strconv.ParseInt(t.values[1], 10, 51); {
	case err == nil && t.values[0] == "gt":
		l.maxBody = n
	case err == nil && t.values[0] == "ge":
		l.maxBody = n - 1
	}
	return l
}

// connectionFetch translates the fetches that return a boolean, a number or an address.
func (h *haproxy) connectionFetch(p *proxy, s sample, t comparison) (l literal, ok bool) {
	switch s.fetch {
	case "always_true", "always_false":
		return constant(s.fetch == "always_true"), t.operator == "" && len(t.values) == 0
	case "ssl_fc":
		return literal{on: func(on listener) bool { return on.tls }}, (t.operator == "" || t.operator == "bool") && len(t.values) == 0
	case "dst_port":
		holds, ok := t.integer()
		return literal{on: func(on listener) bool { return holds(on.port) }}, ok
	case "src":
		list := strings.Fields(strings.Join(t.values, " "))
		h.spend(costVisit * len(list))
		if l.from, ok = parseClients(list); len(list) == 0 {
			l = constant(false)
		}
		return l, ok && (t.operator == "" || t.operator == "ip")
	case "hdr_cnt", "fhdr_cnt":
		return t.headerCount(s.arg)
	case "nbsrv", "srv_is_up", "connslots", "queue", "avg_queue":
		return literal{skip: "routes cannot test the state of a pool. To fail over to another pool, run lbctl set pool ID --fallback POOL"}, true
	case "rand":
		return literal{skip: "to send a share of the requests to another pool, run lbctl set route ID --split POOL=WEIGHT"}, true
	}
	if throttleForm.MatchString(s.fetch) && len(t.values) == 2 && (t.values[0] == "gt" || t.values[0] == "ge") && number(t.values[1]) > 0 {
		return h.throttle(p, s.fetch, number(t.values[1])), true
	}
	return l, false
}

// integer parses the comparison's values as HAProxy integer patterns, such as "ge 5" or "1:10", and returns a function
// that tests a number against them.
func (t comparison) integer() (holds func(int) bool, ok bool) {
	const most = 1 << 30
	var ranges [][2]int
	op := "eq"
	for _, v := range t.values {
		if slices.Contains([]string{"eq", "ge", "gt", "le", "lt"}, v) {
			op = v
			continue
		}
		first, last, isRange := strings.Cut(v, ":")
		from, err := strconv.Atoi(cmp.Or(first, "0"))
		to, err2 := strconv.Atoi(cmp.Or(last, strconv.Itoa(most)))
		if err != nil || err2 != nil || from > most || isRange && op != "eq" {
			return nil, false
		}
		if !isRange {
			to = from
		}
		ranges = append(ranges, map[string][2]int{"eq": {from, to}, "ge": {from, most}, "gt": {from + 1, most}, "le": {0, from}, "lt": {0, from - 1}}[op])
	}
	holds = func(n int) bool {
		t.spend(len(ranges))
		return slices.ContainsFunc(ranges, func(r [2]int) bool { return r[0] <= n && n <= r[1] })
	}
	return holds, t.operator == "" || t.operator == "int"
}

// headerCount translates an hdr_cnt comparison if it only tests whether the header is present.
func (t comparison) headerCount(name string) (l literal, ok bool) {
	holds, ok := t.integer()
	if name = strings.ToLower(name); !ok || len(t.values) > 2 {
		return l, false
	}
	// lbnode forwards at most one Host or Content-Length header, so their count is always 0 or 1.
	single := name == "host" || name == "content-length"
	if !single && !slices.Contains([]string{"0", "eq 0", "le 0", "lt 1", "gt 0", "ge 1"}, strings.Join(t.values, " ")) {
		return l, false
	}
	if holds(0) == holds(1) {
		return constant(holds(0)), true
	}
	t.operator = "found"
	l = t.header(name)
	l.not = holds(0)
	return l, true
}

// throttle translates an ACL that tests whether a connection count or request rate exceeds n.
func (h *haproxy) throttle(p *proxy, counter string, n int) literal {
	if strings.HasSuffix(counter, "_conn_cur") {
		return literal{node: "--max-connections-per-client " + strconv.Itoa(n)}
	}
	h.spend(len(h.proxies))
	for _, o := range append([]*proxy{p}, h.proxies...) {
		h.spend(o.set["stick-table"].cost())
		_, rest, _ := strings.Cut(o.set["stick-table"].after("store"), "http_req_rate(")
		period, _, _ := strings.Cut(rest, ")")
		if d, ok := parseDuration(period, time.Millisecond); ok && d > 0 && strings.HasSuffix(counter, "_http_req_rate") {
			return literal{rate: float64(n) / d.Seconds(), burst: n}
		}
	}
	return literal{skip: "routes limit only the request rate. To set a limit, run lbctl set route ID --rate-limit N --rate-per client_ip"}
}
