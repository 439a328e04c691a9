package httpapi

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// usesBBB reports whether the cluster has any BigBlueButton pool, tenant, meeting, callback or recording.
func usesBBB(v *state.View) bool {
	for p := range v.Pools() {
		if p.IsBBB() {
			return true
		}
	}
	for f := range v.Frontends() {
		if len(f.AllSecrets()) > 0 {
			return true
		}
	}
	return v.LenMeetings()+v.LenCallbacks()+v.LenRecordings() > 0
}

func (m *rowMaker) meetings() (rows []*row) {
	for meeting := range m.v.Meetings() {
		a := m.c.meetingResponse(meeting)
		r := &row{ID: a.ID, Text: a.Name, Detail: a.Frontend, Backend: a.Backend, Number: a.Attendees, Time: a.Created, keywords: a.ServerID + " " + a.InternalID}
		if r.setState(toneIdle, a.State); a.Running {
			r.setState(toneOK, "running")
		}
		rows = append(rows, r)
	}
	return rows
}

func (m *rowMaker) callbacks() (rows []*row) {
	for _, a := range m.c.callbackResponses(slices.Collect(m.v.Callbacks())) {
		r := &row{ID: a.ID, Text: strings.TrimSpace(a.Kind + " " + a.MeetingID), Detail: a.Frontend, URL: a.URL, Why: a.Error, Number: a.Tries, Time: a.Since}
		if r.setState(toneWarn, a.State); a.State == api.CallbackFailed {
			r.Tone = toneBad
		}
		rows = append(rows, r)
	}
	return rows
}
