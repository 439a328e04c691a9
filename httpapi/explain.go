package httpapi

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// Explainer says what nodes would do with a request. It changes nothing, and blocks until the nodes have answered
// or ctx ends.
type Explainer interface {
	// Explain asks this node, or all of them, whose answers come in the order of their ids; missing are those that
	// did not answer.
	Explain(ctx context.Context, q api.ExplainedRequest, all bool) (nodes []api.NodeExplanation, missing []string)
}

const (
	paramMethod   = "method"
	paramURL      = "url"
	paramHeader   = "header"
	paramClientIP = "client_ip"
)

// getExplain does GET /explain.
func getExplain(c *call) (answer, error) {
	q, err := c.question()
	if err != nil {
		return answer{}, err
	}
	if err := oneOf(c.params, paramNode, api.ExplainLocal, api.ExplainAll); err != nil {
		return answer{}, err
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), api.ExplainTimeout)
	defer cancel()
	asked, notes := c.withoutGuesses(q)
	nodes, missing := c.s.cfg.Explain.Explain(ctx, asked, c.params.get(paramNode) == api.ExplainAll)
	nodes = append([]api.NodeExplanation{}, nodes...)
	for i := range nodes {
		nodes[i].Notes = append(slices.Clip(nodes[i].Notes), notes...)
	}
	return answer{body: api.Explanation{Request: q, Agree: agree(nodes), Nodes: nodes, Missing: list(missing)}}, nil
}

// withoutGuesses removes the headers that carry passwords and API keys, with a note for each, unless the client could
// replace those anyway. An explanation bypasses address lists and rate limits, so it would confirm guesses freely.
func (c *call) withoutGuesses(q api.ExplainedRequest) (_ api.ExplainedRequest, notes []string) {
	if len(q.Headers) == 0 || c.who.has(state.RoleOperator) && len(c.who.pools) == 0 {
		return q, nil
	}
	secret := credentialHeaders(c.s.cfg.Store.View())
	q.Headers = slices.DeleteFunc(slices.Clone(q.Headers), func(h string) bool {
		name, _, _ := strings.Cut(h, ":")
		name = http.CanonicalHeaderKey(name)
		if secret[name] {
			notes = append(notes, fmt.Sprintf("the header %s was ignored; to check passwords and keys, use an operator token that is not bound to pools", name))
		}
		return secret[name]
	})
	return q, notes
}

// credentialHeaders returns the canonical names of the headers from which any route or frontend reads a password or key.
func credentialHeaders(v *state.View) map[string]bool {
	names := map[string]bool{}
	add := func(a *state.Auth) {
		if a.Basic != nil {
			names["Authorization"] = true
		}
		if a.Keys != nil {
			names[http.CanonicalHeaderKey(a.Keys.Field())] = true
		}
	}
	for r := range v.Routes() {
		add(&r.Auth)
	}
	for f := range v.Frontends() {
		add(&f.Auth)
	}
	return names
}

// question reads the request that is asked about. What a parser would refuse is for the nodes to say; here is
// refused only what is not one request.
func (c *call) question() (q api.ExplainedRequest, err error) {
	q = api.ExplainedRequest{Method: c.params.get(paramMethod), URL: c.params.get(paramURL), Headers: list(url.Values(c.params)[paramHeader])}
	if q.Method == "" {
		q.Method = "GET"
	}
	if q.URL == "" {
		return q, badParam(paramURL, "must be there, such as http://www.example.org/users?page=2 or /users")
	}
	for _, p := range []struct{ name, value string }{{paramMethod, q.Method}, {paramURL, q.URL}, {paramHeader, strings.Join(q.Headers, "")}} {
		if strings.ContainsAny(p.value, "\r\n\x00") {
			return q, badParam(p.name, "must not hold CR, LF or NUL")
		}
	}
	if len(q.Headers) > api.MaxExplainHeaders {
		return q, badParam(paramHeader, "may be given %d times, got %d", api.MaxExplainHeaders, len(q.Headers))
	}
	for _, h := range q.Headers {
		if !strings.Contains(h, ":") {
			return q, badParam(paramHeader, "must be \"Name: value\", got %q", h)
		}
	}
	ip := c.params.get(paramClientIP)
	if ip == "" { // whoever asks
		if ip, _, err = net.SplitHostPort(c.r.RemoteAddr); err != nil {
			ip = "127.0.0.1"
		}
	}
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return q, badParam(paramClientIP, "must be an IP address, got %q", ip)
	}
	q.ClientIP = addr.Unmap().WithZone("").String()
	return q, nil
}

// agree says whether nodes would do the same: the same answer of their own, route, pool and eligible backends. The
// pick may differ, as nodes take their turns each by itself.
func agree(nodes []api.NodeExplanation) bool {
	for i := 1; i < len(nodes); i++ {
		if !sameCourse(&nodes[0], &nodes[i]) {
			return false
		}
	}
	return true
}

func sameCourse(a, b *api.NodeExplanation) bool {
	if a.Outcome != b.Outcome || (a.Refusal == nil) != (b.Refusal == nil) || (a.Redirect == nil) != (b.Redirect == nil) || (a.Route == nil) != (b.Route == nil) || (a.Pool == nil) != (b.Pool == nil) {
		return false
	}
	if a.Refusal != nil && a.Refusal.Code != b.Refusal.Code || a.Route != nil && a.Route.ID != b.Route.ID {
		return false
	}
	return a.Pool == nil || a.Pool.Panic == b.Pool.Panic && a.Pool.Algorithm == b.Pool.Algorithm &&
		slices.EqualFunc(a.Pool.Backends, b.Pool.Backends, func(x, y api.ExplainedBackend) bool { return x.ID == y.ID && x.Eligible == y.Eligible })
}
