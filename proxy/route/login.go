package route

import (
	"strings"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/state"
)

// logins records which hosts have a login at a provider.
type logins struct {
	endpoints *Target         // finishes and ends logins
	hosts     map[string]bool // the hosts with a login on any path; ".suffix" for a wildcard, and "" for all hosts
}

// addLogins sets t.logins, which is nil unless the cluster has a provider.
func (c *Compiler) addLogins(t *edit, v *state.View) {
	t.logins = nil
	if v.Len(state.KindProvider) == 0 {
		return
	}
	l := &logins{endpoints: c.target(t, v, &state.Route{}, ""), hosts: loginHosts(v)}
	l.endpoints.Actions = action.CompileLoginEndpoints(&c.env)
	t.logins = l
}

func loginHosts(v *state.View) map[string]bool {
	out := map[string]bool{}
	for p := range v.Providers() {
		for _, hosts := range v.Logins(p.ID) {
			if len(hosts) == 0 {
				out[""] = true
			}
			for _, host := range hosts {
				out[strings.TrimPrefix(host, "*")] = true
			}
		}
	}
	return out
}

// covers reports whether a host has a login on any path.
func (l *logins) covers(host string) bool {
	for i := range len(host) {
		if host[i] == '.' && l.hosts[host[i:]] {
			return true
		}
	}
	return l.hosts[host] || l.hosts[""]
}

func isLoginPath(path string) bool { return path == action.CallbackPath || path == action.LogoutPath }

// matchLoginEndpoints returns the Match for a path that finishes or ends a login.
func (t *Table) matchLoginEndpoints(host string) Match {
	f := t.frontend(host)
	to := t.logins.endpoints
	return Match{Target: to, Group: t.group(to, 0), Frontend: f.id, Site: f.site.WithoutGuards(), table: t, first: to}
}

// HasProviders reports whether the cluster has an OpenID Connect provider.
func (m *Match) HasProviders() bool { return m.table != nil && m.table.logins != nil }

// HostHasLogin reports whether the request's host may have a login at a provider, on any path.
func (m *Match) HostHasLogin() bool { return m.HasProviders() && !m.noLogin }

// IsLoginEndpoint reports whether the request finishes or ends a login, and thus has no route.
func (m *Match) IsLoginEndpoint() bool {
	return m.HasProviders() && m.Target == m.table.logins.endpoints
}
