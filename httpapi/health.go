package httpapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/status"
)

// getHealth handles GET /health. It returns 200 regardless of the findings; /readyz reports whether this node should
// receive traffic.
func getHealth(c *call) (response, error) {
	v := c.s.cfg.Store.View()
	return response{body: status.Of(c.s.Facts(c.r.Context(), v)), view: v}, nil
}

// Facts returns the input of the findings about v. It waits for the other nodes.
func (s *Server) Facts(ctx context.Context, v *state.View) status.Facts {
	f := status.Facts{Now: s.cfg.Now().UTC(), Cluster: s.clusterResponse().body.(api.Cluster), Pools: s.poolFacts(v), Pending: s.pendingResponse(v)}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.StatsTimeout)
	defer cancel()
	f.AddReports(v, s.cfg.Reports(ctx))
	cluster := s.cfg.Cluster.Status()
	f.FormerAddr = cluster.FormerAddr
	for _, m := range s.cfg.Cluster.Members() {
		f.Nodes = append(f.Nodes, s.nodeResponse(m, cluster))
	}
	f.Certificates = s.certificateFacts(v, f.Now)
	s.addVIPFacts(v, &f)
	s.addListenerFacts(v, &f)
	for st := range v.Streams() {
		f.Streams = append(f.Streams, s.streamWithStates(st))
	}
	f.Violations = s.violations(v)
	f.Paths = append(s.doubtfulPaths(v), s.bypassFindings(v)...)
	for source := range v.Sources() {
		f.Sources = append(f.Sources, sourceProblems(v, source.ID, f.Now)...)
	}
	for r := range v.ActiveRollouts() {
		f.Rollouts = append(f.Rollouts, rolloutResponse(r))
	}
	f.Maintenance = status.MaintenanceNotes(v, f.Now)
	f.Impaired = s.cfg.VIPs.Impaired()
	f.Labels = backendLabels(v)
	f.Names = naming.Names{v}
	f.Join = s.joinCommand(f)
	f.AddNodes = s.howToAddNodes(f.Join)
	return f
}

// poolFacts returns the routes, streams and backend availability of each pool.
func (s *Server) poolFacts(v *state.View) []status.Pool {
	routes := map[string][]string{}
	for _, r := range slices.AppendSeq(v.BuiltInRoutes(), v.Routes()) {
		for _, p := range slices.Compact(slices.Sorted(slices.Values(r.Pools()))) {
			routes[p] = append(routes[p], r.ID)
		}
	}
	streams := map[string][]string{}
	for st := range v.Streams() {
		for _, p := range slices.Compact(slices.Sorted(slices.Values(st.Pools()))) {
			streams[p] = append(streams[p], st.ID)
		}
	}
	out := make([]status.Pool, 0, v.Len(state.KindPool))
	at := map[string]int{}
	for p := range v.Pools() {
		f := status.Pool{ID: p.ID, Routes: routes[p.ID], Streams: streams[p.ID], Backups: true, ExpectedUp: p.ExpectedUp, Discovers: p.Discover.On(), Source: p.OwnedBy()}
		if d := p.Discovery; d != nil && d.Failing {
			f.DiscoveryError, f.DiscoveryErrorSince = d.Text, d.Since.UTC()
		} else if d != nil {
			f.DiscoveryRemark = d.Text
		}
		for b := range v.PoolBackends(p.ID) {
			if !b.Replaced || b.AdminState == state.AdminReady { // a deployment keeps it only for a rollback
				f.Backends++
			}
			rt := s.cfg.Runtime.Backend(b.ID).Availability
			switch h := state.IneligibilityOf(b, p, rt.Vetoed || rt.Ejected); {
			case h.None():
				f.Usable++
				f.UsableIDs = append(f.UsableIDs, b.ID)
				f.Backups = f.Backups && b.Backup
			case h.Failing():
				f.Failing = append(f.Failing, s.failingBackend(b, rt))
			}
		}
		if f.Backends == 0 && f.Used() && len(routes[state.DefaultPool]) == 0 {
			f.StrayBackend = change.StrayBackend(v, p.ID)
		}
		if f.Usable < f.Backends || f.Usable < max(f.ExpectedUp, 1) { // otherwise there is nothing to excuse
			f.Maintenance = len(f.Streams) == 0 && allInMaintenance(v, f.Routes, s.cfg.Now())
		}
		f.Backups = f.Backups && f.Usable > 0
		f.Panics = f.Usable == 0 && len(f.Failing) > 0 && p.Panics()
		at[p.ID] = len(out)
		out = append(out, f)
	}
	for i := range out {
		if out[i].Usable > 0 {
			continue
		}
		chain, _ := v.Fallbacks(out[i].ID)
		if n := slices.IndexFunc(chain, func(id string) bool { return out[at[id]].Usable > 0 }); n >= 0 {
			out[i].Fallback = chain[n]
		}
	}
	return out
}

// allInMaintenance reports whether there are routes, and all of them are in maintenance.
func allInMaintenance(v *state.View, routes []string, now time.Time) bool {
	for _, id := range routes {
		r, ok := v.Route(id)
		if !ok || !status.InMaintenance(v, r, now) {
			return false
		}
	}
	return len(routes) > 0
}

// failingBackend describes why b is unhealthy. It uses the reason in the cluster's health verdict if there is one, and
// otherwise this node's own observations.
func (s *Server) failingBackend(b *state.Backend, rt state.Availability) status.Failing {
	if b.Verdict == state.VerdictDown {
		return status.Failing{ID: b.ID, Text: verdictText(b, s.cfg.Runtime.Observations(b.ID)), Since: b.StateSince.UTC()}
	}
	if rt.Ejected {
		return status.Failing{ID: b.ID, Text: cmp.Or(rt.LastError, "its requests are failing"), Since: rt.EjectedAt.UTC()}
	}
	return status.Failing{ID: b.ID, Text: rt.VetoReason, Since: rt.VetoSince.UTC()}
}

// backendLabels returns the names to show for the backends that have generated or derived IDs, by backend ID.
func backendLabels(v *state.View) map[string]string {
	labels := map[string]string{}
	for b := range v.Backends() {
		if state.IsGeneratedID(b.ID) {
			labels[b.ID] = state.BackendLabel(b.ID, b.Address)
		} else if name := (naming.Names{v}).Of(state.KindBackend, b.ID); name != b.ID {
			labels[b.ID] = name
		}
	}
	return labels
}
