package route

import (
	"net/http"

	"github.com/lbnode/lbnode/internal/clientid"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/state"
)

// Mirror describes the pool that receives copies of a route's requests.
type Mirror struct {
	Target  *Target
	Percent float64
}

// split holds the pools that share a route's requests.
type split struct {
	picker *action.Split
	shares []*Target
}

// addRouteActions sets the actions, mirror and split of a route's target.
func (c *Compiler) addRouteActions(t *Target, r *rule, to func(pool string) *Target) {
	t.Actions = r.plan
	if m := r.route.Mirror; m.Pool != "" && m.Percent > 0 {
		t.Mirror = &Mirror{to(m.Pool), m.Percent}
	}
	if deal := action.NewSplit(&r.route.RouteSpec); deal != nil {
		s := &split{picker: deal}
		for _, share := range r.route.Split {
			s.shares = append(s.shares, to(share.Pool))
		}
		t.split = s
		for _, u := range s.shares {
			u.inherit(t)
		}
	}
	t.fallback.inherit(t)
}

// chooseShare returns the target of the pool that the route's traffic split assigns r to, or t if the route has no
// split.
func (t *Target) chooseShare(r *Request) *Target {
	s := t.split
	if s == nil {
		return t
	}
	if s.picker.By.Source == "" {
		return s.shares[s.picker.ByNumber(action.RandomNumber())]
	}
	return s.shares[s.picker.ByKey(r.Part(s.picker.By))]
}

// Part implements action.Parts.
func (r *Request) Part(by state.HashKey) string {
	t := Target{Hash: by}
	if v, ok := t.part(r); ok {
		return v
	}
	return clientid.Of(r.Client).Key()
}

// Values implements action.Parts.
func (r *Request) Values(name string) []string {
	if r.Header == nil {
		return nil
	}
	return r.Header.Values(name)
}

// Fields implements action.Parts.
func (r *Request) Fields() http.Header {
	switch h := r.Header.(type) {
	case http.Header:
		return h.Clone()
	case interface{ Copy() http.Header }:
		return h.Copy()
	}
	return http.Header{}
}

// MirrorGroup returns the group that receives copies of the request, or nil if the route has no mirror.
func (m *Match) MirrorGroup() *Group {
	if m.Target.Mirror == nil {
		return nil
	}
	to := Match{Target: m.Target.Mirror.Target, Group: m.table.group(m.Target.Mirror.Target, m.tags), tags: m.tags, table: m.table}
	to.Spill(nil)
	return to.Group
}
