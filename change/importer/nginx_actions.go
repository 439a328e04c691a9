package importer

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/api"
)

var samePath = regexp.MustCompile(`^(https?)://([^/$]+)\$request_uri$`)

// mirror translates the mirror directives of a block. It returns nil if requests are not mirrored.
func (n *nginx) mirror(s *scope) *api.MirrorInput {
	var out *api.MirrorInput
	for _, d := range s.find("mirror") {
		n.spend(d.cost())
		if d.word(1) == "off" {
			return nil
		}
		var target []string
		to := n.proxyLocation(s, d.word(1))
		if to != nil {
			target = samePath.FindStringSubmatch(n.expand(to, to.value("proxy_pass")))
		}
		if target == nil || out != nil {
			n.add(LeftOut, d.at, "a route can mirror to only one pool, and only with the original path. See mirror in docs/guides/routing.md")
			continue
		}
		n.add(Differs, d.at, "mirrored requests keep their headers and body, regardless of the settings in location %s. Requests with a body over 64 KiB are not mirrored", d.word(1))
		out = &api.MirrorInput{Pool: n.poolFor(to, d, target[1], target[2])}
	}
	return out
}

var bodySize = regexp.MustCompile(`^(\d{1,15})([kmg]?)$`)

// maxBody translates client_max_body_size, whose default is 1m.
func (n *nginx) maxBody(s *scope) rule {
	at := s.place("client_max_body_size")
	m := bodySize.FindStringSubmatch(strings.ToLower(cmp.Or(s.value("client_max_body_size"), "1m")))
	if m == nil {
		return n.lockRule(at, "this is not a valid size. Run lbctl set route ID --max-body SIZE")
	}
	size, _ := strconv.ParseInt(m[1], 10, 64) // cannot fail: the number has at most 15 digits
	shift := 10 * slices.Index([]string{"", "k", "m", "g"}, m[2])
	size = min(size, 1<<(50-shift)) << shift // routes accept limits up to 2^50 bytes
	return rule{at: at, change: func(d *draft) { d.in.MaxBody = size }}
}

// sentHost returns the value of the Host header that a block sends to backends, as it is written in the configuration.
func sentHost(s *scope) string {
	host := "$proxy_host"
	for _, d := range slices.Concat(s.find("proxy_set_header"), s.find("grpc_set_header")) {
		if strings.EqualFold(d.word(1), "Host") {
			host = d.word(2)
		}
	}
	return host
}

// keepsHost reports whether a block sends the client's host to backends.
func keepsHost(s *scope) bool {
	name, _, _ := strings.Cut(sentHost(s), ":")
	return name == "$host" || name == "$http_host"
}

// reversePaths translates the proxy_redirect and proxy_cookie_path directives that reverse the path mapping of
// proxy_pass. pass is the proxy_pass directive, and uri is the path in its URL.
func (n *nginx) reversePaths(s *scope, pass *directive, uri string) rule {
	kind, own := locationOf(s.d)
	fixed := pass.words[0] == "proxy_pass" && !strings.Contains(pass.word(1), "$")
	strips := fixed && uri == "/" && (kind == "" || kind == "^~") && strings.HasSuffix(own, "/")
	location, cookies := fixed && s.find("proxy_redirect") == nil, false
	var all *directive // the line that adds the prefix to relative URLs
	for _, d := range s.find("proxy_redirect") {
		switch {
		case strips && d.word(1) == "/" && d.word(2) == own:
			all = d
		case d.word(1) == "off":
		case fixed && (d.word(1) == "default" || strips && d.word(1) == pass.word(1) && d.word(2) == own):
			location = true
		default:
			n.add(LeftOut, d.at, "proxy_redirect is imported only if it adds the prefix that proxy_pass removes. See rewrite.location in docs/guides/routing.md")
		}
	}
	inheritsDefault := s.find("proxy_redirect") == nil || location && len(s.d.all("proxy_redirect")) == 0
	outer := outermostPass(s)
	otherTarget := outer != nil && outer != pass && (uri != "" || outer.word(1) != pass.word(1))
	inherited := inheritsDefault && otherTarget
	if inherited || location && (uri != "" && !strips || sentHost(s) != "$proxy_host" && !keepsHost(s)) {
		n.add(Differs, pass.at, "lbnode does not rewrite the Location header of backend responses here, whereas nginx does by default (proxy_redirect). See rewrite.location in docs/guides/routing.md")
		location = false
	}
	for _, d := range s.find("proxy_cookie_path") {
		switch {
		case d.word(1) == "off":
		case strips && d.word(1) == "/" && d.word(2) == own:
			cookies = true
		default:
			n.add(LeftOut, d.at, "proxy_cookie_path is imported only if it adds the prefix that proxy_pass removes")
		}
	}
	return rule{at: pass.at, change: func(d *draft) {
		if location {
			d.rewrite().Location = "backend"
		}
		switch {
		case all != nil && d.rewritten:
			n.add(LeftOut, all.at, otherLocation)
		case all != nil:
			d.rewrite().Location = "all"
			n.add(Differs, all.at, allLocations)
		}
		if cookies && !d.rewritten {
			d.rewrite().CookiePath = true
		}
	}}
}

// outermostPass returns the outermost proxy_pass without variables in the blocks around s, or nil. nginx derives the
// default proxy_redirect from it, and nested blocks inherit the result even if they have their own proxy_pass.
func outermostPass(s *scope) (pass *directive) {
	for outer := s.parent; outer != nil; outer = outer.parent {
		for _, d := range outer.d.all("proxy_pass") {
			if !strings.Contains(d.word(1), "$") {
				pass = d
			}
		}
	}
	return pass
}

// checkUnsupported adds a remark for each way in which nginx modifies proxied traffic but lbnode does not. If the
// backend would receive data that nginx withheld, it returns a rule that blocks the route.
func (n *nginx) checkUnsupported(s *scope) (out []rule) {
	for _, o := range []struct{ name, standard, why string }{
		{"proxy_method", "", "routes cannot change the method, so backends would receive the client's method"},
		{"proxy_pass_request_body", "on", "routes cannot drop the request body, so backends would receive it"},
		{"proxy_pass_request_headers", "on", "backends would receive the client's headers. Remove each one with lbctl set route ID --remove-request-header NAME"},
	} {
		if v := s.value(o.name); v != "" && v != o.standard {
			out = append(out, n.lockRule(s.place(o.name), "%s", o.why))
		}
	}
	for _, d := range s.find("error_page") {
		n.add(Differs, d.at, "lbnode uses its default error pages. To use yours, run lbctl set route ID --error-page 5xx=FILE")
	}
	if v := s.value("expires"); v != "" && v != "off" {
		n.add(LeftOut, s.place("expires"), "responses keep the backend's Cache-Control header. To override it on all responses, including errors, run lbctl set route ID --set-response-header Cache-Control=max-age=SECONDS")
	}
	return out
}
