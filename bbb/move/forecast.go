package move

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/ids"
	"github.com/lbnode/lbnode/bbb/instance"
	"github.com/lbnode/lbnode/state"
)

// The possible outcomes for a running meeting in a migration forecast. The meeting keeps running in every case except
// ended.
const (
	kept        = "kept"
	duplicate   = "duplicate"
	unreachable = "unreachable"
	ended       = "ended"
)

// Forecast predicts what happens to each running meeting once tenants switch to this cluster. The result is sorted by
// tenant, meeting ID and server. It omits breakout rooms, which share their parent's outcome.
func Forecast(v *state.View, running []*instance.Instance) []api.MeetingForecast {
	out := []api.MeetingForecast{}
	add := func(k state.MeetingKey, i *instance.Instance, outcome, reason string) {
		out = append(out, api.MeetingForecast{
			ID: k.ID, Frontend: k.Frontend, Backend: i.Backend, Name: i.Name, Attendees: i.Attendees, Outcome: outcome, Reason: reason,
		})
	}
	copies := map[state.MeetingKey][]*instance.Instance{}
	for _, i := range running {
		switch k, why := reach(v, i); {
		case i.Breakout:
		case i.Ending(v):
			add(k, i, ended, "the meeting is about to be ended, or is an empty copy that this cluster left behind")
		case why != "":
			add(k, i, unreachable, "keeps running, but no one can join: "+why)
		default:
			copies[k] = append(copies[k], i)
		}
	}
	for k, all := range copies {
		first := chosen(v, all)
		for _, i := range all {
			switch {
			case i.InternalID == first.InternalID:
				add(k, i, kept, "keeps running, and new attendees join it")
			case i.Spare(v):
				add(k, i, ended, "an empty copy that this cluster created; attendees join the meeting on "+first.Backend)
			default:
				add(k, i, duplicate, "keeps running, but new attendees join the meeting on "+first.Backend)
			}
		}
	}
	slices.SortFunc(out, func(a, b api.MeetingForecast) int {
		return cmp.Or(cmp.Compare(a.Frontend, b.Frontend), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Backend, b.Backend))
	})
	return out
}

// reach returns the frontend and meeting ID of a running meeting. If the tenant will not be able to reach the meeting
// through this cluster, it also returns the reason.
func reach(v *state.View, i *instance.Instance) (k state.MeetingKey, why string) {
	f, id, ok := i.Owner(v)
	if m, known := v.MeetingOnServer(i.Backend, i.ServerID); known {
		id = m.ID
		f, ok = v.Frontend(m.Frontend)
	}
	if f == nil {
		key, _, _ := ids.Decode(i.ServerID)
		if key = cmp.Or(key, i.Tenant); key != "" {
			return state.MeetingKey{ID: i.ServerID}, fmt.Sprintf("no frontend has the key %q", key)
		}
		return state.MeetingKey{ID: i.ServerID}, "the meeting was not created through a load balancer"
	}
	switch b, there := v.Backend(i.Backend); {
	case !ok:
		why = "its ID does not match the frontend's bbb.shared_ids setting"
	case f.BBB.Disabled:
		why = "the frontend is disabled"
	case !there || b.AdminState == state.AdminInit:
		why = "the backend is not enabled yet"
	case b.Verdict == state.VerdictDown:
		why = "the backend fails its health check"
	}
	return state.MeetingKey{Frontend: f.ID, ID: id}, why
}

// chosen returns the copy of a meeting that new attendees will join. It prefers the copy recorded in the state, unless
// that copy is empty and another has attendees.
func chosen(v *state.View, all []*instance.Instance) *instance.Instance {
	best := slices.MinFunc(all, func(a, b *instance.Instance) int { return instance.Compare(v, a, b) })
	for _, i := range all {
		if _, known := v.MeetingOnServer(i.Backend, i.ServerID); known && (i.Attendees > 0 || best.Attendees == 0) {
			return i
		}
	}
	return best
}
