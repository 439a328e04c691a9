package importer

import (
	"regexp"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
)

var samePath = regexp.MustCompile(`^(https?)://([^/$]+)\$request_uri$`)

// mirror is where a block sends copies of its requests, nil if nowhere.
func (n *nginx) mirror(s *scope) *api.MirrorInput {
	var out *api.MirrorInput
	for _, d := range s.find("mirror") {
		if d.word(1) == "off" {
			return nil
		}
		var target []string
		to := s.passing(d.word(1))
		if to != nil {
			target = samePath.FindStringSubmatch(n.expand(to, to.value("proxy_pass")))
		}
		if target == nil || out != nil {
			n.add(LeftOut, d.at, "a route sends copies to one pool, with the path of the request: see mirror in docs/routing.md")
			continue
		}
		n.add(Differs, d.at, "copies have the request's headers and body, whatever location %s says; requests with a body over 64 KiB are not copied", d.word(1))
		out = &api.MirrorInput{Pool: n.poolFor(to, d, target[1], target[2])}
	}
	return out
}

// limitExcept refuses the methods that a location keeps from some or all clients.
func (n *nginx) limitExcept(s *scope) []rule {
	var out []rule
	for _, d := range s.d.all("limit_except") {
		if len(d.block) != 1 || !slices.Equal(d.block[0].words, []string{"deny", "all"}) {
			n.add(LeftOut, d.at, "other methods have a route of their own, which lets nobody in until you set its pool and its access or auth")
		}
		methods := strings.Fields(strings.ToUpper(strings.Join(d.rest(1), " ")))
		if slices.Contains(methods, "GET") && !slices.Contains(methods, "HEAD") {
			methods = append(methods, "HEAD")
		}
		t := test{b: n.builder, at: d.at, values: methods}
		out = append(out, rule{at: d.at, when: []term{{{not: true, any: t.sets("method", "")}}}, refuse: true, end: closed})
	}
	return out
}

// unsaid names what nginx does to the requests that a block passes on, and routes do not.
func (n *nginx) unsaid(s *scope) {
	for _, o := range []struct{ name, standard, why string }{
		{"proxy_method", "", "backends get the client's method"},
		{"proxy_pass_request_body", "on", "backends get the client's body"},
		{"proxy_pass_request_headers", "on", "backends get the client's headers: lbctl set route ID --remove-request-header NAME"},
		{"expires", "off", "answers keep the backend's Cache-Control. For all answers, errors too: lbctl set route ID --set-response-header Cache-Control=max-age=SECONDS"},
	} {
		if v := s.value(o.name); v != "" && v != o.standard {
			n.add(LeftOut, s.place(o.name), "%s", o.why)
		}
	}
}
