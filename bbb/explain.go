package bbb

import (
	"fmt"

	"github.com/lbnode/lbnode/bbb/place"
	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/bbb/xml"
	"github.com/lbnode/lbnode/state"
)

// Explanation describes how the gateway would handle a tenant's call.
type Explanation struct {
	Frontend *state.Frontend // nil if the call matches no tenant
	// Key and Message are the BigBlueButton error that the call would return. They are empty if the call would be
	// accepted.
	Key, Message string
	Pick         string          // ID of the backend that would get the call; empty if none or several would
	Servers      []place.Verdict // candidate servers for a new meeting, best first; nil for other calls
	Notes        []string
}

// Explain reports how a call would be routed, using the same rules as real calls. It does not verify the checksum,
// reserve a meeting or contact any server.
func (g *Gateway) Explain(path, host, query string) (out Explanation) {
	refuse := func(key, message string) Explanation {
		out.Key, out.Message = key, message
		return out
	}
	key, call, ok := splitPath(path)
	if !ok {
		return refuse(xml.KeyUnsupported, "the path does not identify a tenant")
	}
	v := g.cfg.Store.View()
	if out.Frontend = findFrontend(v, key, hostOf(host)); out.Frontend == nil {
		return refuse(xml.KeyChecksum, "no frontend has this key or host, so the call fails with a checksum error")
	}
	t := tenant{out.Frontend}
	if t.BBB.Disabled {
		return refuse(xml.KeyUnsupported, "the frontend is disabled")
	}
	p, _ := sign.Parse(query)
	id := p.Get("meetingID")
	out.Notes = append(out.Notes, "explain does not verify the call's checksum")
	m, known := t.meeting(v, id)
	moves := known && place.Movable(v, m.BackendID, g.cfg.Now())
	switch {
	case known && !(moves && call == "create"):
		out.Pick = m.BackendID
		out.Notes = append(out.Notes, fmt.Sprintf("meeting %q has been on %s since index %d, so all its calls go to that server", id, m.BackendID, m.Reserved))
		return out
	case known:
		out.Notes = append(out.Notes, fmt.Sprintf("meeting %q is on %s, which has been down for longer than move_after, so the meeting would be recreated on another server", id, m.BackendID))
	case call == "create", call == "":
	case id != "":
		return refuse(xml.KeyNotFound, fmt.Sprintf("the cluster has no meeting %q for this frontend; a real call would also search the servers", id))
	default:
		out.Notes = append(out.Notes, "the call is not for a specific meeting: the node handles it and queries servers as needed")
		return out
	}
	serverID := ""
	if id != "" {
		serverID = t.onServer(id)
	}
	pick, all, ok := place.Choose(place.Want{Tags: t.RequiredTags}, place.Candidates(v, "", serverID, g.cfg.Loads, g.cfg.Now()))
	out.Servers, out.Pick = all, pick
	if !ok {
		return refuse(xml.KeyServer, "no server can accept a new meeting for this frontend")
	}
	out.Notes = append(out.Notes, "a new meeting goes to the eligible server with the lowest load, unless a server already runs that meeting")
	return out
}
