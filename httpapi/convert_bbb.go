package httpapi

import (
	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

func backendBBBResponse(b state.BackendBBB) api.BackendBBB {
	return api.BackendBBB{AgentRef: b.AgentRef, MaxMeetings: b.MaxMeetings, MaxAttendees: b.MaxAttendees}
}
