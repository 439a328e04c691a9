package node

import (
	"maps"
	"net/url"
	"slices"
	"time"

	bbbload "github.com/lbnode/lbnode/bbb/load"
	"github.com/lbnode/lbnode/bbb/place"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/telemetry"
)

// bbbMetrics exports the meetings and people on BigBlueButton servers, as this node last listed them.
type bbbMetrics struct {
	view    func() *state.View
	loads   *bbbload.Table
	b3scale bool // by the names of b3scale, too
	now     func() time.Time
}

// WriteMetrics implements [telemetry.Source].
func (m bbbMetrics) WriteMetrics(w *telemetry.Writer) {
	v := m.view()
	m.servers(w, v)
	m.tenants(w, v)
	if m.b3scale {
		m.ofB3scale(w, v)
	}
}

func (m bbbMetrics) servers(w *telemetry.Writer, v *state.View) {
	for _, family := range []struct {
		name, help string
		value      func(meetings, attendees int) int
	}{
		{"lb_bbb_meetings", "Meetings on the BigBlueButton server.", func(meetings, _ int) int { return meetings }},
		{"lb_bbb_attendees", "People in them.", func(_, attendees int) int { return attendees }},
	} {
		if !w.Family(family.name, family.help, telemetry.Gauge) {
			continue
		}
		for b, p := range place.Backends(v, "") {
			if !w.Of("backend", b.ID, "pool", p.ID) {
				return
			}
			w.Count(uint64(family.value(m.loads.Counts(b.ID, v.MeetingsOn(b.ID)))))
		}
	}
}

func (m bbbMetrics) tenants(w *telemetry.Writer, v *state.View) {
	for _, family := range []struct {
		name, help string
		people     bool
	}{
		{"lb_bbb_tenant_meetings", "Meetings of the tenant on all servers.", false},
		{"lb_bbb_tenant_attendees", "People in them.", true},
	} {
		if !w.Family(family.name, family.help, telemetry.Gauge) {
			continue
		}
		for f := range v.Frontends() {
			if f.Key == "" { // no tenant
				continue
			}
			if !w.Of("frontend", f.ID) {
				return
			}
			meetings, people := m.of(v, f)
			if family.people {
				meetings = people
			}
			w.Count(uint64(meetings))
		}
	}
}

func (m bbbMetrics) of(v *state.View, f *state.Frontend) (meetings, people int) {
	for each := range v.MeetingsOf(f.ID) {
		if each.Parent != "" { // whose people are in the meeting that it belongs to
			continue
		}
		on, _ := m.loads.Meeting(each.BackendID, each.OnServer())
		meetings++
		people += on.Attendees
	}
	return meetings, people
}

// ofB3scale writes what b3scale has, for dashboards that know it: with keys of tenants, names of hosts, and a series for each
// meeting.
func (m bbbMetrics) ofB3scale(w *telemetry.Writer, v *state.View) {
	hosts, keys := map[string]string{}, map[string]string{}
	for b := range place.Backends(v, "") {
		if u, err := url.Parse(b.Address); err == nil {
			hosts[b.ID] = u.Host
		}
	}
	for f := range v.Frontends() {
		keys[f.ID] = f.Key
	}
	each := func(name, help string, typ telemetry.Type, write func(on bbbload.Running, created time.Time)) {
		if !w.Family(name, help, typ) {
			return
		}
		for x := range v.Meetings() {
			on, _ := m.loads.Meeting(x.BackendID, x.OnServer())
			if !w.Of("backend", hosts[x.BackendID], "frontend", keys[x.Frontend], "meeting", x.OnServer()) {
				return
			}
			write(on, x.Created)
		}
	}
	each("b3scale_meeting_attendees", "People in the meeting.", telemetry.Gauge, func(on bbbload.Running, _ time.Time) {
		w.Count(uint64(max(on.Attendees-on.Video, 0)), "type", "audio")
		w.Count(uint64(on.Video), "type", "video")
	})
	each("b3scale_meeting_durations", "Seconds since the meeting was created.", telemetry.Counter, func(on bbbload.Running, created time.Time) {
		if on.Running {
			w.Set(m.now().Sub(created).Seconds())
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
			meetings, _ := m.loads.Counts(b.ID, v.MeetingsOn(b.ID))
			add(hosts[b.ID], meetings)
		}
	})
	tenants := func(pick func(meetings, people int) int) func(add func(string, int)) {
		return func(add func(string, int)) {
			for f := range v.Frontends() {
				if f.Key != "" {
					add(f.Key, pick(m.of(v, f)))
				}
			}
		}
	}
	sums("b3scale_frontend_meetings", "Meetings of the tenant.", "frontend", tenants(func(meetings, _ int) int { return meetings }))
	sums("b3scale_frontend_attendees", "People in them.", "frontend", tenants(func(_, people int) int { return people }))
}
