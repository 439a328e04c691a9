package state

import "fmt"

// Mirror sends copies of requests to a pool and discards the responses. An empty Pool disables mirroring.
type Mirror struct {
	Pool    string  `json:"pool"`
	Percent float64 `json:"percent"` // percentage of requests to mirror, from 0 to 100
}

func (m *Mirror) normalize() {
	if m.Percent == unset {
		m.Percent = 100
	}
	if m.Pool == "" && (m.Percent == 100 || m.Percent == 0) {
		*m = Mirror{}
	}
}

func (m *Mirror) check(c *checks, at string, _ *RouteSpec) {
	if m.Pool != "" {
		c.id(at+"/pool", m.Pool)
	} else if m.Percent != 0 {
		c.add(at+"/pool", "is required: set it to the pool that receives the mirrored requests")
	}
	if p := m.Percent; !(p >= 0 && p <= 100) {
		c.add(at+"/percent", "must be between 0 and 100, got %v", p)
	}
}

func (m *Mirror) text(*RouteSpec) string {
	if m.Pool == "" {
		return ""
	}
	return fmt.Sprintf("%g%% of requests mirrored to pool %s", m.Percent, m.Pool)
}
