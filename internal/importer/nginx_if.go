package importer

import (
	"regexp"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
)

// expand puts in what set has given variables, and the name of the server.
func (n *nginx) expand(s *scope, text string) string {
	return variable.ReplaceAllStringFunc(text, func(v string) string {
		name := strings.Trim(v, "${}")
		for at := s; at != nil; at = at.up {
			if value, ok := at.vars[name]; ok && !strings.Contains(value, v) {
				return value
			}
			if at.d.words != nil && at.d.words[0] == "server" && name == "server_name" {
				if names := n.names(at); len(names) > 0 && names[0].host != "" && !strings.HasPrefix(names[0].host, "*") {
					return names[0].host
				}
			}
		}
		if name == "server_name" {
			return "$host"
		}
		return v
	})
}

// reply is a return.
func (n *nginx) reply(s *scope, d *directive) rule {
	status, target := number(d.word(1)), d.word(2)
	if status == 0 { // return URL
		status, target = 302, d.word(1)
	}
	switch {
	case status == 404 || status == 444 || status == 410:
		return rule{at: d.at, end: nowhere}
	case status == 401 || status == 403:
		return rule{at: d.at, refuse: true, end: closed}
	case slices.Contains([]int{301, 302, 303, 307, 308}, status):
		if to, ok := n.location(s, target, status); ok {
			return rule{at: d.at, end: moved, change: func(d *draft) { d.in.Redirect = &to }}
		}
		return n.other(d.at, "the redirect has parts that routes do not know")
	case status == 200 && regexp.MustCompile(`(?i)health|ping|ready|live|status|up$`).MatchString(s.d.word(len(s.d.words)-1)):
		return n.other(d.at, "nodes have no answers of their own; whether one is ready says GET /readyz of its admin API")
	}
	return n.other(d.at, "nodes have no answers of their own but redirects and errors")
}

// location reads the goal of a redirect.
func (n *nginx) location(s *scope, target string, status int) (api.RedirectInput, bool) {
	t := n.expand(s, target)
	t = strings.NewReplacer("$request_uri", "$uri", "$uri$is_args$args", "$uri", "$uri?$args", "$uri", "$uri", "$path", "$document_uri", "$path", "${host}", "{host}", "$http_host", "{host}", "$host", "{host}").Replace(t)
	plain, same := strings.CutPrefix(t, "$scheme://")
	if same {
		t = "http://" + plain
	}
	to, why := location(t, status)
	if same {
		to.Scheme = ""
	}
	return to, why == ""
}

var comparison = regexp.MustCompile(`^\(?\s*\$(\w+)\s*(?:(!?=|!?~\*?)\s*(.*?))?\s*\)?$`)

// condition is an if.
func (n *nginx) condition(s *scope, d *directive) []rule {
	inner := &scope{up: s, d: d, vars: map[string]string{}}
	f := comparison.FindStringSubmatch(strings.Join(d.words[1:], " "))
	var l literal
	if f == nil {
		l.no = "routes cannot look at this"
	} else {
		l = n.compare(d.at, f[1], f[2], strings.Trim(f[3], `"'`))
	}
	refuses := slices.ContainsFunc(d.block, func(c *directive) bool { return c.words[0] == "return" && strings.HasPrefix(c.word(1), "4") })
	if l.no != "" {
		if !slices.ContainsFunc(d.block, func(c *directive) bool { return c.words[0] != "set" && c.words[0] != "access_log" }) {
			n.add(Needless, d.at, itself)
			return nil
		}
		n.add(LeftOut, d.at, "%s", l.no)
		return nil
	}
	var out []rule
	for _, c := range d.block {
		var r rule
		ok := true
		switch c.words[0] {
		case "return":
			r = n.reply(inner, c)
		case "rewrite":
			r, ok = n.rewrite(inner, c)
		case "proxy_pass":
			r = rule{at: c.at, then: n.pass(inner, c, match{})}
		case "add_header":
			value, known := n.format(inner, c.word(2))
			r = rule{at: c.at, change: func(d *draft) { changeField(&d.in.ResponseHeaders, "add-header", fieldName(c.word(1)), value) }}
			if ok = known; !ok {
				n.add(LeftOut, c.at, "the value has variables that routes do not know: docs/routing.md lists them")
			}
		default:
			n.add(LeftOut, c.at, "what is set under a condition needs a route of its own")
			ok = false
		}
		if ok {
			r.when = []term{{l}}
			r.refuse = r.refuse || refuses && l.from != nil
			out = append(out, r)
		}
	}
	return out
}

// compare is one comparison of a variable.
func (n *nginx) compare(at Place, name, op, value string) literal {
	t := test{b: n.builder, at: at, exact: true, values: []string{value}, fold: strings.HasSuffix(op, "*")}
	if strings.Contains(op, "~") {
		t.how = "reg"
	}
	if op == "" {
		t.how = "found"
	}
	not := strings.HasPrefix(op, "!")
	if value == "" && op != "" { // is it there?
		t.how, not = "found", !not
	}
	var sets []match
	source, rest, _ := strings.Cut(name, "_")
	switch {
	case name == "scheme" || name == "https" || name == "server_port":
		tls := value == "https" || value == "on" || value == "443"
		return literal{not: not, on: func(on listener) bool { return on.tls == tls }}
	case name == "host" || name == "http_host" || name == "server_name":
		sets = t.sets("hdr", "host")
	case name == "request_method":
		if t.how == "reg" {
			t.values = strings.FieldsFunc(value, func(r rune) bool { return r < 'A' || r > 'Z' })
		}
		sets = t.sets("method", "")
	case name == "uri" || name == "request_uri" || name == "document_uri":
		sets = t.sets("path", "")
	case name == "remote_addr" && t.how == "" && addresses(t.values):
		return literal{not: not, from: t.values}
	case source == "http":
		sets = t.sets("hdr", fieldName(rest))
	case source == "arg":
		sets = t.sets("url_param", rest)
	case source == "cookie":
		sets = t.sets("cook", rest)
	}
	if sets == nil {
		return literal{no: "routes cannot look at $" + name}
	}
	return literal{not: not, any: sets}
}

// rewrite changes the path for the backend, or is a redirect.
func (n *nginx) rewrite(s *scope, d *directive) (rule, bool) {
	re, to, flag := d.word(1), n.expand(s, d.word(2)), d.word(3)
	fail := func() (rule, bool) {
		n.add(LeftOut, d.at, "the new path: see rewrite and redirect in docs/routing.md")
		return rule{}, false
	}
	redirect := strings.Contains(to, "://") || flag == "permanent" || flag == "redirect"
	expr, ok := whole(re, false)
	if !ok {
		return fail()
	}
	if redirect {
		status := 302
		if flag == "permanent" {
			status = 301
		}
		// The whole path as the first group is the path as it came.
		if regexp.MustCompile(`^\^?/?\(\.\*\)\$?$`).MatchString(re) {
			to = strings.TrimSuffix(to, "?")
			if strings.Contains(re, "/(") {
				to = strings.Replace(to, "/$1", "$request_uri", 1)
			}
			to = strings.Replace(to, "$1", "$request_uri", 1)
		}
		front, path, _ := strings.Cut(strings.TrimPrefix(to, "://"), "://")
		host, path, _ := strings.Cut(path, "/")
		if groups := regexp.MustCompile(`\$(\d)`); groups.MatchString(path) && !groups.MatchString(host) && !strings.ContainsAny(path, "?{") {
			goal, ok := n.location(s, front+"://"+host+"$request_uri", status)
			if !ok {
				return fail()
			}
			return rule{at: d.at, end: moved, when: []term{{{any: []match{{path: pathSet{pathRegex, expr}}}}}}, change: func(d *draft) {
				w := d.rewrite()
				w.Regex, w.Replacement = "^(?:"+expr+")$", "/"+groups.ReplaceAllString(path, "$${$1}")
				d.in.Redirect = &goal
			}}, true
		}
		goal, ok := n.location(s, to, status)
		if !ok || regexp.MustCompile(`\$\d`).MatchString(to) {
			return fail()
		}
		if !strings.Contains(to, "$request_uri") {
			goal.StripQuery = false // nginx adds it
		}
		r := rule{at: d.at, end: moved, change: func(d *draft) { d.in.Redirect = &goal }}
		if expr != ".*" && expr != "/.*" {
			r.when = []term{{{any: []match{{path: pathSet{pathRegex, expr}}}}}}
		}
		return r, true
	}
	passes := len(s.d.all("proxy_pass")) > 0
	if !passes || strings.ContainsAny(strings.ReplaceAll(to, "$1", ""), "?") {
		return fail()
	}
	to = regexp.MustCompile(`\$(\d)`).ReplaceAllString(to, "$${$1}")
	return rule{at: d.at, change: func(d *draft) {
		w := d.rewrite()
		if w.Regex == "" {
			w.Regex, w.Replacement = "^(?:"+expr+")$", to
		}
	}}, true
}

// ignoredByNginx are settings about the program, or whose effect is always there. A final * stands for any ending.
var ignoredByNginx = []string{
	"access_log", "error_log", "log_not_found", "log_format", "sendfile*", "tcp_no*", "keepalive_*", "types*", "default_type", "charset*", "server_tokens", "server_names_hash*", "ssl_*", "http2*", "ssl",
	"proxy_buffer*", "proxy_busy*", "proxy_temp*", "proxy_max_temp*", "proxy_http_version", "proxy_request_buffering", "proxy_set_header", "proxy_hide_header", "proxy_pass_header", "proxy_pass_request*",
	"proxy_connect_timeout", "proxy_read_timeout", "proxy_send_timeout", "proxy_ssl*", "proxy_headers_hash*", "proxy_next_upstream*", "proxy_ignore_client_abort", "proxy_socket_keepalive", "proxy_intercept_errors",
	"client_header*", "large_client*", "client_body*", "send_timeout", "reset_timedout_connection", "variables_hash*", "map_hash*", "resolver*", "index", "root", "alias", "autoindex*", "expires", "etag",
	"open_file_cache*", "include", "server_name*", "listen", "location", "server", "upstream", "map", "geo", "set", "if", "return", "rewrite", "rewrite_log", "try_files", "error_page", "add_header", "allow", "deny",
	"satisfy", "auth_*", "limit_req*", "proxy_pass", "grpc_*", "fastcgi_*", "uwsgi_*", "scgi_*", "memcached_pass", "stub_status", "internal", "underscores_in_headers", "port_in_redirect", "absolute_redirect",
	"server_name_in_redirect", "merge_slashes", "chunked_transfer_encoding", "aio", "directio", "output_buffers", "postpone_output", "gzip*", "mirror*", "brotli_*", "proxy_cache_*", "real_ip_recursive", "split_clients",
	"ignore_invalid_headers", "max_ranges", "lingering_*", "if_modified_since", "recursive_error_pages", "msie*", "proxy_method", "quic*", "http3*", "break", "limit_except", "proxy_redirect", "proxy_cache", "source_charset",
}

// known remarks on what a block has that is nowhere else looked at.
func (n *nginx) known(s *scope) {
	for _, d := range s.d.block {
		switch name := d.words[0]; name {
		case "access_log":
			if d.word(1) != "off" {
				n.add(OnNodes, d.at, logging)
				continue
			}
		case "client_max_body_size":
			n.add(Differs, d.at, "bodies of any size go to the backends, which have to bound them")
			continue
		case "brotli":
			if d.word(1) == "on" {
				n.add(Differs, d.at, "routes compress with gzip alone: lbctl set route ID --compress TYPES")
			}
			continue
		case "proxy_cache":
			if d.word(1) != "off" {
				n.add(LeftOut, d.at, "nodes keep no answers: put a cache such as Varnish behind a pool")
			}
			continue
		case "proxy_redirect":
			if d.word(1) != "off" && d.word(1) != "default" {
				n.add(LeftOut, d.at, "Location in answers of backends stays as it is")
			}
			continue
		case "set_real_ip_from":
			n.add(OnNodes, d.at, "--trusted-proxies %s has X-Forwarded-For of these believed", d.word(1))
			continue
		case "real_ip_header":
			if !slices.Contains([]string{"x-forwarded-for", "proxy_protocol"}, strings.ToLower(d.word(1))) {
				n.add(LeftOut, d.at, "the client's address comes from X-Forwarded-For or a PROXY header")
			}
			continue
		}
		if !slices.ContainsFunc(ignoredByNginx, func(i string) bool {
			front, open := strings.CutSuffix(i, "*")
			return d.words[0] == i || open && strings.HasPrefix(d.words[0], front)
		}) {
			n.add(LeftOut, d.at, "%s has no counterpart", d.words[0])
		}
	}
}
