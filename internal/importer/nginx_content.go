package importer

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
)

func number(s string) int { n, _ := strconv.Atoi(s); return n }

func fieldName(variable string) string {
	return http.CanonicalHeaderKey(strings.ReplaceAll(variable, "_", "-"))
}

// content is what a block answers with: what it passes on, or what only a web server can do.
func (n *nginx) content(s *scope, m match) []rule {
	if deny := s.d.all("deny"); s.up.up != nil && len(deny) > 0 && deny[0].word(1) == "all" && len(s.d.all("allow")) == 0 {
		return []rule{{at: s.d.at, refuse: true, end: closed}}
	}
	for _, d := range s.d.block {
		switch d.words[0] {
		case "proxy_pass", "grpc_pass":
			return n.pass(s, d, m)
		case "fastcgi_pass", "uwsgi_pass", "scgi_pass", "memcached_pass":
			return []rule{n.other(d.at, "nodes speak HTTP with backends, not "+strings.TrimSuffix(d.words[0], "_pass"))}
		case "stub_status":
			n.add(Differs, d.at, "GET /metrics of the admin API has the counters of a node")
			return []rule{{at: d.at, end: nowhere}}
		case "try_files":
			last := d.word(len(d.words) - 1)
			if to := s.passing(last); to != nil && strings.HasPrefix(last, "@") && n.rest == "" {
				n.add(LeftOut, d.at, "nodes serve no files: %s is asked for them, too", last)
				return n.inside(to, m)
			}
		}
	}
	if strings.Contains(s.d.word(len(s.d.words)-1), ".well-known/acme-challenge") && n.rest == "" {
		n.add(Differs, s.d.at, "the cluster can get certificates by itself, and answers the authority then: docs/certificates.md")
		return []rule{{at: s.d.at, end: nowhere}}
	}
	if len(s.d.all("rewrite")) > 0 && len(s.d.all("root"))+len(s.d.all("alias"))+len(s.d.all("try_files")) == 0 { // it only redirects
		return []rule{{at: s.d.at, end: nowhere}}
	}
	if s.d.words != nil && s.d.words[0] == "server" && s.value("root") == "" {
		return nil // it would serve nginx's own welcome page
	}
	if d := s.find("root"); len(d) > 0 || len(s.d.all("alias")) > 0 || s.d.words[0] == "location" {
		return []rule{n.other(s.d.at, "nodes serve no files")}
	}
	return nil
}

// passing is the location of a path or of a name such as @app, nil if there is none that passes requests on.
func (s *scope) passing(name string) *scope {
	for at := s; at != nil; at = at.up {
		for _, l := range at.d.all("location") {
			if l.word(len(l.words)-1) == name && len(l.all("proxy_pass")) > 0 {
				return &scope{up: at, d: l, vars: map[string]string{}}
			}
		}
	}
	return nil
}

// pass sends requests to a pool.
func (n *nginx) pass(s *scope, d *directive, m match) []rule {
	target := n.expand(s, d.word(1))
	target = strings.TrimSuffix(strings.TrimSuffix(target, "$request_uri"), "$uri$is_args$args")
	scheme, rest, ok := strings.Cut(target, "://")
	if d.words[0] == "grpc_pass" && !ok {
		scheme, rest, ok = "grpc", target, true
	}
	host, uri := rest, ""
	if i := strings.IndexByte(rest, '/'); i >= 0 {
		host, uri = rest[:i], rest[i:]
	}
	if !ok || strings.Contains(target, "$") || strings.HasPrefix(host, "unix:") {
		return []rule{n.other(d.at, "where this leads is known only when a request comes, or no HOST:PORT")}
	}
	pool := n.poolFor(s, d, scheme, host)
	timeouts, compress, mirror := n.timeouts(s), n.compress(s), n.mirror(s)
	n.unsaid(s)
	out := n.fields(s, host)
	if uri != "" {
		out = append(out, n.newPath(d, m, uri)...)
	}
	out = append(out, n.pages(s)...)
	return append(out, rule{at: d.at, end: served, change: func(d *draft) {
		d.in.BackendPool, d.in.Timeouts, d.in.Compress, d.in.Mirror = pool, timeouts, compress, mirror
	}})
}

// newPath puts the path of proxy_pass in the place of the location's own.
func (n *nginx) newPath(d *directive, m match, uri string) []rule {
	w := api.RewriteInput{}
	own := m.path.text
	switch {
	case m.path.kind == pathRegex || strings.ContainsAny(uri, "?$"):
		n.add(LeftOut, d.at, "the path for backends: see rewrite in docs/routing.md")
		return nil
	case m.path.kind == "" && uri == "/" || uri == own:
		return nil
	case m.path.kind == "":
		w.Regex, w.Replacement = "^/", strings.ReplaceAll(uri, "$", "$$")
	case uri == "/" && m.path.kind == pathPrefix:
		w.StripPrefix = own
	default:
		w.ReplacePrefix = strings.TrimSuffix(uri, "/")
		if m.path.kind == pathExact {
			w.ReplacePrefix = uri
		}
	}
	at := d.at
	return []rule{{at: at, change: func(d *draft) {
		r := d.rewrite()
		if r.Regex != "" { // nginx ignores this path after a rewrite
			n.add(Differs, at, "requests that the location's rewrite does not match keep their path")
			return
		}
		r.StripPrefix, r.ReplacePrefix, r.Regex, r.Replacement = w.StripPrefix, w.ReplacePrefix, w.Regex, w.Replacement
	}}}
}

// timeouts are those that the configuration names; nginx's own defaults are not taken over.
func (n *nginx) timeouts(s *scope) *api.TimeoutsInput {
	t := api.TimeoutsInput{}
	for _, o := range []struct {
		name string
		to   []*string
	}{{"proxy_connect_timeout", []*string{&t.Connect}}, {"proxy_read_timeout", []*string{&t.Idle, &t.UpgradedIdle}}, {"send_timeout", []*string{&t.Write}}, {"client_body_timeout", []*string{&t.Body}}} {
		if v := s.value(o.name); v != "" {
			if d, ok := milliseconds(v, time.Second); ok && d > 0 {
				for _, to := range o.to {
					*to = seconds(d)
				}
			}
		}
	}
	if t == (api.TimeoutsInput{}) {
		return nil
	}
	return &t
}

// poolFor is the pool of what proxy_pass names: an upstream, or a host with or without port.
func (n *nginx) poolFor(s *scope, d *directive, scheme, host string) string {
	verify := s.value("proxy_ssl_verify") == "on"
	key := scheme + "://" + host + strconv.FormatBool(verify) + s.value("proxy_ssl_name")
	if id, ok := n.pools[key]; ok {
		return id
	}
	u := n.upstreams[host]
	name := host
	if u == nil {
		name = strings.TrimSuffix(strings.TrimSuffix(host, ":80"), ":443")
	}
	id := n.builder.pools.of(name)
	n.pools[key] = id
	at := d.at
	if u != nil {
		at = u.at
	}
	p := n.pool(id, at)
	tls := scheme == "https" || scheme == "grpcs"
	if strings.HasPrefix(scheme, "grpc") {
		p.Protocol = map[bool]string{true: "h2", false: "h2c"}[tls]
	}
	if tls {
		p.TLS = &api.BackendTLS{SkipVerify: !verify, ServerName: s.value("proxy_ssl_name")}
		if file := s.value("proxy_ssl_trusted_certificate"); verify && file != "" {
			text, err := n.files.Read(n.path(file))
			if err != nil {
				n.add(LeftOut, s.place("proxy_ssl_trusted_certificate"), "cannot read %s: lbctl set pool %s --tls-ca-file FILE; until then the system's authorities count", file, id)
			}
			p.TLS.CA = text
		}
	}
	if u == nil {
		n.plan.Backends = append(n.plan.Backends, n.backend(name, address(host, tls), id, at))
	} else {
		n.upstream(&p, u, tls)
	}
	n.plan.Pools = append(n.plan.Pools, p)
	return id
}

// pool is one as nginx has it: requests tell whether a backend works. Here nodes look, too, whether it can be connected to.
func (n *nginx) pool(id string, at Place) api.PoolInput {
	n.places["pool/"+id] = at
	return api.PoolInput{ID: id, Initial: "up", Health: &api.HealthCheckInput{Type: "tcp"}}
}

func (n *nginx) backend(name, address, pool string, at Place) api.BackendInput {
	b := api.BackendInput{ID: n.backends.of(name), Address: address, Pool: pool}
	n.places["backend/"+b.ID] = at
	return b
}

// address is a host with a port, as a URL if it speaks TLS.
func address(host string, tls bool) string {
	port := "80"
	if tls {
		port = "443"
	}
	if u, err := url.Parse("//" + host); err == nil && u.Port() == "" {
		host += ":" + port
	}
	if tls {
		return "https://" + host
	}
	return host
}

// upstream takes over a group of servers.
func (n *nginx) upstream(p *api.PoolInput, u *directive, tls bool) {
	servers := u.all("server")
	for _, d := range u.block {
		switch d.words[0] {
		case "server":
			n.member(p, d, tls, len(servers))
		case "least_conn":
			p.Algorithm = "least_connections"
		case "ip_hash":
			p.Algorithm = "ip_hash"
		case "random":
			p.Algorithm = "random"
		case "least_time":
			p.Algorithm = "least_latency"
		case "hash":
			n.hash(p, d)
		case "sticky":
			if d.word(1) == "cookie" {
				p.Sticky = &api.StickyInput{Cookie: d.word(2)}
			}
		case "keepalive", "keepalive_timeout", "keepalive_requests", "keepalive_time", "zone", "resolver":
			n.add(Needless, d.at, itself)
		default:
			n.add(LeftOut, d.at, "%s has no counterpart", d.words[0])
		}
	}
}

func (n *nginx) hash(p *api.PoolInput, d *directive) {
	key := strings.TrimPrefix(d.word(1), "$")
	p.Algorithm = "consistent_hash"
	source, name, _ := strings.Cut(key, "_")
	switch {
	case key == "remote_addr" || key == "binary_remote_addr":
		p.Algorithm = "ip_hash"
	case key == "request_uri" || key == "uri":
		p.Hash = &api.HashKey{Source: "path"}
	case source == "http":
		p.Hash = &api.HashKey{Source: "header", Name: fieldName(name)}
	case source == "cookie":
		p.Hash = &api.HashKey{Source: "cookie", Name: name}
	case source == "arg":
		p.Hash = &api.HashKey{Source: "query", Name: name}
	default:
		p.Algorithm = ""
		n.add(LeftOut, d.at, "hashes are made of the client's address, a header, cookie, parameter or the path")
	}
}

// member is a server of an upstream.
func (n *nginx) member(p *api.PoolInput, d *directive, tls bool, servers int) {
	host := d.word(1)
	if strings.HasPrefix(host, "unix:") || strings.Contains(host, "$") {
		n.add(LeftOut, d.at, "%s is no host and port: lbctl add backend HOST:PORT --pool %s", host, p.ID)
		return
	}
	name, _, _ := strings.Cut(host, ":")
	b := n.backend(cmp.Or(strings.Trim(name, "[]"), p.ID), address(host, tls), p.ID, d.at)
	fails, pause := 1, 10*time.Second
	for _, w := range d.rest(2) {
		option, v, _ := strings.Cut(w, "=")
		switch option {
		case "weight":
			if w := number(v); w != 1 {
				b.Weight = &w
			}
		case "max_conns":
			b.MaxConnections = number(v)
		case "backup":
			b.Backup = true
		case "down":
			b.AdminState = "stopped"
		case "max_fails":
			fails = number(v)
		case "fail_timeout":
			if d, ok := milliseconds(v, time.Second); ok && d > 0 {
				pause = d
			}
		case "slow_start":
			if d, ok := milliseconds(v, time.Second); ok {
				p.SlowStart = seconds(d)
			}
		}
	}
	if servers > 1 && fails > 0 {
		p.Outlier = &api.OutlierInput{ConsecutiveErrors: fails, BaseEjection: seconds(max(pause, time.Second)), MaxEjection: seconds(max(pause, time.Second)), MaxPercent: 100}
		p.Retry = &api.RetryInput{On: []string{"reset", "timeout"}}
	}
	n.plan.Backends = append(n.plan.Backends, b)
}

// fields are the changes of requests and answers that a block makes.
func (n *nginx) fields(s *scope, target string) []rule {
	var out []rule
	host := ""
	change := func(at Place, answer bool, action, name, value string) {
		out = append(out, rule{at: at, change: func(d *draft) {
			to := &d.in.RequestHeaders
			if answer {
				to = &d.in.ResponseHeaders
			}
			changeField(to, action, name, value)
		}})
	}
	for _, d := range slices.Concat(s.find("proxy_set_header"), s.find("grpc_set_header")) {
		name, raw := http.CanonicalHeaderKey(d.word(1)), d.word(2)
		value, known := n.format(s, raw)
		switch lower := strings.ToLower(name); {
		case lower == "host" && raw == "$proxy_host": // as without the line
		case lower == "host":
			host = cmp.Or(map[string]string{"{host}": "preserve", "{host}:$server_port": "preserve"}[value], value)
		case slices.Contains([]string{"connection", "upgrade", "x-real-ip", "x-forwarded-for", "x-forwarded-proto", "x-forwarded-host", "x-forwarded-server", "x-request-id", "content-length", "transfer-encoding", "te", "expect"}, lower):
			n.add(Needless, d.at, itself)
		case strings.HasPrefix(lower, "x-forwarded-") || raw == "$scheme" || raw == "$server_port" || raw == "$https":
			n.add(Differs, d.at, "backends get no %s; X-Forwarded-Proto and X-Forwarded-Host say the same", name)
		case raw == "$http_"+strings.ReplaceAll(lower, "-", "_"):
			n.add(Needless, d.at, itself)
		case raw == "":
			change(d.at, false, "del-header", name, "")
		case !known:
			n.add(LeftOut, d.at, "the value has variables that routes do not know: docs/routing.md lists them")
		default:
			change(d.at, false, "set-header", name, value)
		}
	}
	if host == "" { // nginx tells backends the name that proxy_pass has
		host = "backend"
		if n.upstreams[target] != nil {
			host = target
		}
	}
	if host != "preserve" {
		out = append(out, rule{at: s.d.at, change: func(d *draft) { d.rewrite().Host = host }})
	}
	for _, d := range s.find("add_header") {
		if value, known := n.format(s, d.word(2)); known {
			change(d.at, true, "add-header", http.CanonicalHeaderKey(d.word(1)), value)
		} else {
			n.add(LeftOut, d.at, "the value has variables that routes do not know: docs/routing.md lists them")
		}
	}
	for _, d := range s.find("proxy_hide_header") {
		change(d.at, true, "del-header", http.CanonicalHeaderKey(d.word(1)), "")
	}
	return out
}

var variable = regexp.MustCompile(`\$\{?([a-zA-Z0-9_]+)\}?`)

// format turns a value into one with our variables.
func (n *nginx) format(s *scope, raw string) (string, bool) {
	known := true
	out := variable.ReplaceAllStringFunc(strings.ReplaceAll(n.expand(s, raw), "{", "{{"), func(v string) string {
		switch strings.Trim(v, "${}") {
		case "remote_addr", "realip_remote_addr":
			return "{client_ip}"
		case "host", "http_host":
			return "{host}"
		case "uri", "document_uri", "request_uri":
			return "{path}"
		case "request_id":
			return "{request_id}"
		case "remote_user":
			return "{user}"
		case "upstream_addr":
			return "{backend}"
		case "ssl_client_s_dn":
			return "{tls_client_subject}"
		}
		known = false
		return v
	})
	return out, known
}

// pages are error pages of the configuration.
func (n *nginx) pages(s *scope) []rule {
	for _, d := range s.find("error_page") {
		n.add(Differs, d.at, "nodes have error pages of their own; for yours: lbctl set route ID --error-page 5xx=FILE")
	}
	return nil
}
