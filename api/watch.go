package api

import "time"

// ContentEvents is the content type of GET /watch: server-sent events.
const ContentEvents = "text/event-stream"

// HeaderLastEventID says, as the id of the last event that was seen, where a watch goes on. It wins over ?from.
const HeaderLastEventID = "Last-Event-ID"

// WatchHeartbeat is how often a watch says that it is alive when nothing happens.
const WatchHeartbeat = 15 * time.Second

// The values of ?types= on GET /watch.
const (
	WatchConfig = "config" // what operators change
	WatchState  = "state"  // what the cluster sees of backends, and who holds virtual addresses
)

// The events of GET /watch, by what their data is.
const (
	EventStart     = "start"     // WatchStart: the first one
	EventChange    = "change"    // Change: an entry of the history; none is left out
	EventState     = "state"     // BackendState: the newest state of a backend; what was in between may be left out
	EventVIP       = "vip"       // VIPState: the last move of a virtual address; what was in between may be left out
	EventCompacted = "compacted" // Problem: the last one. The client was too slow; it must read everything again
	EventEnd       = "end"       // WatchEnd: the last one, because the node stops or access was revoked. Reconnect from the last id
)

// WatchStart is the first event of a watch.
type WatchStart struct {
	Node string `json:"node"` // The responding node.
	From uint64 `json:"from"` // The events that follow are newer than this log index.
}

// BackendState is the cluster's view of a backend.
type BackendState struct {
	Index       uint64    `json:"index"` // The log index at which this state began.
	ID          string    `json:"id"`
	Pool        string    `json:"pool"`
	Address     string    `json:"address"`
	AdminState  string    `json:"admin_state"`
	NodeState   string    `json:"node_state"`
	Draining    bool      `json:"draining"`
	Drained     bool      `json:"drained"`
	Verdict     string    `json:"verdict"`
	VerdictText string    `json:"verdict_text"`
	Since       time.Time `json:"since"` // When verdict, drained or admin_state last changed.
}

// VIPState is the last move of a virtual address.
type VIPState struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	VIPMove
}

// WatchEnd reports why a watch ends.
type WatchEnd struct {
	Reason string `json:"reason"`
}
