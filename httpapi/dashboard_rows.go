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
	"github.com/lbnode/lbnode/httpapi/diagnose"
	"github.com/lbnode/lbnode/state"
)

// How good the state of a row is.
const (
	toneOK   = "ok"
	toneIdle = "idle"
	toneWarn = "warn"
	toneBad  = "bad"
)

// row is an object in one line of the dashboard. httpapi/ui/static/kinds.js has the heads of Text, Detail, Number and Time for each kind.
type row struct {
	ID      string    `json:"id"`
	State   string    `json:"state,omitempty"`
	Tone    string    `json:"tone,omitempty"`
	Why     string    `json:"why,omitempty"`
	Outlier string    `json:"outlier,omitempty"` // how it differs from its peers
	Text    string    `json:"text,omitempty"`
	Detail  string    `json:"detail,omitempty"`
	Number  int       `json:"number"`
	Time    time.Time `json:"time,omitzero"`
	rowTraffic

	Pool    string   `json:"pool,omitempty"`    // of a backend
	Backend string   `json:"backend,omitempty"` // of a meeting
	URL     string   `json:"url,omitempty"`     // of a callback
	Off     bool     `json:"off,omitempty"`     // a backend that is not enabled
	Pools   []string `json:"pools,omitempty"`   // of a route
	Usable  int      `json:"usable,omitempty"`  // backends of a pool
	Failing int      `json:"failing,omitempty"` // likewise
	Head    bool     `json:"head,omitempty"`    // a pool among its backends
	Folded  bool     `json:"folded,omitempty"`  // which are left out

	keywords string // what filters find besides
	rest     func() // fills in what is only worth it for rows that are sent
}

// complete makes a row ready to be sent.
func (r *row) complete() {
	const maxText = 200
	if r.rest != nil {
		r.rest()
	}
	for _, text := range []*string{&r.Why, &r.Text, &r.Detail, &r.URL} {
		if len(*text) > maxText {
			*text = strings.ToValidUTF8((*text)[:maxText], "") + "…"
		}
	}
}

func (r *row) is(tone, state string) { r.Tone, r.State = tone, state }

// rowMaker makes the rows of one answer.
type rowMaker struct {
	c       *call
	v       *state.View
	convert *converter
	pools   map[string]diagnose.Pool // nil = not needed yet
}

func newRowMaker(c *call, v *state.View) *rowMaker {
	return &rowMaker{c: c, v: v, convert: c.s.converter(v)}
}

// all makes the rows of a kind: routes in the order in which they match, changes newest first, others by id.
func (m *rowMaker) all(kind string) (rows []*row, _ error) {
	switch kind {
	case "node":
		return m.nodes(), nil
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
	if res.kind == state.KindRoute {
		place := map[string]int{}
		for _, id := range m.c.s.cfg.Dashboard.RouteOrder() {
			if m.v.Get(res.kind, id) != nil { // others are built in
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
	switch o := o.(type) {
	case *state.Backend:
		m.backend(r, o)
	case *state.Pool:
		m.pool(r, o)
	case *state.Route:
		m.route(r, o)
	default:
		m.other(r, resourceOf(o.Kind()).object(m.convert, o))
	}
	return r
}

func (m *rowMaker) backend(r *row, b *state.Backend) {
	r.Pool, r.Text, r.Detail, r.Number, r.Off = b.Pool, b.Address, strings.Join(b.Tags, ", "), b.Weight, b.AdminState != state.AdminReady
	rt := m.c.s.cfg.Runtime.Backend(b.ID).Availability
	pool, _ := m.v.Pool(b.Pool)
	against := state.IneligibilityOf(b, pool, rt.Vetoed || rt.Ejected)
	switch {
	case b.AdminState == state.AdminDecommissioned:
		r.is(toneWarn, "leaving")
	case b.Draining() && !b.Drained:
		r.is(toneWarn, "draining")
	case r.Off:
		r.is(toneIdle, "disabled")
	case b.Verdict == state.VerdictDown:
		r.is(toneBad, "failing")
	case rt.Ejected:
		r.is(toneWarn, "ejected")
	case !against.None() && b.NodeState() == state.NodeInit:
		r.is(toneIdle, "checking")
	case !against.None() || rt.Fenced != "":
		r.is(toneWarn, "left out")
	case b.Backup:
		r.is(toneOK, "backup")
	default:
		r.is(toneOK, "ready")
	}
	r.rest = func() {
		a := m.convert.backend(b)
		r.Running = uint64(max(a.InFlight, 0))
		if r.State == "errors" {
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
			r.Why = cmp.Or(b.VerdictText, r.Why)
		}
	}
}

func (m *rowMaker) facts(pool string) diagnose.Pool {
	if m.pools == nil {
		m.pools = map[string]diagnose.Pool{}
		for _, f := range m.c.poolFacts(m.v) {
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
	f := m.facts(p.ID)
	r.Text, r.Number, r.Usable, r.Failing = strings.ReplaceAll(string(p.Algorithm), "_", " "), f.Backends, f.Usable, len(f.Failing)
	switch {
	case f.Fallback != "":
		r.is(toneWarn, "falls back")
		r.Why = "requests go to pool " + f.Fallback
	case f.Panics:
		r.is(toneBad, "failing")
		r.Why = "none is healthy, so requests go to those that fail (on_empty: panic)"
	case f.Usable == 0 && len(f.Routes) > 0:
		r.is(toneBad, "empty")
		r.Why = "requests get 503"
	case len(f.Failing) > 0 || f.Unfound != "" || f.Backups:
		r.is(toneWarn, "degraded")
		if r.Why = f.Unfound; f.Backups {
			r.Why = "only backups are usable"
		} else if r.Failing > 0 {
			r.Why = fmt.Sprintf("%d of %d failing", r.Failing, f.Backends)
		}
	case len(f.Routes) == 0:
		r.is(toneIdle, "no route")
	default:
		r.is(toneOK, "ready")
	}
}

func (m *rowMaker) route(r *row, o *state.Route) {
	a := routeAnswer(o)
	r.Pools = o.Pools()
	host := a.Match.Host
	if a.Match.Scheme != "" {
		host = a.Match.Scheme + "://" + cmp.Or(host, "*")
	}
	r.Text = strings.TrimSpace(a.Match.Method + " " + host + a.Match.Path)
	if o.Match.PathType != state.PathPrefix {
		r.Text += " (" + a.Match.PathType + ")"
	}
	for _, name := range slices.Sorted(maps.Keys(a.Match.Query)) {
		r.Text += " ?" + name + "=" + a.Match.Query[name]
	}
	for _, name := range slices.Sorted(maps.Keys(a.Match.Headers)) {
		r.Text += " " + name + ": " + a.Match.Headers[name]
	}
	var does []string
	for _, action := range a.Actions {
		does = append(does, strings.ReplaceAll(action.Name, "_", " "))
	}
	r.Detail = strings.Join(does, ", ")
	r.is(toneOK, "ready")
	for _, id := range r.Pools {
		if f := m.facts(id); f.Usable == 0 && f.Fallback == "" {
			r.is(toneBad, "no backend")
			r.Why = "pool " + id + " has no usable backend"
		}
	}
	m.maintenance(r, a.Maintenance)
}

func (c *call) inMaintenance(is api.Maintenance) bool {
	return is.On && (is.Until == nil || is.Until.After(c.now()))
}

func (m *rowMaker) maintenance(r *row, is api.Maintenance) {
	if m.c.inMaintenance(is) {
		r.is(toneWarn, "maintenance")
	}
}

// other fills a row from the answer to a GET of its object.
func (m *rowMaker) other(r *row, answer any) {
	join := func(all []string) string { return strings.Join(all, ", ") }
	switch a := answer.(type) {
	case api.Frontend:
		r.Text, r.Detail = join(a.Hosts), a.Key
		if r.is(toneOK, "ready"); a.BBB.Disabled {
			r.is(toneIdle, "disabled")
		}
		m.maintenance(r, a.Maintenance)
	case api.Certificate:
		r.Text, r.Detail, r.Why, r.Time = join(a.Names), cmp.Or(join(a.Issuers), a.Issuer), cmp.Or(a.LastError, a.Progress), *cmp.Or(a.NotAfter, &time.Time{})
		r.is(cmp.Or(map[string]string{api.CertificateValid: toneOK, api.CertificatePending: toneWarn}[a.Status], toneBad), a.Status)
	case api.Token:
		r.Text, r.Detail, r.Time = a.Role, a.Description, *cmp.Or(a.ExpiresAt, &time.Time{})
		if len(a.Pools) > 0 {
			r.Text += " of " + join(a.Pools)
		}
		if r.is(toneOK, "valid"); a.Expired {
			r.is(toneIdle, "expired")
		}
	case api.Network:
		r.Text, r.Detail, r.Number = join(a.Addresses), a.Description, len(a.Addresses)
	case api.Issuer:
		r.Text, r.Detail = a.Directory, a.Challenge
	case api.Zone:
		r.Text, r.Detail = join(a.Addresses), a.Point
		if r.is(toneOK, "ready"); len(a.Addresses) == 0 {
			r.is(toneBad, "no address")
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
		if r.is(toneOK, "held"); len(holders) == 0 {
			r.is(toneBad, "not held")
		} else if a.Why != "" {
			r.Why = "last move: " + a.Why
		}
	}
}

func (m *rowMaker) nodes() (rows []*row) {
	st := m.c.s.cfg.Cluster.Status()
	for _, member := range m.c.s.cfg.Cluster.Members() {
		n := m.c.nodeAnswer(member, st)
		r := &row{ID: n.ID, Text: n.Proxy, Detail: "voter"}
		if n.Leader {
			r.Detail = "leader"
		} else if !n.Voter {
			r.Detail = "does not vote"
		}
		switch {
		case n.Status == "left":
			r.is(toneWarn, "stopped")
			r.Why = "still a member: start it again, or remove it"
		case n.Status == "dead":
			r.is(toneBad, "dead")
		case n.Status != "alive":
			r.is(toneWarn, n.Status)
		case n.StoreFull:
			r.is(toneBad, "disk full")
		case n.Draining:
			r.is(toneWarn, "drained")
		default:
			r.is(toneOK, "alive")
		}
		if n.Version != "" && n.Version != m.c.s.cfg.Version {
			r.Why = cmp.Or(r.Why, "runs another version: "+n.Version)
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
		r.rest = func() { r.Text, r.rest = changeWith(m.c.who.visible(ch), summarized).Summary, nil }
		if m.c.params.get("q") != "" {
			r.rest()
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
