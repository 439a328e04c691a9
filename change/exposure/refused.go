package exposure

import "github.com/lbnode/lbnode/state"

// Whether the proxy refuses a rewrite (see refusesRewrite) depends on the route of the rewritten path. A refused sample
// therefore does not stand for all requests of its route.

// refusedSample returns a sample request of r whose rewrite the proxy refuses, if there is one.
func (c *comparison) refusedSample(in *config, r *state.Route) (witness, bool) {
	if !r.Auth.None || !r.RewritesPath() || !c.proceed() {
		return witness{}, false
	}
	for _, one := range c.rules.perHost(r) {
		for _, w := range c.witnesses(one, one) {
			w.Host = sampleHost(one.Match.Host)
			if in.refusesRewrite(r, w) {
				return w, true
			}
		}
	}
	return witness{}, false
}

// unrefusedTargets returns further targets of a route that has a refused sample, for each route of the rewritten paths.
func (c *comparison) unrefusedTargets(r *state.Route) (targets []string) {
	w, ok := c.refusedSample(c.after, r)
	if !ok {
		return nil
	}
	m := c.after.mapping(r)
	for other := range c.after.overlapping(wholeHost(w.Host).Match) {
		if !c.proceed() {
			return nil
		}
		for _, to := range c.rules.samplePaths(other, other) {
			for _, from := range c.rules.unrewrite(m, to) {
				if within(c.rules.stem(r), from) {
					targets = append(targets, m.targets(from)...)
				}
			}
		}
	}
	return targets
}

// addRefusedFiles adds the files of the routes that had a refused sample, which a change of another route can open.
func (c *comparison) addRefusedFiles(a *area) {
	for r := range c.before.view.Routes() {
		if !r.ServesFiles() {
			continue
		}
		if _, ok := c.refusedSample(c.before, r); ok {
			a.add(c.before.mapping(r).reach(c.rules.stem(r))...)
		}
	}
}
