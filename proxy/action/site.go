package action

import (
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
)

// Site holds the actions of a frontend and of the cluster settings. They apply to every request for the frontend's
// hosts, in addition to the route's actions.
type Site struct {
	// Before and After are the site's steps that run before and after all of the route's actions. Auth holds the site's
	// authentication steps, which run just before the route's authentication. The route's authentication can thus use
	// the client certificate, and its per-user rate limit can use the user that the frontend authenticated.
	Before, Auth, After []Step
	Pages               *reply.Pages // error pages, or nil
	Clients             *ClientAuth  // nil if no client certificate is requested
	HTTPS               *HTTPS       // nil if the frontend has neither an HTTPS redirect nor HSTS

	Frontend *state.FrontendSpec // nil for hosts that belong to no frontend

	hasLogin bool
	borrows  bool     // the Site is the result of WithGuards
	identity []string // the headers that the frontend's authentication sets
}

// CompileSite returns the Site for a frontend and the cluster settings, or nil if they have no actions. f is nil for
// hosts that belong to no frontend.
func CompileSite(f *state.FrontendSpec, s *state.SettingsSpec, env *Env) *Site {
	out := &Site{Frontend: f}
	if m := newMaintenance(s.Maintenance, env); m != nil {
		m.spare = env.LeadsToAPI
		out.Before = append(out.Before, Step{Name: "cluster_maintenance", Action: m, text: s.Maintenance.String()})
	}
	if f != nil {
		r, texts := f.AsRoute(), map[string]string{}
		for _, a := range f.Actions() {
			texts[a.Name] = a.Text
		}
		add := func(list *[]Step, name, unless string, a Action) {
			if a != nil {
				*list = append(*list, Step{Name: "frontend_" + name, Action: a, unless: unless, text: texts[name]})
			}
		}
		add(&out.Before, "maintenance", "", compileMaintenance(r, nil, env))
		add(&out.Before, "access", "access", compileAccess(r, nil, env))
		limited := *r
		limited.ID = frontendLimitPrefix + r.ID
		add(&out.Before, "rate_limit", "", compileLimit(&limited, nil, env))
		if out.Clients = compileClientAuth(f.ClientAuth, f.Hosts); out.Clients != nil {
			add(&out.Auth, "client_auth", "", out.Clients)
		}
		add(&out.Auth, "auth", "auth", compileAuth(r, nil, env))
		add(&out.After, "rate_limit", "", compileUserLimit(&limited, nil, env))
		out.hasLogin, out.identity = f.Auth.Asks(), f.Auth.Identity()
		out.HTTPS = compileHTTPS(f.HTTPS)
		add(&out.After, "https", "", out.HTTPS.responseAction())
		out.Pages = reply.NewPages(f.ErrorPages.Pages, f.ErrorPages.BackendErrors)
	}
	if out.Before == nil && out.Auth == nil && out.After == nil && out.Pages == nil && out.HTTPS == nil {
		return nil
	}
	return out
}

// Step returns step i of the combined sequence of the site's and the route's actions, or nil past the end. s and p may be nil.
func (s *Site) Step(p *Plan, i int) *Step {
	var parts [5][]Step
	if s != nil {
		parts[0], parts[2], parts[4] = s.Before, s.Auth, s.After
	}
	if p != nil {
		parts[1], parts[3] = p.Actions[:p.beforeAuth], p.Actions[p.beforeAuth:]
	}
	for _, steps := range &parts {
		if i < len(steps) {
			return &steps[i]
		}
		i -= len(steps)
	}
	return nil
}

// WithoutGuards returns a Site with only the HTTPS settings of s, for a request that a path's own guards may have admitted.
// s may be nil.
func (s *Site) WithoutGuards() *Site {
	if s == nil || s.HTTPS == nil {
		return nil
	}
	out := &Site{HTTPS: s.HTTPS}
	if hsts := s.HTTPS.responseAction(); hsts != nil {
		out.After = []Step{{Name: "frontend_https", Action: hsts}}
	}
	return out
}

// Yields reports whether the step is a frontend default that the route overrides with its own action.
func (s *Step) Yields(p *Plan) bool { return s.unless != "" && p.action(s.unless) != nil }

// CheckAccess runs only the access lists that apply to a route. If a list rejects the request, CheckAccess returns the
// step's name and the response. s and p may be nil.
func (s *Site) CheckAccess(p *Plan, q *Request) (name string, f *reply.Refusal) {
	for i := 0; s.Step(p, i) != nil; i++ {
		step := s.Step(p, i)
		if a, ok := step.Action.(*access); ok && !step.Yields(p) {
			if f := a.Do(q); f != nil {
				return step.Name, f
			}
		}
	}
	return "", nil
}

// PurgeIdentity removes the headers that the frontend's authentication sets, so that a client cannot forge them on a route
// that replaces that authentication. s may be nil.
func (s *Site) PurgeIdentity(f Fields) {
	if s != nil {
		for _, name := range s.identity {
			f.Purge(name)
		}
	}
}

// Describe returns human-readable descriptions of the site's actions that apply to a route. s and p may be nil.
func (s *Site) Describe(p *Plan) (out []state.RouteAction) {
	if s == nil {
		return nil
	}
	for _, steps := range [][]Step{s.Before, s.Auth, s.After} {
		for i := range steps {
			if !steps[i].Yields(p) {
				out = append(out, state.RouteAction{Name: steps[i].Name, Text: steps[i].text})
			}
		}
	}
	return out
}
