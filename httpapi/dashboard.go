package httpapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/timeline"
	"github.com/lbnode/lbnode/status"
)

// Dashboard provides recent traffic and outage history to the dashboard and to GET /health. Its methods are safe for
// concurrent use.
type Dashboard interface {
	// Timelines fetches every node's traffic history. It waits at most two seconds.
	Timelines(ctx context.Context, q timeline.Query) (byNode map[string]timeline.Report, missing []string)
	// RouteOrder returns the route IDs in the order in which the proxy matches them.
	RouteOrder() []string
	// Outages returns a backend's finished outages since this node started.
	Outages(backend string) Outages
}

// Outages holds the number and total duration of the periods in which a backend was down.
type Outages struct {
	Count int
	Time  time.Duration
}

// dashboardEndpoints returns the private, read-only endpoints of the built-in dashboard. List responses hold about one
// screenful, regardless of the cluster's size. The formats may change in any version, so their types are not in package
// api.
func dashboardEndpoints() []endpoint {
	return []endpoint{
		{method: http.MethodGet, path: "/dashboard/providers", lenient: true, handle: dashboardProviders},
		{method: http.MethodPost, path: "/dashboard/login", handle: dashboardLogin},
		{method: http.MethodPost, path: "/dashboard/session", handle: dashboardSession},
		{method: http.MethodGet, path: "/dashboard/status", allowUnjoined: true, handle: dashboardStatus},
		{method: http.MethodGet, path: "/dashboard/rows", allowUnjoined: true, params: []string{paramKind, "q", "state", paramPool, "sort", "fold", "except", "offset", paramLimit}, handle: dashboardRows},
		{method: http.MethodGet, path: "/dashboard/chart", allowUnjoined: true, params: []string{paramKind, paramID, "hour", "days"}, handle: dashboardChart},
		{method: http.MethodGet, path: "/dashboard/object", params: []string{paramKind, paramID}, handle: dashboardObject},
		{method: http.MethodGet, path: "/dashboard/path", params: []string{paramKind, paramID}, handle: dashboardPath},
		{method: http.MethodGet, path: "/dashboard/site", params: []string{paramID, "all"}, handle: dashboardSite},
		{method: http.MethodGet, path: "/dashboard/names", params: []string{"of"}, handle: dashboardNames},
		{method: http.MethodGet, path: "/dashboard/defaults", allowUnjoined: true, handle: dashboardDefaults},
		{method: http.MethodPost, path: "/dashboard/preview", params: []string{"of", paramID, paramForce}, handle: dashboardPreview},
		{method: http.MethodPost, path: "/dashboard/manifest", handle: dashboardManifest},
		{method: http.MethodPost, path: "/dashboard/hash", handle: dashboardHash},
		{method: http.MethodPost, path: "/dashboard/mint", handle: dashboardMint},
		{method: http.MethodPost, path: "/dashboard/import", handle: dashboardImport},
		{method: http.MethodGet, path: "/dashboard/export", handle: dashboardExport},
	}
}

// dashboardStatus returns the data for the header and navigation of every dashboard page.
func dashboardStatus(c *call) (response, error) {
	const maxFindings = 25
	v := c.s.cfg.Store.View()
	facts := c.s.Facts(c.r.Context(), v)
	health := status.Of(facts)
	problems, worst := 0, map[string]string{}
	for _, f := range health.Findings {
		if f.Level == api.LevelNote {
			continue
		}
		if problems++; worst[f.Kind] == "" {
			worst[f.Kind] = f.Level
		}
	}
	findings := len(health.Findings)
	health.Findings = health.Findings[:min(findings, maxFindings)]
	pending := c.s.pendingResponse(v)
	for i := range pending {
		pending[i].Objects = nil
	}
	nodes, st := []api.Node{}, c.s.cfg.Cluster.Status()
	for _, m := range c.s.cfg.Cluster.Members() {
		nodes = append(nodes, c.s.nodeResponse(m, st))
	}
	counts := map[state.Kind]int{"node": len(nodes), "site": len(indexSites(v, nil).all)}
	for _, res := range resources() {
		if res.read == viewer() && res.SingletonID == "" {
			counts[res.Kind] = v.Len(res.Kind)
		}
	}
	counts[state.KindRollout] = len(slices.Collect(v.ActiveRollouts()))
	counts[state.KindBlock] = len(slices.Collect(v.Blocks(c.now())))
	var changed uint64
	for ch := range v.ChangesBefore(0) {
		changed = ch.Index
		break
	}
	return response{view: v, body: map[string]any{
		"health": health, "calm": facts.Calm(), "findings": findings, "problems": problems, "worst": worst, "cluster": c.s.clusterResponse().body, "nodes": nodes,
		"bbb": usesBBB(v), "pending": pending, "counts": counts, "changed": changed, "now": c.now(), "maintenance": c.inMaintenance(settingsResponse(v.Settings(), c.now()).Maintenance),
		"has_token": !hasNoToken(v, c.s.cfg.Access.Bootstrap()),
	}}, nil
}

// readableKind returns the resource selected by the kind parameter, after checking that the caller may read it.
func (c *call) readableKind() (resource, error) {
	res := resourceOf(state.Kind(c.params.get(paramKind)))
	if res.Kind == "" {
		return res, badParam(paramKind, "must be one of %s", listed(state.Kinds()))
	}
	_, err := c.s.authorize(c.r, res.read)
	return res, err
}

// dashboardObject returns the status and traffic of one object.
func dashboardObject(c *call) (response, error) {
	res, err := c.readableKind()
	if err != nil {
		return response{}, err
	}
	v, id := c.s.cfg.Store.View(), c.params.get(paramID)
	o := v.Get(res.Kind, id)
	if o == nil {
		return response{}, res.notFound(id)
	}
	r := newRowMaker(c, v).object(o)
	c.addTraffic(string(res.Kind), []*row{r})
	r.complete()
	out := map[string]any{"row": r}
	if rollout, ok := o.(*state.Rollout); ok {
		out["versions"] = versionsOf(v, rollout)
	}
	if b, ok := o.(*state.Backend); ok {
		seen := []api.Observation{}
		for _, o := range c.s.cfg.Runtime.Observations(id) {
			seen = append(seen, observationResponse(o))
		}
		down := c.s.cfg.Dashboard.Outages(id)
		if b.Verdict == state.VerdictDown {
			down = Outages{down.Count + 1, down.Time + max(c.now().Sub(b.StateSince), 0)}
		}
		out["observations"], out["outages"], out["down_seconds"] = seen, down.Count, int(down.Time.Seconds())
	}
	return response{body: out, view: v}, nil
}
