package state

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Maintenance makes the proxy respond with 503. It can apply to a route, a frontend or the whole cluster.
type Maintenance struct {
	On    bool      `json:"on"`
	Until time.Time `json:"until,omitzero"`  // end time; zero means indefinite
	For   Duration  `json:"for,omitzero"`    // input only: converted to Until when the change is applied
	Allow []string  `json:"allow,omitempty"` // clients that bypass maintenance, in the format of [Access]
}

// SettingMaintenance is the name of a route's maintenance in RouteSpec.Overrides.
const SettingMaintenance = "maintenance"

// MaxMaintenance is the maximum value of Maintenance.For.
const MaxMaintenance = Duration(365 * 24 * time.Hour)

// inherit returns old if m is nil, so that reapplying a configuration does not end maintenance.
func (m *Maintenance) inherit(old *Maintenance) *Maintenance {
	if m == nil {
		return old
	}
	return m
}

// normalized returns the canonical form of m, or nil if maintenance is off. It does not modify m, which may be shared.
func (m *Maintenance) normalized() *Maintenance {
	if m == nil || !m.On && m.Until.IsZero() && m.For == 0 && len(m.Allow) == 0 {
		return nil
	}
	out := *m
	out.Until = m.Until.UTC().Truncate(time.Second)
	out.Allow = canonicalAddresses(m.Allow)
	return &out
}

// resolved returns m with For converted to an end time, counting from at.
func (m *Maintenance) resolved(at time.Time) *Maintenance {
	if m == nil || m.For == 0 {
		return m
	}
	out := *m
	out.Until, out.For = at.UTC().Add(time.Duration(m.For)).Truncate(time.Second), 0
	return &out
}

func (m *Maintenance) lists() []accessList {
	if m == nil {
		return nil
	}
	return []accessList{{"/maintenance/allow", m.Allow}}
}

// maintenanceAction adapts a Maintenance field, which may be nil, to the action interface.
type maintenanceAction struct{ at **Maintenance }

func (m maintenanceAction) normalize() { *m.at = (*m.at).normalized() }

func (m maintenanceAction) check(c *checks, at string, _ *RouteSpec) {
	v := *m.at
	if v == nil {
		return
	}
	if !v.On {
		c.add(at+"/on", "must be true; to end maintenance, set maintenance to null")
	}
	c.duration(at+"/for", v.For, 0, MaxMaintenance)
	for _, list := range v.lists() {
		c.addresses(list)
	}
}

func (m maintenanceAction) text(*RouteSpec) string { return (*m.at).String() }

// String describes the maintenance setting for display, or returns "" if maintenance is off.
func (m *Maintenance) String() string {
	if m == nil || !m.On {
		return ""
	}
	text := "503 for all clients"
	if len(m.Allow) > 0 {
		text += " except " + summarizeList(m.Allow)
	}
	if !m.Until.IsZero() {
		text += " until " + m.Until.Format(time.RFC3339)
	}
	return text
}

// Over reports whether the maintenance window has ended.
func (m *Maintenance) Over(now time.Time) bool {
	return m != nil && !m.Until.IsZero() && !now.Before(m.Until)
}

// EndsBefore reports whether m has an end time at which other is still on.
func (m *Maintenance) EndsBefore(other *Maintenance) bool {
	return !m.Until.IsZero() && !other.Over(m.Until)
}

// HasEndedMaintenance reports whether the route overrides its parent's maintenance with one that has ended.
func (s *RouteSpec) HasEndedMaintenance(now time.Time) bool {
	return s.Overridden(SettingMaintenance) && s.Maintenance.Over(now)
}

// AccessEntries returns all entries in the allow and deny lists of a spec of any kind.
func AccessEntries(s Spec) (out []string) {
	if s, ok := s.(guarded); ok {
		for _, list := range s.accessLists() {
			out = append(out, list.entries...)
		}
	}
	return out
}

// guarded is implemented by specs that have access lists.
type guarded interface{ accessLists() []accessList }

// networksOf returns the ids of the networks that the lists refer to.
func networksOf(lists []accessList) []string {
	var out []string
	for _, list := range lists {
		for _, e := range list.entries {
			if id, named := NetworkOf(e); named && !slices.Contains(out, id) {
				out = append(out, id)
			}
		}
	}
	return out
}

// checkNetworks rejects a spec whose access lists refer to a missing network.
func (a *applier) checkNetworks(s Spec, lists []accessList) *Refusal {
	var c checks
	for _, list := range lists {
		for i, e := range list.entries {
			if id, named := NetworkOf(e); named && a.t.get(KindNetwork, id) == nil {
				c.add(fmt.Sprintf("%s/%d", list.at, i), "there is no network %q; add it first", id)
			}
		}
	}
	return c.refusal(s)
}

// refusal returns a Refusal for s with the collected errors, or nil if there are none.
func (c *checks) refusal(s Spec) *Refusal {
	if len(c.errs) == 0 {
		return nil
	}
	return &Refusal{Code: CodeInvalid, Message: fmt.Sprintf("%s %q is not valid", s.Kind(), s.ObjectID()), Errors: c.errs}
}

// addresses validates a list of IP addresses, CIDR blocks and network references.
func (c *checks) addresses(list accessList) {
	if n := len(list.entries); n > maxAddresses {
		c.add(list.at, "must have at most %d entries, got %d; put them in a network and refer to it as @ID", maxAddresses, n)
		return
	}
	for i, e := range list.entries {
		if id, named := NetworkOf(e); named {
			if msg := CheckID(id); msg != "" {
				c.add(fmt.Sprintf("%s/%d", list.at, i), "must be @ followed by a network id, which %s", msg)
			}
		} else if _, err := ParseAddresses(e); err != nil {
			c.add(fmt.Sprintf("%s/%d", list.at, i), "%s; to refer to a stored network, prefix its id with @, as in @office", err)
		}
	}
}

// describe returns descriptions of the actions that are in use.
func describe(actions []namedAction, r *RouteSpec) (out []RouteAction) {
	for _, a := range actions {
		if text := strings.TrimSpace(a.text(r)); text != "" {
			out = append(out, RouteAction{a.at[1:], text})
		}
	}
	return out
}
