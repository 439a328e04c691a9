package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/timeline"
)

// Dashboard provides a node's recent past to the dashboard and to GET /health. Its methods may be called concurrently.
type Dashboard interface {
	// Timelines asks every node for its past, for a second at most.
	Timelines(ctx context.Context, q timeline.Query) (byNode map[string]timeline.Report, missing []string)
	// RouteOrder lists the routes as the proxy tries them.
	RouteOrder() []string
	// Outages counts those of a backend that have ended since this node started.
	Outages(backend string) Outages
}

// Outages is how often and how long the verdict on a backend was down.
type Outages struct {
	Count int
	Time  time.Duration
}

// dashboardEndpoints serve the page of the same binary. Views get answers as large as a screen, whatever the size of the
// cluster. All change with the page: that is why their types are not in package api. None changes anything.
func dashboardEndpoints() []endpoint {
	return []endpoint{
		{method: http.MethodGet, path: "/dashboard/status", lone: true, handle: dashboardStatus},
		{method: http.MethodGet, path: "/dashboard/rows", lone: true, params: []string{paramKind, "q", "state", paramPool, "sort", "fold", "except", "offset", paramLimit}, handle: dashboardRows},
		{method: http.MethodGet, path: "/dashboard/chart", lone: true, params: []string{paramKind, paramID, "hour"}, handle: dashboardChart},
		{method: http.MethodGet, path: "/dashboard/object", params: []string{paramKind, paramID}, handle: dashboardObject},
		{method: http.MethodGet, path: "/dashboard/defaults", lone: true, handle: dashboardDefaults},
		{method: http.MethodPost, path: "/dashboard/preview", params: []string{"of", paramID, paramForce}, handle: dashboardPreview},
		{method: http.MethodPost, path: "/dashboard/manifest", handle: dashboardManifest},
		{method: http.MethodPost, path: "/dashboard/hash", handle: dashboardHash},
		{method: http.MethodPost, path: "/dashboard/mint", handle: dashboardMint},
		{method: http.MethodPost, path: "/dashboard/import", handle: dashboardImport},
		{method: http.MethodGet, path: "/dashboard/export", handle: dashboardExport},
	}
}

// dashboardStatus is what every view shows around itself.
func dashboardStatus(c *call) (answer, error) {
	const maxFindings = 25
	a, err := getHealth(c)
	if err != nil {
		return a, err
	}
	health, v := a.body.(api.ServiceHealth), c.s.cfg.Store.View()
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
	pending := c.pendingAnswer(v)
	for i := range pending {
		pending[i].Objects = nil
	}
	nodes, st := []api.Node{}, c.s.cfg.Cluster.Status()
	for _, m := range c.s.cfg.Cluster.Members() {
		nodes = append(nodes, c.nodeAnswer(m, st))
	}
	counts := map[state.Kind]int{"node": len(nodes)}
	for _, res := range resources() {
		if res.read == viewer() && res.only == "" {
			counts[res.kind] = v.Len(res.kind)
		}
	}
	var changed uint64
	for ch := range v.ChangesBefore(0) {
		changed = ch.Index
		break
	}
	return answer{view: v, body: map[string]any{
		"health": health, "findings": findings, "problems": problems, "worst": worst, "cluster": c.clusterAnswer().body, "nodes": nodes,
		"pending": pending, "counts": counts, "changed": changed, "now": c.now(), "maintenance": c.inMaintenance(settingsAnswer(v.Settings()).Maintenance),
	}}, nil
}

// readableKind is the resource that ?kind names, if the caller may read its own endpoints.
func (c *call) readableKind() (resource, error) {
	res := resourceOf(state.Kind(c.params.get(paramKind)))
	if res.kind == "" {
		return res, badParam(paramKind, "must be one of %s", listed(state.Kinds()))
	}
	_, err := c.s.authorize(c.r, res.read)
	return res, err
}

// dashboardObject is how one object is doing.
func dashboardObject(c *call) (answer, error) {
	res, err := c.readableKind()
	if err != nil {
		return answer{}, err
	}
	v, id := c.s.cfg.Store.View(), c.params.get(paramID)
	o := v.Get(res.kind, id)
	if o == nil {
		return answer{}, res.missing(id)
	}
	r := newRowMaker(c, v).object(o)
	c.addTraffic(string(res.kind), []*row{r})
	r.complete()
	out := map[string]any{"row": r}
	if b, ok := o.(*state.Backend); ok {
		seen := []api.Observation{}
		for _, o := range c.s.cfg.Runtime.Observations(id) {
			seen = append(seen, observationAnswer(o))
		}
		down := c.s.cfg.Dashboard.Outages(id)
		if b.Verdict == state.VerdictDown {
			down = Outages{down.Count + 1, down.Time + max(c.now().Sub(b.StateSince), 0)}
		}
		out["observations"], out["outages"], out["down_seconds"] = seen, down.Count, int(down.Time.Seconds())
	}
	return answer{body: out, view: v}, nil
}
