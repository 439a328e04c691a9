package load

import (
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/lbnode/lbnode/bbb/place"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/telemetry"
)

// Metrics exports the meetings and attendees on BigBlueButton servers, as of this node's last poll.
type Metrics struct {
	View    func() *state.View
	Table   *Table
	B3scale bool // whether to export b3scale's metrics as well
	Now     func() time.Time
}

// WriteMetrics implements [telemetry.Source].
func (m Metrics) WriteMetrics(w *telemetry.Writer) {
	v := m.View()
	m.writeServers(w, v)
	m.writeTenants(w, v)
	if m.B3scale {
		m.writeB3scale(w, v)
	}
}

func (m Metrics) writeServers(w *telemetry.Writer, v *state.View) {
	for _, family := range []struct {
		name, help string
		value      func(meetings, attendees int) int
	}{
		{"lb_bbb_meetings", "Meetings on the BigBlueButton server.", func(meetings, _ int) int { return meetings }},
		{"lb_bbb_attendees", "Attendees on the BigBlueButton server.", func(_, attendees int) int { return attendees }},
	} {
		if !w.Family(family.name, family.help, telemetry.Gauge) {
			continue
		}
		for b, p := range place.Backends(v, "") {
			if !w.Of("backend", b.ID, "pool", p.ID) {
				return
			}
			w.Count(uint64(family.value(m.Table.Counts(b.ID, v.MeetingsOn(b.ID)))))
		}
	}
}

func (m Metrics) writeTenants(w *telemetry.Writer, v *state.View) {
	for _, family := range []struct {
		name, help string
		people     bool
	}{
		{"lb_bbb_tenant_meetings", "Number of the tenant's meetings across all servers.", false},
		{"lb_bbb_tenant_attendees", "Attendees in the tenant's meetings.", true},
	} {
		if !w.Family(family.name, family.help, telemetry.Gauge) {
			continue
		}
		for f := range v.Frontends() {
			if f.Key == "" { // not a BigBlueButton tenant
				continue
			}
			if !w.Of("frontend", f.ID) {
				return
			}
			meetings, people := m.countTenant(v, f)
			if family.people {
				meetings = people
			}
			w.Count(uint64(meetings))
		}
	}
}

func (m Metrics) countTenant(v *state.View, f *state.Frontend) (meetings, people int) {
	for each := range v.MeetingsOf(f.ID) {
		if each.Parent != "" { // a breakout room's attendees are counted in its parent meeting
			continue
		}
		on, _ := m.Table.Meeting(each.BackendID, each.OnServer())
		meetings++
		people += on.Attendees
	}
	return meetings, people
}

// writeB3scale writes b3scale's metrics for existing dashboards. They are labeled with tenant keys and host names, and
// have one series per meeting.
func (m Metrics) writeB3scale(w *telemetry.Writer, v *state.View) {
	hosts, keys := map[string]string{}, map[string]string{}
	for b := range place.Backends(v, "") {
		if u, err := url.Parse(b.Address); err == nil {
			hosts[b.ID] = u.Host
		}
	}
	for f := range v.Frontends() {
		keys[f.ID] = f.Key
	}
	each := func(name, help string, typ telemetry.Type, write func(on Running, created time.Time)) {
		if !w.Family(name, help, typ) {
			return
		}
		for x := range v.Meetings() {
			on, _ := m.Table.Meeting(x.BackendID, x.OnServer())
			if !w.Of("backend", hosts[x.BackendID], "frontend", keys[x.Frontend], "meeting", x.OnServer()) {
				return
			}
			write(on, x.Created)
		}
	}
	each("b3scale_meeting_attendees", "Attendees in the meeting.", telemetry.Gauge, func(on Running, _ time.Time) {
		w.Count(uint64(max(on.Attendees-on.Video, 0)), "type", "audio")
		w.Count(uint64(on.Video), "type", "video")
	})
	each("b3scale_meeting_durations", "Seconds since the meeting was created.", telemetry.Counter, func(on Running, created time.Time) {
		if on.Running {
			w.Set(m.Now().Sub(created).Seconds())
		}
	})
	sums := func(name, help, label string, count func(add func(of string, n int))) {
		if !w.Family(name, help, telemetry.Gauge) {
			return
		}
		all := map[string]int{}
		count(func(of string, n int) { all[of] += n })
		for _, of := range slices.Sorted(maps.Keys(all)) {
			if !w.Of(label, of) {
				return
			}
			w.Count(uint64(all[of]))
		}
	}
	sums("b3scale_backend_meetings", "Meetings on the server.", "backend", func(add func(string, int)) {
		for b := range place.Backends(v, "") {
			meetings, _ := m.Table.Counts(b.ID, v.MeetingsOn(b.ID))
			add(hosts[b.ID], meetings)
		}
	})
	tenants := func(pick func(meetings, people int) int) func(add func(string, int)) {
		return func(add func(string, int)) {
			for f := range v.Frontends() {
				if f.Key != "" {
					add(f.Key, pick(m.countTenant(v, f)))
				}
			}
		}
	}
	sums("b3scale_frontend_meetings", "Meetings of the tenant.", "frontend", tenants(func(meetings, _ int) int { return meetings }))
	sums("b3scale_frontend_attendees", "Attendees in the tenant's meetings.", "frontend", tenants(func(_, people int) int { return people }))
}
