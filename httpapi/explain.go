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
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/state"
)

// Explainer reports how nodes would handle a request. It has no side effects.
type Explainer interface {
	// Explain asks this node, or every node if all is set, and blocks until they respond or ctx is done. It returns the
	// explanations sorted by node ID, and the nodes that did not respond.
	Explain(ctx context.Context, q api.ExplainedRequest, all bool) (nodes []api.NodeExplanation, missing []string)
}

const (
	paramMethod   = "method"
	paramURL      = "url"
	paramHeader   = "header"
	paramClientIP = "client_ip"
)

// getExplain handles GET /explain.
func getExplain(c *call) (response, error) {
	q, err := c.explainedRequest()
	if err != nil {
		return response{}, err
	}
	if err := oneOf(c.params, paramNode, api.ExplainLocal, api.ExplainAll); err != nil {
		return response{}, err
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), api.ExplainTimeout)
	defer cancel()
	asked, notes := c.withoutCredentials(q)
	nodes, missing := c.s.cfg.Explain.Explain(ctx, asked, c.params.get(paramNode) == api.ExplainAll)
	nodes = append([]api.NodeExplanation{}, nodes...)
	agreed := agree(c.s.cfg.Store.View(), nodes)
	for i := range nodes {
		nodes[i].Notes = append(slices.Clip(nodes[i].Notes), notes...)
		c.describeGuardedFile(&nodes[i])
		if p := nodes[i].Pool; p != nil && len(p.Backends) == 0 {
			if hint := change.StrayBackendHint(c.s.cfg.Store.View(), p.ID, c.names()); hint != "" {
				nodes[i].Notes = append(nodes[i].Notes, hint)
			}
		}
	}
	return response{body: api.Explanation{Request: q, Agree: agreed, Nodes: nodes, Missing: orEmptyList(missing)}}, nil
}

// controlsGuards reports whether the caller may change the guards and the credentials of any route.
func (c *call) controlsGuards() bool {
	return c.caller.has(state.RoleOperator) && len(c.caller.pools) == 0
}

// describeGuardedFile adds a note about the file that a guard withholds. It removes the file for a caller who could not
// lift the guard, because its name and its hash are a part of what is protected.
func (c *call) describeGuardedFile(n *api.NodeExplanation) {
	isSent := n.Refusal != nil && n.Refusal.Status == http.StatusOK
	switch {
	case n.File == nil || isSent:
	case !c.controlsGuards():
		n.File = nil
		n.Notes = append(n.Notes, "the protected file is compared between nodes, but shown only to an operator token that is not restricted to pools")
	case n.File.Path == "":
		n.Notes = append(n.Notes, "an admitted client gets no file")
	default:
		n.Notes = append(n.Notes, "an admitted client gets the file "+n.File.Path)
	}
}

// withoutCredentials removes the headers that carry passwords and API keys, and returns a note for each. GET /explain
// bypasses access lists and rate limits, so it would otherwise allow unlimited password guessing. Nothing is removed if
// the caller is allowed to change those credentials.
func (c *call) withoutCredentials(q api.ExplainedRequest) (_ api.ExplainedRequest, notes []string) {
	if len(q.Headers) == 0 || c.controlsGuards() {
		return q, nil
	}
	secret := credentialHeaders(c.s.cfg.Store.View())
	q.Headers = slices.DeleteFunc(slices.Clone(q.Headers), func(h string) bool {
		name, _, _ := strings.Cut(h, ":")
		name = http.CanonicalHeaderKey(name)
		if secret[name] {
			notes = append(notes, fmt.Sprintf("the %s header was ignored; to check passwords and keys, use an operator token that is not restricted to pools", name))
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

// explainedRequest builds the request described by the query parameters of GET /explain. It rejects only input that
// cannot form a single request. Other errors are left to the proxy's parser, so that they appear in the explanation.
func (c *call) explainedRequest() (q api.ExplainedRequest, err error) {
	q = api.ExplainedRequest{Method: c.params.get(paramMethod), URL: c.params.get(paramURL), Headers: orEmptyList(url.Values(c.params)[paramHeader])}
	if q.Method == "" {
		q.Method = "GET"
	}
	if q.URL == "" {
		return q, badParam(paramURL, "is required, for example http://www.example.org/users?page=2 or /users")
	}
	for _, p := range []struct{ name, value string }{{paramMethod, q.Method}, {paramURL, q.URL}, {paramHeader, strings.Join(q.Headers, "")}} {
		if strings.ContainsAny(p.value, "\r\n\x00") {
			return q, badParam(p.name, "must not contain CR, LF or NUL")
		}
	}
	if len(q.Headers) > api.MaxExplainHeaders {
		return q, badParam(paramHeader, "may be given at most %d times, got %d", api.MaxExplainHeaders, len(q.Headers))
	}
	for _, h := range q.Headers {
		if !strings.Contains(h, ":") {
			return q, badParam(paramHeader, "must be \"Name: value\", got %q", h)
		}
	}
	ip := c.params.get(paramClientIP)
	if ip == "" { // default to the caller's address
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

// agree reports whether all nodes have the same outcome, route, file, pool and eligible backends. The picked backend may
// differ, because each node balances independently, and so may the share of a random split.
func agree(v *state.View, nodes []api.NodeExplanation) bool {
	for i := range nodes {
		for j := range i {
			if a, b := &nodes[i], &nodes[j]; !sameOutcome(a, b) && !differByChance(v, a, b) {
				return false
			}
		}
	}
	return true
}

// differByChance reports whether two nodes chose different shares of the same random split.
func differByChance(v *state.View, a, b *api.NodeExplanation) bool {
	var split []state.Share
	switch {
	case a.Route != nil && b.Route != nil && a.Route.ID == b.Route.ID:
		if r, ok := v.Route(a.Route.ID); ok && r.SplitBy == "" {
			split = r.Split
		}
	case a.Stream != nil && b.Stream != nil && a.Stream.ID == b.Stream.ID:
		if s, ok := v.Get(state.KindStream, a.Stream.ID).(*state.Stream); ok && s.SplitBy == "" {
			split = s.Split
		}
	}
	shareOf := func(n *api.NodeExplanation) int {
		return slices.IndexFunc(split, func(s state.Share) bool {
			if s.Respond {
				return n.Refusal != nil && n.Refusal.Code == "respond"
			}
			return n.Pool != nil && n.Pool.ID == s.Pool
		})
	}
	i, j := shareOf(a), shareOf(b)
	return i >= 0 && j >= 0 && i != j
}

func sameOutcome(a, b *api.NodeExplanation) bool {
	if a.Outcome != b.Outcome || (a.Refusal == nil) != (b.Refusal == nil) || (a.Redirect == nil) != (b.Redirect == nil) || (a.Route == nil) != (b.Route == nil) || (a.Pool == nil) != (b.Pool == nil) {
		return false
	}
	if (a.Stream == nil) != (b.Stream == nil) || a.Stream != nil && a.Stream.ID != b.Stream.ID {
		return false
	}
	if a.Refusal != nil && a.Refusal.Code != b.Refusal.Code || a.Route != nil && a.Route.ID != b.Route.ID {
		return false
	}
	if a.File != nil && b.File != nil && a.File.ETag != b.File.ETag {
		return false
	}
	return a.Pool == nil || a.Pool.Panic == b.Pool.Panic && a.Pool.Algorithm == b.Pool.Algorithm &&
		slices.EqualFunc(a.Pool.Backends, b.Pool.Backends, func(x, y api.ExplainedBackend) bool { return x.ID == y.ID && x.Eligible == y.Eligible })
}
