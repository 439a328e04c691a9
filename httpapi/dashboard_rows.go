package httpapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/status"
)

// Values of row.Tone, which selects the color in which the dashboard shows a row's state.
const (
	toneOK   = "ok"
	toneIdle = "idle"
	toneWarn = "warn"
	toneBad  = "bad"

	toneAccent = "accent" // work in progress
)

// row is one line of a dashboard table. The column headings for Text, Detail, Number and Time depend on the kind; see
// httpapi/ui/static/kinds.js.
type row struct {
	ID      string    `json:"id"`
	Name    string    `json:"name,omitempty"` // display name, used if the ID is not meaningful to the user
	State   string    `json:"state,omitempty"`
	Tone    string    `json:"tone,omitempty"`
	Why     string    `json:"why,omitempty"`
	Outlier string    `json:"outlier,omitempty"` // how the latency or error rate differs from that of similar objects
	Text    string    `json:"text,omitempty"`
	Detail  string    `json:"detail,omitempty"`
	Number  int       `json:"number"`
	Time    time.Time `json:"time,omitzero"`
	rowTraffic

	Pool    string   `json:"pool,omitempty"`    // backends and rollouts only
	Backend string   `json:"backend,omitempty"` // meetings only
	URL     string   `json:"url,omitempty"`     // the URL of a callback or site, or the TLS address of a node
	Off     bool     `json:"off,omitempty"`     // backends only: the backend is disabled, and no rollout is about to enable it
	Pools   []string `json:"pools,omitempty"`   // routes, streams and sites only
	Routes  []string `json:"routes,omitempty"`  // sites only: the routes whose traffic the row shows
	Usable  int      `json:"usable,omitempty"`  // pools and sites only: the number of usable backends
	Failing int      `json:"failing,omitempty"` // pools and sites only: the number of failing backends
	Head    bool     `json:"head,omitempty"`    // the row is a pool heading in the backend table
	Folded  bool     `json:"folded,omitempty"`  // pool headings only: the pool's backend rows are collapsed

	Protection *protection `json:"protection,omitempty"` // sites only
	Change     uint64      `json:"change,omitempty"`     // sites only: the index of the change that Why blames

	keywords    string // extra text that the search filter matches
	fillDetails func() // computes the expensive fields; called only for rows in the response
}

// complete fills in the row's expensive fields and truncates long texts.
func (r *row) complete() {
	if r.fillDetails != nil {
		r.fillDetails()
	}
	for _, text := range []*string{&r.Why, &r.Text, &r.Detail, &r.URL} {
		*text = truncated(*text)
	}
}

// truncated limits the length of a text in a row or diagram box.
func truncated(text string) string {
	const maxText = 200
	if len(text) <= maxText {
		return text
	}
	return strings.ToValidUTF8(text[:maxText], "") + "…"
}

func (r *row) setState(tone, state string) { r.Tone, r.State = tone, state }

// rowMaker builds the rows of one response.
type rowMaker struct {
	c       *call
	v       *state.View
	convert *converter
	pools   map[string]status.Pool // computed on first use
	missing []string               // nodes whose traffic could not be included in the site rows
}

func newRowMaker(c *call, v *state.View) *rowMaker {
	return &rowMaker{c: c, v: v, convert: c.s.converter(v)}
}

// all returns the rows of a kind. Routes are in matching order, changes are newest first, and other kinds are sorted by
// ID.
func (m *rowMaker) all(kind string) (rows []*row, _ error) {
	switch kind {
	case "node":
		return m.nodes(), nil
	case "site":
		return newSiteMaker(m).siteRows(), nil
	case "change":
		return m.changes(), nil
	case "meeting":
		return m.meetings(), nil
	case "callback":
		return m.callbacks(), nil
	}
	res, err := m.c.readableKind()
	if err != nil {
		return nil, err
	}
	objects, err := res.objects(m.v, m.c.params)
	if err != nil {
		return nil, err
	}
	for o := range objects {
		rows = append(rows, m.object(o))
	}
	if pool := m.c.params.get(paramPool); pool != "" && res.Kind == state.KindStream {
		rows = slices.DeleteFunc(rows, func(r *row) bool { return !slices.Contains(r.Pools, pool) })
	}
	if res.Kind == state.KindRoute {
		place := map[string]int{}
		for _, id := range m.c.s.cfg.Dashboard.RouteOrder() {
			if m.v.Get(res.Kind, id) != nil { // skip built-in routes
				place[id] = len(place) + 1
			}
		}
		for _, r := range rows {
			r.Number = place[r.ID]
		}
		slices.SortStableFunc(rows, rowsBy(func(r *row) int { return r.Number }))
	}
	return rows, nil
}

func (m *rowMaker) object(o state.Object) *row {
	r := &row{ID: o.ObjectID()}
	if name := displayName(m.v, o.Kind(), r.ID); name != r.ID {
		r.Name = name
	}
	switch o := o.(type) {
	case *state.Backend:
		m.backend(r, o)
	case *state.Pool:
		m.pool(r, o)
	case *state.Route:
		m.route(r, o)
	case *state.Stream:
		m.stream(r, o)
	case *state.Rollout:
		fillRolloutRow(r, o)
	default:
		m.generic(r, resourceOf(o.Kind()).object(m.convert, o))
	}
	return r
}

func (m *rowMaker) backend(r *row, b *state.Backend) {
	r.Pool, r.Text, r.Detail, r.Number, r.Off = b.Pool, b.Address, strings.Join(b.Tags, ", "), b.Weight, b.AdminState != state.AdminReady
	canary := b.Canary.Rollout != "" && b.AdminState == state.AdminInit
	r.Off = r.Off && !canary
	rt := m.c.s.cfg.Runtime.Backend(b.ID).Availability
	pool, _ := m.v.Pool(b.Pool)
	against := state.IneligibilityOf(b, pool, rt.Vetoed || rt.Ejected)
	switch {
	case b.AdminState == state.AdminDecommissioned:
		r.setState(toneWarn, "leaving")
	case b.Replaced && !b.Drained:
		r.setState(toneWarn, "replaced")
	case b.Draining() && !b.Drained:
		r.setState(toneWarn, "draining")
	case r.Off && b.Replaced:
		r.setState(toneIdle, "replaced")
	case r.Off:
		r.setState(toneIdle, "disabled")
	case b.Verdict == state.VerdictDown:
		r.setState(toneBad, "failing")
	case canary && b.Canary.Share == 0:
		r.setState(toneIdle, "waiting")
	case rt.Ejected:
		r.setState(toneWarn, "ejected")
	case !against.None() && b.NodeState() == state.NodeInit:
		r.setState(toneIdle, "checking")
	case !against.None() || rt.Fenced != "":
		r.setState(toneWarn, "excluded")
	case canary:
		r.setState(toneOK, "canary")
	case b.Backup:
		r.setState(toneOK, "backup")
	default:
		r.setState(toneOK, "ready")
	}
	r.fillDetails = func() {
		a := m.convert.backend(b)
		r.Running = uint64(max(a.InFlight, 0))
		if r.State == "errors" || r.State == "unanswered" {
			return
		}
		if a.Meetings > 0 {
			r.Why = fmt.Sprintf("meetings: %d, attendees: %d", a.Meetings, a.Attendees)
		}
		for _, reason := range slices.Backward(a.Reasons) {
			if reason.Against && reason.Source != api.SourceAdmin || reason.Source == api.SourceDrain || reason.Source == api.SourceSlowStart {
				r.Why = reason.Text
			}
		}
		if r.Tone == toneBad {
			r.Why = cmp.Or(a.VerdictText, r.Why)
		}
	}
}

func (m *rowMaker) poolFacts(pool string) status.Pool {
	if m.pools == nil {
		m.pools = map[string]status.Pool{}
		for _, f := range m.c.s.poolFacts(m.v) {
			m.pools[f.ID] = f
		}
		for _, r := range m.v.BuiltInRoutes() {
			f := m.pools[r.BackendPool]
			f.Routes = append(f.Routes, r.ID)
			m.pools[r.BackendPool] = f
		}
	}
	return m.pools[pool]
}

func (m *rowMaker) pool(r *row, p *state.Pool) {
	f := m.poolFacts(p.ID)
	r.Text, r.Number, r.Usable, r.Failing = strings.ReplaceAll(string(p.Algorithm), "_", " "), 0, f.Usable, len(f.Failing)
	for b := range m.v.PoolBackends(p.ID) {
		if !b.Replaced && b.AdminState != state.AdminDecommissioned {
			r.Number++
		}
	}
	switch {
	case f.Fallback != "":
		r.setState(toneWarn, "using fallback")
		r.Why = "requests go to pool " + displayName(m.v, state.KindPool, f.Fallback)
	case f.Panics:
		r.setState(toneBad, "failing")
		r.Why = "no backend is healthy, so unhealthy backends get the requests (on_empty: panic)"
	case f.Usable == 0 && f.Used():
		r.setState(toneBad, "empty")
		if r.Why = "requests get 503"; len(f.Routes) == 0 {
			r.Why = "streams reject their clients"
		}
	case f.ExpectedUp > 0 && f.Usable != f.ExpectedUp:
		r.setState(toneWarn, "degraded")
		r.Why = fmt.Sprintf("%d up, but %d expected", f.Usable, f.ExpectedUp)
	case len(f.Failing) > 0 && f.ExpectedUp == 0 || f.DiscoveryError != "" || f.Backups:
		r.setState(toneWarn, "degraded")
		if r.Why = f.DiscoveryError; f.Backups {
			r.Why = "only backups are usable"
		} else if r.Failing > 0 {
			r.Why = fmt.Sprintf("%d of %d failing", r.Failing, r.Number)
		}
	case !f.Used():
		r.setState(toneIdle, "no route")
	default:
		r.setState(toneOK, "ready")
	}
}

func (m *rowMaker) route(r *row, o *state.Route) {
	a := routeResponse(o, m.c.now())
	r.Pools = o.Pools()
	host := abbreviate(o.Match.AllHosts())
	if a.Match.Scheme != "" {
		host = a.Match.Scheme + "://" + cmp.Or(host, "*")
	}
	r.Text, r.keywords = describeMatch(a.Match, host), strings.Join(o.Match.AllHosts(), " ")
	var does []string
	for _, action := range a.Actions {
		does = append(does, strings.ReplaceAll(action.Name, "_", " "))
	}
	r.Detail = strings.Join(does, ", ")
	r.setState(toneOK, "ready")
	m.markEmptyPools(r)
	m.maintenance(r, a.Maintenance)
}

// abbreviate joins the first two items with commas, and counts the rest.
func abbreviate(items []string) string {
	if len(items) <= 2 {
		return strings.Join(items, ",")
	}
	return fmt.Sprintf("%s,%s,+%d", items[0], items[1], len(items)-2)
}

// describeMatch returns a route's conditions as one line. It puts origin before the path, in place of the scheme and
// hosts.
func describeMatch(m api.Match, origin string) string {
	text := strings.TrimSpace(m.Method + " " + origin + m.Path)
	if m.PathType != string(state.PathPrefix) {
		text += " (" + m.PathType + ")"
	}
	for _, name := range slices.Sorted(maps.Keys(m.Query)) {
		text += " ?" + name + "=" + m.Query[name]
	}
	for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
		text += " " + name + ": " + m.Headers[name]
	}
	if len(m.Clients) > 0 {
		text += " from " + strings.Join(m.Clients, ",")
	}
	return text
}

// markEmptyPools marks the row of a route or stream as failing if one of its pools has no usable backend.
func (m *rowMaker) markEmptyPools(r *row) {
	for _, id := range r.Pools {
		if f := m.poolFacts(id); f.Usable == 0 && f.Fallback == "" {
			r.setState(toneBad, "no backend")
			r.Why = "pool " + displayName(m.v, state.KindPool, id) + " has no usable backend"
		}
	}
}

func (c *call) inMaintenance(is api.Maintenance) bool {
	return is.On && (is.Until == nil || is.Until.After(c.now()))
}

func (m *rowMaker) maintenance(r *row, is api.Maintenance) {
	if m.c.inMaintenance(is) {
		r.setState(toneWarn, "maintenance")
	}
}

// generic fills in a row from an object's API response. It is the fallback for object kinds without a dedicated
// rowMaker method.
func (m *rowMaker) generic(r *row, object any) {
	join := func(all []string) string { return strings.Join(all, ", ") }
	switch a := object.(type) {
	case api.Frontend:
		r.Text, r.Detail = join(a.Hosts), a.Key
		if r.setState(toneOK, "ready"); a.BBB.Disabled {
			r.setState(toneIdle, "disabled")
		}
		m.maintenance(r, a.Maintenance)
	case api.Certificate:
		r.Text, r.Detail, r.Why, r.Time = join(a.Names), cmp.Or(join(a.Issuers), a.Issuer), cmp.Or(a.LastError, a.Progress), *cmp.Or(a.NotAfter, &time.Time{})
		r.setState(cmp.Or(map[string]string{api.CertificateValid: toneOK, api.CertificatePending: toneWarn}[a.Status], toneBad), a.Status)
	case api.Token:
		r.Text, r.Detail, r.Time = a.Role, a.Description, *cmp.Or(a.ExpiresAt, &time.Time{})
		if len(a.Pools) > 0 {
			r.Text += " of " + join(a.Pools)
		}
		if a.Source != "" {
			r.Text = "writer of " + a.Source
		}
		if r.setState(toneOK, "valid"); a.Expired {
			r.setState(toneIdle, "expired")
		}
	case api.Network:
		r.Text, r.Detail, r.Number = join(a.Addresses), a.Description, len(a.Addresses)
	case api.Source:
		r.Text, r.Number, r.Why = join(a.Hosts), a.Objects, strings.Join(a.Problems, "; ")
		if r.setState(toneOK, "in sync"); len(a.Problems) > 0 {
			r.setState(toneWarn, "needs attention")
		} else if len(a.Writers) == 0 {
			r.setState(toneIdle, "no writer")
		}
	case api.Listener:
		fillListenerRow(r, a)
	case api.Issuer:
		r.Text, r.Detail = a.Directory, a.Challenge
	case api.Notifier:
		r.Text, r.Detail = cmp.Or(join(a.To), "webhook"), a.Level
	case api.Provider:
		r.Text = a.Issuer
		r.Detail = a.ClientID
	case api.Zone:
		r.Text, r.Detail = join(a.Addresses), a.Point
		if r.setState(toneOK, "ready"); len(a.Addresses) == 0 {
			r.setState(toneBad, "no address")
		}
	case api.VIP:
		var holders []string
		r.Text, r.Why = a.Address, a.Why
		for _, n := range a.NodeStates {
			if r.Why = cmp.Or(r.Why, n.Why); n.Holds {
				holders = append(holders, n.Node)
			}
		}
		r.Detail = join(holders)
		if r.setState(toneOK, "held"); len(holders) == 0 {
			r.setState(toneBad, "not held")
		} else if a.Why != "" {
			r.Why = "last move: " + a.Why
		}
	}
}

func (m *rowMaker) nodes() (rows []*row) {
	st := m.c.s.cfg.Cluster.Status()
	for _, member := range m.c.s.cfg.Cluster.Members() {
		n := m.c.s.nodeResponse(member, st)
		r := &row{ID: n.ID, Text: n.Proxy, Detail: "voter"}
		if n.Serves != nil && len(n.Serves.HTTP) > 0 {
			r.Text = listensOn(n.Serves, n.Serves.HTTP[0])
		}
		if n.Serves != nil && len(n.Serves.HTTPS) > 0 {
			r.URL = listensOn(n.Serves, n.Serves.HTTPS[0])
		}
		if n.Leader {
			r.Detail = "leader"
		} else if !n.Voter {
			r.Detail = "non-voter"
		}
		switch {
		case n.Status == "left":
			r.setState(toneWarn, "stopped")
			r.Why = "still a member: restart the node or remove it"
		case n.Status == "dead":
			r.setState(toneBad, "dead")
		case n.Status != "alive":
			r.setState(toneWarn, n.Status)
		case n.StoreFull:
			r.setState(toneBad, "disk full")
		case n.Draining:
			r.setState(toneWarn, "drained")
		default:
			r.setState(toneOK, "alive")
		}
		if n.Version != "" && n.Version != m.c.s.cfg.Version {
			r.Why = cmp.Or(r.Why, "runs a different version: "+n.Version)
		}
		rows = append(rows, r)
	}
	slices.SortFunc(rows, rowsBy(func(r *row) string { return r.ID }))
	return rows
}

func (m *rowMaker) changes() (rows []*row) {
	for ch := range m.v.ChangesBefore(0) {
		r := &row{ID: strconv.FormatUint(ch.Index, 10), Number: int(ch.Index), Detail: ch.Actor, Time: ch.At}
		_, r.Why = ch.Cause()
		r.fillDetails = func() {
			r.fillDetails = nil
			r.Text = summarize(m.c.caller.redactChange(ch), naming.Names{m.v})
			if ch.Judgment != nil {
				r.Text += " (" + string(ch.Judgment.State) + ")"
			}
		}
		if m.c.params.get("q") != "" {
			r.fillDetails()
			var names strings.Builder
			for _, o := range ch.Objects {
				names.WriteString(string(o.Kind) + "/" + o.ID + " ")
			}
			r.keywords = names.String() + ch.RequestID
		}
		rows = append(rows, r)
	}
	return rows
}
