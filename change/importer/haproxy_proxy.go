package importer

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
)

// proxy is a frontend, a backend, or both (listen).
type proxy struct {
	section
	inherited []line // the lines of the defaults section
	name      string

	mode          line
	binds         []bind
	bindCache     []line // the result of [proxy.bindLines]
	acls          map[string][]line
	parsed        map[string][]literal // ACLs that have been translated
	vars          map[string]string    // maps each HAProxy variable to the sample fetch that it holds, such as "path"
	set           map[string]line      // settings by name; a later line overrides an earlier one
	options       map[string]line
	requests      []line // request rules, in file order
	useBackends   []line // use_backend lines
	useServers    []line // use-server lines
	responses     []line // response rules
	checks        []line
	servers       []line
	defaultServer []string // default-server options
	stats         *line
	statsURI      string
	targets       map[*proxy][]rule // the translated rules of each backend that this proxy uses
	locks         []rule            // rules that block routes because of unrecognized lines
	hosts         []string          // listen addresses

	logsRequestLine bool // see [haproxy.capturesURI]

	pool     string // the pool's ID, or empty if the pool has not been created yet
	poolPort int    // the port that servers without a port have in that pool; see [haproxy.poolByPort]

	tcp     *tcpFrontend      // if set, conditions test a connection of this frontend instead of a request
	subsets map[string]*proxy // the results of [proxy.subset], by name
}

type bind struct {
	listener
	at     Place
	hosts  []string
	guards []rule // the access rules of a TCP frontend that forwards to this section
}

// sites translates all proxy sections and returns the routes of each listener.
func (h *haproxy) sites() []site {
	var fronts []*proxy
	for _, p := range h.proxies {
		p.set, p.options, p.targets = map[string]line{}, map[string]line{}, map[*proxy][]rule{}
		for _, l := range slices.Concat(p.inherited, p.lines) {
			h.spendAt(l.at, l.cost())
			h.directive(p, l)
			p.noteLogFormat(l)
		}
		if l := p.set["disabled"]; l.words != nil { // the lock applies if another section uses p as its backend
			p.locks = append(p.locks, h.lockRule(l.at, "this section is disabled. To serve it, remove this line and import again"))
		}
	}
	var web, tcp []*proxy
	for _, p := range h.proxies {
		switch {
		case p.words[0] == "backend", p.set["disabled"].words != nil:
		case h.isHTTP(p):
			web = append(web, p)
			h.noteHTTPS(p)
		case p.mode.word(1) == "" || p.mode.word(1) == "tcp":
			tcp = append(tcp, p)
		default:
			h.add(LeftOut, p.mode.at, "lbnode supports only the modes http and tcp. Keep this section in HAProxy")
		}
	}
	for _, p := range tcp {
		h.streamPortsOf(p)
	}
	h.addStreams() // must come first: a TCP frontend can move an HTTPS frontend to another port
	for _, p := range web {
		switch {
		case p.stats != nil && len(p.servers)+len(p.useBackends) == 0 && p.set["default_backend"].words == nil:
			h.add(Differs, p.stats.at, noStats)
			if l := p.set["monitor-uri"]; l.words != nil {
				h.add(LeftOut, l.at, noMonitor)
			}
		default:
			for _, l := range p.bindLines() {
				h.bind(p, l)
			}
			fronts = append(fronts, p)
		}
	}
	// If several frontends share a port, the first one gets the requests, so sort frontends that bind only internal
	// addresses last.
	slices.SortStableFunc(fronts, func(a, b *proxy) int { return int(widestReach(b.hosts) - widestReach(a.hosts)) })
	var out []site
	at := map[listener]int{}
	for _, p := range fronts {
		if len(p.binds) == 0 {
			continue
		}
		rules := h.frontRules(p)
		for _, b := range p.binds {
			h.spend(costVisit * len(rules))
			entries := h.compile(slices.Concat(h.lockInternalSite(b.at, b.hosts), b.guards, rules), b.listener)
			if i, ok := at[b.listener]; ok {
				h.add(LeftOut, p.at, "another frontend uses the same port on a different address. Routes apply to all addresses of a node, so that frontend's routes match first. Give the two frontends different hosts")
				h.spend(costVisit * len(out[i].entries))
				out[i].entries = append(withoutUnrouted(out[i].entries), entries...)
				continue
			}
			at[b.listener] = len(out)
			out = append(out, site{b.listener, entries, b.at})
		}
	}
	return out
}

const noStats = "there is no statistics page. Use http://NODE:9080/ui/, `lbctl top` or /metrics instead"

func withoutUnrouted(list []entry) []entry {
	return slices.DeleteFunc(list, func(e entry) bool { return e.end == unrouted })
}

// isHTTP reports whether a frontend is imported as routes instead of streams. HAProxy defaults to TCP mode, which also
// works for HTTP, so without a mode line isHTTP decides by the other settings.
func (h *haproxy) isHTTP(p *proxy) bool {
	var modes []string // the modes of the frontend's backends
	for _, l := range append(slices.Clip(p.useBackends), p.set["default_backend"]) {
		if b := h.backend[l.word(1)]; b != nil {
			modes = append(modes, b.mode.word(1))
		}
	}
	mode := p.mode.word(1)
	switch {
	case mode == "http", p.stats != nil && len(p.servers)+len(modes) == 0:
		return true
	case slices.ContainsFunc(p.lines, func(l line) bool { return slices.ContainsFunc(l.words, helloFetch.MatchString) }):
		return false
	case len(p.servers) == 0 && slices.Equal(slices.Compact(modes), []string{"http"}): // HAProxy switches to HTTP for such backends
		return true
	case mode != "" || slices.Contains(modes, "tcp"):
		return false
	}
	return slices.ContainsFunc([]string{"httplog", "forwardfor", "httpclose", "http-server-close"}, func(o string) bool { return p.options[o].words != nil }) ||
		slices.ContainsFunc(p.bindLines(), func(l line) bool { return strings.HasSuffix(l.word(1), ":80") }) ||
		slices.ContainsFunc(p.requests, func(l line) bool { return l.words[0] != "tcp-request" }) ||
		slices.ContainsFunc(p.lines, func(l line) bool {
			return slices.ContainsFunc(l.rest(2), requestFetch.MatchString) && l.words[0] != "server"
		}) ||
		p.set["cookie"].words != nil
}

var (
	helloFetch   = regexp.MustCompile(`\breq[._]ssl_`)
	requestFetch = regexp.MustCompile(`^(req\.)?(path|url|hdr)($|[_(,])`)
)

// noteHTTPS records the addresses at which other sections can reach an HTTPS frontend.
func (h *haproxy) noteHTTPS(p *proxy) {
	for _, l := range p.bindLines() {
		for address := range strings.SplitSeq(l.word(1), ",") {
			if local := localAddress(address); local != "" && slices.Contains(l.words, "ssl") {
				h.ownHTTPS[local] = true
			}
		}
	}
}

// ignored lists the settings that concern only HAProxy itself, or that describe lbnode's default behavior.
var ignored = strings.Fields(`log description id capture log-format log-format-sd log-tag unique-id-format unique-id-header hash-balance-factor
	http-reuse fullconn max-keep-alive-queue load-server-state-from-file server-state-file-name grace persist email-alert error-log-format declare
	guid nbproc bind-process backlog rate-limit clitcpka-cnt clitcpka-idle clitcpka-intvl srvtcpka-cnt srvtcpka-idle srvtcpka-intvl tcpka
	default-dh-param redispatch log-steps hash-preserve-affinity`)

// unsupported lists the settings that lbnode does not support and that cannot affect access.
var unsupported = strings.Fields(`source external-check force-persist ignore-persist dynamic-cookie-key max-session-srv-conns rspadd rspdel rspidel rspirep rsprep`)

// harmlessOptions lists the options that cannot affect access.
var harmlessOptions = strings.Fields(`abortonclose accept-invalid-http-request accept-invalid-http-response allbackups checkcache clitcpka contstats
	disable-h2-upgrade dontlog-normal dontlognull external-check forceclose forwarded forwardfor h1-case-adjust-bogus-client h1-case-adjust-bogus-server
	http-buffer-request http-ignore-probes http-keep-alive http-no-delay http-pretend-keepalive http-server-close http-tunnel http-use-htx
	http-use-proxy-header httpchk httpclose httplog httpslog idle-close-on-response independent-streams ldap-check log-health-checks log-separate-errors
	logasap mysql-check nolinger originalto persist pgsql-check prefer-last-server redis-check redispatch smtpchk socket-stats splice-auto splice-request
	splice-response spop-check srvtcpka ssl-hello-chk tcp-check tcp-smart-accept tcp-smart-connect tcpka tcplog`)

// directive records one line of a proxy. The line is translated later, because its meaning depends on the other lines.
func (h *haproxy) directive(p *proxy, l line) {
	switch name := l.words[0]; name {
	case "mode":
		p.mode = l
	case "bind", "server", "server-template":
		if name != "bind" {
			p.servers = append(p.servers, l)
		}
	case "acl":
		if len(l.words) < 3 {
			reject(l.at, "an acl needs a name and a condition")
		}
		p.acls[l.word(1)] = append(p.acls[l.word(1)], l)
	case "tcp-request", "http-request", "redirect":
		p.requests = append(p.requests, l)
	case "use_backend":
		p.useBackends = append(p.useBackends, l)
	case "use-server":
		p.useServers = append(p.useServers, l)
	case "http-response", "http-after-response":
		p.responses = append(p.responses, l)
	case "http-check", "tcp-check":
		p.checks = append(p.checks, l)
	case "default-server":
		p.defaultServer = append(p.defaultServer, l.words[1:]...)
	case "stats":
		if l.word(1) == "enable" || l.word(1) == "uri" || l.word(1) == "auth" {
			p.stats = &l
		}
		if l.word(1) == "uri" {
			p.statsURI = l.word(2)
		}
	case "option":
		if !slices.Contains(harmlessOptions, l.word(1)) {
			p.locks = append(p.locks, h.lockUnknown(l.at, "option "+l.word(1)))
		}
		p.options[l.word(1)] = l
	case "no":
		delete(p.options, l.word(2))
	case "timeout", "errorfile":
		p.set[name+" "+l.word(1)] = l
	case "contimeout", "clitimeout", "srvtimeout":
		to := map[string]string{"contimeout": "connect", "clitimeout": "client", "srvtimeout": "server"}[name]
		p.set["timeout "+to] = line{l.at, []string{"timeout", to, l.word(1)}}
	case "balance", "cookie", "retries", "retry-on", "default_backend", "hash-type", "maxconn", "stick-table", "monitor-uri", "disabled":
		p.set[name] = l
	case "enabled":
		delete(p.set, "disabled")
	case "stick", "appsession":
		if l.word(1) != "none" {
			p.set["stick"] = l
		}
	case "compression":
		p.set[name+" "+strings.TrimSuffix(l.word(1), "-res")] = l
		if l.word(1) == "offload" || l.word(1) == "direction" && l.word(2) != "response" {
			h.add(Differs, l.at, "requests are forwarded unchanged, including their Accept-Encoding header")
		}
	case "filter":
		switch l.word(1) {
		case "compression":
			h.add(Needless, l.at, notNeeded)
		case "cache", "trace", "bwlim-in", "bwlim-out":
			h.add(LeftOut, l.at, "filters are not supported")
		default:
			p.locks = append(p.locks, h.lockUnknown(l.at, "filter "+l.word(1)))
		}
	case "monitor":
		h.add(LeftOut, l.at, noMonitor)
	case "errorloc", "errorloc302", "errorloc303", "http-error", "errorfiles":
		h.add(LeftOut, l.at, "error pages must be files. Run lbctl set route ID --error-page %s=FILE", cmp.Or(l.word(1), "5xx"))
	default:
		switch {
		case slices.Contains(ignored, name):
			h.add(Needless, l.at, notNeeded)
		case slices.Contains(unsupported, name):
			h.add(LeftOut, l.at, "%s is not supported", name)
		default:
			p.locks = append(p.locks, h.lockUnknown(l.at, name))
		}
	}
}

// bindLines returns the bind lines of a proxy.
func (p *proxy) bindLines() []line {
	if p.bindCache == nil {
		p.bindCache = []line{}
		if strings.Contains(p.word(2), ":") { // before HAProxy 1.6, the section header could contain the address
			p.bindCache = append(p.bindCache, line{p.at, append([]string{"bind"}, p.rest(2)...)})
		}
		for _, l := range slices.Concat(p.inherited, p.lines) {
			if l.words[0] == "bind" {
				p.bindCache = append(p.bindCache, l)
			}
		}
	}
	return p.bindCache
}

func (p *proxy) terminatesTLS() bool {
	return slices.ContainsFunc(p.bindLines(), func(l line) bool { return slices.Contains(l.words, "ssl") })
}

// addBind records that a proxy listens on an address and port.
func (h *haproxy) addBind(p *proxy, at Place, host string, on listener, guards []rule) {
	h.addListener(at, host, on)
	h.spend(len(p.binds))
	i := slices.IndexFunc(p.binds, func(o bind) bool { return o.listener == on })
	if i < 0 {
		i, p.binds = len(p.binds), append(p.binds, bind{listener: on, at: at})
	}
	p.binds[i].hosts, p.binds[i].guards = append(p.binds[i].hosts, host), append(p.binds[i].guards, guards...)
	p.hosts = append(p.hosts, host)
}

// bind parses a bind line of an HTTP frontend.
func (h *haproxy) bind(p *proxy, l line) {
	tls, direct := slices.Contains(l.words, "ssl"), false
	for address := range strings.SplitSeq(l.word(1), ",") {
		if outer := h.outerPorts[localAddress(address)]; tls && outer != nil {
			for _, o := range outer {
				h.addBind(p, l.at, o.host, o.listener, o.guards)
			}
			if isInternal(address) || slices.Contains(l.words, "accept-proxy") {
				continue
			}
		}
		if strings.HasPrefix(address, "quic4@") || strings.HasPrefix(address, "quic6@") {
			h.add(OnNodes, l.at, http3Advice)
			continue
		}
		address, direct = trimFamily(address), true
		k := strings.LastIndexByte(address, ':')
		host, ports := address[:max(k, 0)], address[k+1:]
		first, last, _ := strings.Cut(ports, "-")
		from, err := strconv.Atoi(first)
		to, err2 := strconv.Atoi(cmp.Or(last, first))
		if k < 0 || err != nil || err2 != nil || from < 1 || to < from || to > 65535 || to-from > 20 || strings.Contains(host, "@") {
			h.add(LeftOut, l.at, "%s is not an address and port that a node can listen on", address)
			continue
		}
		if host == "" || host == "*" {
			host = "0.0.0.0"
		}
		if host == "::" {
			host = "[::]"
		}
		for port := from; port <= to; port++ {
			h.addBind(p, l.at, host, listener{tls, port}, nil)
		}
	}
	h.bindOptions(p, l, clientCertificates)
	if direct && slices.Contains(l.words, "accept-proxy") {
		h.add(OnNodes, l.at, proxyProtocolAdvice)
	}
}

// The bind options that do not lock routes or streams. bindFlags take no argument, and bindSettings take one.
var (
	bindFlags = strings.Fields(`ssl v4v6 v6only accept-proxy defer-accept tfo transparent allow-0rtt prefer-client-ciphers strict-sni no-ca-names
		generate-certificates no-sslv3 no-tlsv10 no-tlsv11 no-tlsv12 no-tlsv13 no-tls-tickets force-tlsv10 force-tlsv11 force-tlsv12 force-tlsv13 no-alpn`)
	bindSettings = strings.Fields(`alpn npn ciphers ciphersuites curves ecdhe ssl-min-ver ssl-max-ver tls-ticket-keys ca-file ca-verify-file crl-file
		ca-sign-file ca-sign-pass ca-ignore-err crt-ignore-err name id maxconn backlog mss nice process thread shards proto tcp-ut user group uid gid mode`)
)

// bindOptions reads the certificates of a bind line. If an option restricts who can connect, it locks the frontend's
// routes or streams. verifyAdvice is the report's text for client certificates.
func (h *haproxy) bindOptions(p *proxy, l line, verifyAdvice string) {
	h.checkTLSOptions(l)
	for i := 2; i < len(l.words); i++ {
		option, arg := l.words[i], l.word(i+1)
		switch {
		case slices.Contains(bindFlags, option):
			continue
		case option == "crt":
			h.addCertificates(l, arg)
		case option == "crt-list":
			h.certificateList(p, l, arg, verifyAdvice)
		case option == "verify" && arg != "none":
			p.locks = append(p.locks, h.lockRule(l.at, verifyAdvice, cmp.Or(l.after("ca-file"), "FILE")))
		case option != "verify" && !slices.Contains(bindSettings, option):
			p.locks = append(p.locks, h.lockUnknown(l.at, option))
			return
		}
		i++
	}
}

const clientCertificates = "client certificates are configured on a frontend. Run lbctl add frontend ID --host HOST --client-ca-file %s"

// certificateList imports the certificates in a crt-list file. If an entry requires client certificates, it locks the
// frontend's routes so that they return 403.
func (h *haproxy) certificateList(p *proxy, l line, file, verifyAdvice string) {
	text, err := h.read(file)
	if err != nil {
		p.locks = append(p.locks, h.lockRule(l.at, "cannot read %s, which lists certificates and may require client certificates. Run the import on the host that has the file", file))
		return
	}
	for entry := range strings.Lines(text) {
		words := strings.Fields(strings.NewReplacer("[", " ", "]", " ").Replace(entry))
		if len(words) == 0 || words[0][0] == '#' {
			continue
		}
		h.addCertificates(l, words[0])
		h.checkTLSOptions(line{l.at, words})
		if verify := (line{words: words}).after("verify"); verify != "" && verify != "none" {
			p.locks = append(p.locks, h.lockRule(l.at, verifyAdvice, "FILE"))
		}
	}
}

// addCertificates adds the certificate in a file, or all certificates in a directory.
func (h *haproxy) addCertificates(l line, file string) {
	if strings.HasPrefix(file, "@") {
		h.add(LeftOut, l.at, "the certificate %s is in a crt-store. Run lbctl add certificate with its files", file)
		return
	}
	if !strings.HasPrefix(file, "/") && h.crtBase != "" {
		file = strings.TrimSuffix(h.crtBase, "/") + "/" + file
	}
	files, err := h.glob(file)
	if err != nil || len(files) == 0 {
		if strings.HasSuffix(file, "/") {
			h.add(LeftOut, l.at, "no certificates were found in %s. Run lbctl add certificate for each file in that directory", file)
			return
		}
		files = []string{file}
	}
	for _, f := range files {
		if !slices.ContainsFunc([]string{".key", ".ocsp", ".issuer", ".sctl", ".dhparam"}, func(ext string) bool { return strings.HasSuffix(f, ext) }) {
			h.addCertificate(l.at, f, "")
		}
	}
}

// timeout returns the proxy's timeout of the given name, or 0 if it is not set.
func (h *haproxy) timeout(p *proxy, name string) time.Duration {
	l := p.set["timeout "+name]
	if l.words == nil {
		return 0
	}
	d, ok := parseDuration(l.word(2), time.Millisecond)
	if !ok {
		h.add(LeftOut, l.at, "%q is not a valid duration", l.word(2))
	}
	return d
}

// timeouts returns the timeouts for requests that go from a frontend to a backend.
func (h *haproxy) timeouts(front, back *proxy) *api.TimeoutsInput {
	t := &api.TimeoutsInput{}
	put := func(to *string, d time.Duration) {
		if d > 0 {
			*to = formatTimeout(d)
		}
	}
	client, server := h.timeout(front, "client"), h.timeout(back, "server")
	put(&t.Connect, h.timeout(back, "connect"))
	put(&t.Idle, server)
	put(&t.UpgradedIdle, cmp.Or(h.timeout(back, "tunnel"), min(cmp.Or(client, server), cmp.Or(server, client))))
	if client != time.Minute { // one minute is lbnode's default
		put(&t.Body, client)
		put(&t.Write, client)
	}
	return t
}
