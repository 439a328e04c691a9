package importer

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
)

// proxy is a frontend, a backend, or both (listen).
type proxy struct {
	section
	inherited []line // of its defaults
	name      string

	mode     line
	binds    []bind
	acls     map[string][]line
	set      map[string]line // settings of which the last one counts, by name
	options  map[string]line
	requests []line // rules about requests, in the order in which they are looked at
	uses     []line // use_backend
	answers  []line // rules about answers
	checks   []line
	servers  []line
	server   []string // default-server
	stats    *line
	locked   bool // clients must show what cannot be asked for here

	pool string // "" = none yet
}

type bind struct {
	listener
	at Place
}

// sites reads all proxies and returns what their listeners do.
func (h *haproxy) sites() []site {
	for _, p := range h.proxies {
		p.set, p.options = map[string]line{}, map[string]line{}
		for _, l := range slices.Concat(p.inherited, p.lines) {
			h.directive(p, l)
		}
	}
	var out []site
	at := map[listener]int{}
	for _, p := range h.proxies {
		if p.words[0] == "backend" || !h.isHTTP(p) {
			continue
		}
		h.listeners(p)
		if len(p.binds) == 0 {
			continue
		}
		if p.stats != nil && len(p.servers)+len(p.uses) == 0 && p.set["default_backend"].words == nil {
			h.add(Differs, p.stats.at, "instead of the statistics page there are http://NODE:9080/ui/, `lbctl top` and /metrics")
			continue
		}
		rules := h.frontRules(p)
		for _, b := range p.binds {
			entries := h.compile(rules, b.listener)
			if i, ok := at[b.listener]; ok {
				h.add(LeftOut, p.at, "another frontend has the same port at another address. Routes are the same on all addresses of a node, so its requests go first to where the other one sends them: give the two different hosts")
				out[i].entries = append(withoutEnd(out[i].entries), entries...)
				continue
			}
			at[b.listener] = len(out)
			out = append(out, site{b.listener, entries, b.at})
		}
	}
	return out
}

func withoutEnd(list []entry) []entry {
	return slices.DeleteFunc(list, func(e entry) bool { return e.end == nowhere })
}

// isHTTP says that a proxy speaks HTTP. Without a mode HAProxy passes on bytes, which does for HTTP too; then the rest of it tells.
func (h *haproxy) isHTTP(p *proxy) bool {
	mode := p.mode.word(1)
	if mode == "http" {
		return true
	}
	if mode == "" {
		for _, o := range []string{"httpchk", "httplog", "forwardfor", "httpclose", "http-server-close"} {
			if _, ok := p.options[o]; ok {
				return true
			}
		}
		bound := slices.ContainsFunc(p.lines, func(l line) bool { return l.words[0] == "bind" && strings.HasSuffix(l.word(1), ":80") })
		if len(p.requests)+len(p.uses) > 0 && p.stats == nil || bound || p.set["cookie"].words != nil {
			return true
		}
	}
	if p.stats != nil {
		return true
	}
	if mode == "" {
		h.add(LeftOut, p.at, "without a mode HAProxy passes on TCP, and lbnode balances HTTP alone: if that is HTTP, add `mode http` and import again")
	} else {
		h.add(LeftOut, p.at, "it passes on TCP, and lbnode balances HTTP alone: leave it to the other proxy")
	}
	return false
}

// ignored are settings that are about the program, or whose effect is always there.
var ignored = []string{
	"log", "description", "id", "option", "capture", "log-format", "log-format-sd", "log-tag", "unique-id-format", "unique-id-header", "hash-balance-factor", "http-reuse", "fullconn",
	"max-keep-alive-queue", "load-server-state-from-file", "server-state-file-name", "grace", "persist", "email-alert", "error-log-format", "declare", "guid", "nbproc",
	"bind-process", "transparent", "backlog", "rate-limit", "clitcpka-cnt", "srvtcpka-cnt", "tcpka", "monitor", "default-dh-param",
}

// directive reads one line of a proxy. What it means depends on the others, so it is only put where it belongs.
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
			h.add(LeftOut, l.at, "an acl has a name and a condition")
			return
		}
		p.acls[l.word(1)] = append(p.acls[l.word(1)], l)
	case "tcp-request":
		if l.word(2) == "reject" {
			p.requests = append(p.requests, line{l.at, append([]string{"http-request", "deny"}, l.rest(3)...)})
		} else {
			h.add(Needless, l.at, itself)
		}
	case "http-request", "redirect", "block", "reqrep", "reqirep", "reqadd", "reqdel", "reqidel", "reqdeny", "reqideny":
		p.requests = append(p.requests, l)
		if name, ok := strings.CutPrefix(l.word(1), "set-var("); ok && !slices.Contains(l.words, "if") && !slices.Contains(l.words, "unless") {
			h.vars[strings.TrimSuffix(name, ")")] = l.word(2)
		}
	case "use_backend":
		p.uses = append(p.uses, l)
	case "http-response", "http-after-response", "rspadd", "rspdel", "rspidel":
		p.answers = append(p.answers, l)
	case "http-check", "tcp-check":
		p.checks = append(p.checks, l)
	case "default-server":
		p.server = append(p.server, l.words[1:]...)
	case "stats":
		if l.word(1) == "enable" || l.word(1) == "uri" || l.word(1) == "auth" {
			p.stats = &l
		}
	case "option":
		p.options[l.word(1)] = l
	case "no":
		delete(p.options, l.word(2))
	case "timeout", "errorfile":
		p.set[name+" "+l.word(1)] = l
	case "contimeout", "clitimeout", "srvtimeout":
		to := map[string]string{"contimeout": "connect", "clitimeout": "client", "srvtimeout": "server"}[name]
		p.set["timeout "+to] = line{l.at, []string{"timeout", to, l.word(1)}}
	case "balance", "cookie", "retries", "retry-on", "default_backend", "hash-type", "maxconn", "stick-table":
		p.set[name] = l
	case "stick", "appsession":
		if l.word(1) != "none" {
			p.set["stick"] = l
		}
	case "compression":
		p.set[name+" "+strings.TrimSuffix(l.word(1), "-res")] = l
		if l.word(1) == "offload" || l.word(1) == "direction" && l.word(2) != "response" {
			h.add(Differs, l.at, "requests go to backends as they came, with their Accept-Encoding")
		}
	case "filter":
		if l.word(1) != "compression" {
			h.add(LeftOut, l.at, "there are no filters")
			return
		}
		h.add(Needless, l.at, itself)
	case "monitor-uri":
		h.add(LeftOut, l.at, "whether a node is ready says GET /readyz of its admin API; this path goes to the backends")
	case "errorloc", "errorloc302", "errorloc303", "http-error", "errorfiles":
		h.add(LeftOut, l.at, "error pages are given as files: lbctl set route ID --error-page %s=FILE", cmp.Or(l.word(1), "5xx"))
	default:
		if !slices.Contains(ignored, name) {
			h.add(LeftOut, l.at, "%s has no counterpart", name)
			return
		}
		h.add(Needless, l.at, itself)
	}
}

// listeners reads where a proxy listens.
func (h *haproxy) listeners(p *proxy) {
	if strings.Contains(p.word(2), ":") { // as before HAProxy 1.6
		h.bind(p, line{p.at, append([]string{"bind"}, p.rest(2)...)})
	}
	for _, l := range slices.Concat(p.inherited, p.lines) {
		if l.words[0] == "bind" {
			h.bind(p, l)
		}
	}
}

func (h *haproxy) bind(p *proxy, l line) {
	tls := slices.Contains(l.words, "ssl")
	for address := range strings.SplitSeq(l.word(1), ",") {
		k := strings.LastIndexByte(address, ':')
		host, ports := address[:max(k, 0)], address[k+1:]
		first, last, _ := strings.Cut(ports, "-")
		from, err := strconv.Atoi(first)
		to, err2 := strconv.Atoi(cmp.Or(last, first))
		if k < 0 || err != nil || err2 != nil || from < 1 || to < from || to > 65535 || to-from > 20 || strings.Contains(host, "@") {
			h.add(LeftOut, l.at, "%s is no address and port that a node could listen on", address)
			continue
		}
		if host == "" || host == "*" {
			host = "0.0.0.0"
		}
		if host == "::" {
			host = "[::]"
		}
		for port := from; port <= to; port++ {
			h.listens(l.at, host+":"+strconv.Itoa(port), tls)
			if b := (bind{listener{tls, port}, l.at}); !slices.ContainsFunc(p.binds, func(o bind) bool { return o.listener == b.listener }) {
				p.binds = append(p.binds, b)
			}
		}
	}
	if slices.Contains(l.words, "accept-proxy") {
		h.add(OnNodes, l.at, "--proxy-protocol-from ADDRESS names the balancers in front that send PROXY headers")
	}
	h.bindTLS(p, l)
}

// bindTLS takes over certificates, and what clients have to show.
func (h *haproxy) bindTLS(p *proxy, l line) {
	for i, w := range l.words {
		switch w {
		case "crt":
			h.chains(l, l.word(i+1))
		case "crt-list":
			h.certificateList(l, l.word(i+1))
		}
	}
	if verify := l.after("verify"); verify == "required" || verify == "optional" {
		h.add(LeftOut, l.at, "certificates of clients belong to a frontend with its hosts: lbctl add frontend ID --host HOST --client-ca-file %s; until the routes have that, nobody comes in", cmp.Or(l.after("ca-file"), "FILE"))
		p.locked = true
	}
}

// certificateList takes over the certificates that a file names, one on a line with what else there is to say of it.
func (h *haproxy) certificateList(l line, file string) {
	text, err := h.files.Read(file)
	if err != nil {
		h.add(LeftOut, l.at, "cannot read %s, which names certificates: lbctl add certificate ID --cert-file FILE for each", file)
		return
	}
	for entry := range strings.Lines(text) {
		if words := strings.Fields(entry); len(words) > 0 && words[0][0] != '#' {
			h.chains(l, words[0])
		}
	}
}

// chains are the certificates of a file or a folder.
func (h *haproxy) chains(l line, file string) {
	if !strings.HasPrefix(file, "/") && h.crtBase != "" {
		file = strings.TrimSuffix(h.crtBase, "/") + "/" + file
	}
	files, err := h.files.Glob(file)
	if err != nil || len(files) == 0 {
		files = []string{file}
	}
	for _, f := range files {
		if !slices.ContainsFunc([]string{".key", ".ocsp", ".issuer", ".sctl", ".dhparam"}, func(ext string) bool { return strings.HasSuffix(f, ext) }) {
			h.certificate(l.at, f, "")
		}
	}
}

// time is a timeout in effect, 0 if there is none.
func (h *haproxy) time(p *proxy, name string) time.Duration {
	l := p.set["timeout "+name]
	if l.words == nil {
		return 0
	}
	d, ok := milliseconds(l.word(2), time.Millisecond)
	if !ok {
		h.add(LeftOut, l.at, "%q is no time", l.word(2))
	}
	return d
}

// timeouts are those of a request that goes from a frontend to a backend.
func (h *haproxy) timeouts(front, back *proxy) *api.TimeoutsInput {
	t := &api.TimeoutsInput{}
	put := func(to *string, d time.Duration) {
		if d > 0 {
			*to = seconds(d)
		}
	}
	client, server := h.time(front, "client"), h.time(back, "server")
	put(&t.Connect, h.time(back, "connect"))
	put(&t.Idle, server)
	put(&t.UpgradedIdle, cmp.Or(h.time(back, "tunnel"), min(cmp.Or(client, server), cmp.Or(server, client))))
	if client != time.Minute { // as nodes have it
		put(&t.Body, client)
		put(&t.Write, client)
	}
	return t
}
