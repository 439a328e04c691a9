package status

import (
	"time"

	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
)

func isOn(m *state.Maintenance, now time.Time) bool { return m != nil && m.On && !m.Over(now) }

// MaintenanceNotes returns a note for each object that is in maintenance.
func MaintenanceNotes(v *state.View, now time.Time) (notes []Finding) {
	names := naming.Names{v}
	note := func(m *state.Maintenance, o Object, name, flag string) {
		if isOn(m, now) {
			notes = append(notes, Maintenance.Finding(o.Kind, o.ID, name+" is in maintenance: "+m.String(), "to end it, run `lbctl maintenance off "+flag+"`"))
		}
	}
	note(v.Settings().Maintenance, Object{}, "every route", "--all")
	for o := range v.Frontends() {
		note(o.Maintenance, Object{"frontend", o.ID}, "frontend "+names.Frontend(o.ID), "--frontend "+names.Arg(state.KindFrontend, o.ID))
	}
	for o := range v.Routes() {
		note(o.Maintenance, Object{"route", o.ID}, "route "+names.Route(o.ID), "--route "+names.RouteArg(o.ID))
	}
	return notes
}

// InMaintenance reports whether a route is in maintenance: by itself, with the cluster, or with the frontends of all its
// hosts.
func InMaintenance(v *state.View, r *state.Route, now time.Time) bool {
	if isOn(r.Maintenance, now) || isOn(v.Settings().Maintenance, now) {
		return true
	}
	hosts := r.Match.AllHosts()
	for _, host := range hosts {
		f, ok := v.FrontendForHost(host)
		if !ok || !isOn(f.Maintenance, now) {
			return false
		}
	}
	return len(hosts) > 0
}
