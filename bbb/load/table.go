package load

import (
	"iter"
	"sync"
	"time"

	"github.com/lbnode/lbnode/bbb/place"
	"github.com/lbnode/lbnode/state"
)

// freshReport is how long an agent's report remains valid: three times the longest reporting interval.
const freshReport = 30 * time.Second

// Report is an agent's report about its server.
type Report struct {
	// Counted is true if Meetings and Attendees are set. Otherwise the report is only a heartbeat.
	Counted   bool    `json:"counted,omitempty"`
	Meetings  int     `json:"meetings,omitempty"`
	Attendees int     `json:"attendees,omitempty"`
	Load      float64 `json:"load,omitempty"` // server load in units that the agent chooses; used by the least_load algorithm
}

// Event is an agent's report about one meeting.
type Event struct {
	Backend    string `json:"backend"`
	InternalID string `json:"internal_id"`
	Change     int    `json:"change,omitempty"`  // change in the number of attendees
	Empty      bool   `json:"empty,omitempty"`   // all attendees have left
	Running    bool   `json:"running,omitempty"` // the meeting has started
}

// Updates holds the load changes that one node has observed and must share with the other nodes.
type Updates struct {
	Reports map[string]Report `json:"reports,omitempty"` // latest report by backend ID
	Joins   map[string]int    `json:"joins,omitempty"`   // number of joins by backend ID
	Events  []Event           `json:"events,omitempty"`
}

// Empty reports whether there are no updates.
func (n Updates) Empty() bool { return len(n.Reports) == 0 && len(n.Joins) == 0 && len(n.Events) == 0 }

// maxEvents limits the number of events waiting to be shared. The next poll corrects for dropped events.
const maxEvents = 10_000

// Table holds a node's load data for all servers. Its methods do not block and are safe for concurrent use.
type Table struct {
	now          func() time.Time
	availability func(backendID string) state.Availability

	mu      sync.Mutex // guards the fields below
	servers map[string]*server
	updates Updates
}

type server struct {
	polled   time.Time // time of the last successful poll, or zero
	index    uint64    // log index at which the last successful poll began
	latency  time.Duration
	err      string // error from the last poll; empty on success
	running  map[string]*Running
	internal map[string]*Running
	joins    int
	version  Version

	report   Report
	reported time.Time // time of the last agent report, or zero
}

// NewTable returns an empty table. The standing function returns this node's view of a backend's availability. If it is
// nil, no backend is reported as unavailable.
func NewTable(now func() time.Time, standing func(backendID string) state.Availability) *Table {
	if standing == nil {
		standing = func(string) state.Availability { return state.Availability{} }
	}
	return &Table{now: now, availability: standing, servers: map[string]*server{}}
}

func (t *Table) server(id string) *server {
	s := t.servers[id]
	if s == nil {
		s = &server{}
		t.servers[id] = s
	}
	return s
}

// Polled records the meeting list from a successful poll.
func (t *Table) Polled(id string, meetings []Running, latency time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.server(id)
	s.polled, s.latency, s.err, s.joins = t.now(), latency, "", 0
	s.running, s.internal = make(map[string]*Running, len(meetings)), make(map[string]*Running, len(meetings))
	for i := range meetings {
		m := &meetings[i]
		s.running[m.ServerID] = m
		if m.InternalID != "" {
			s.internal[m.InternalID] = m
		}
	}
}

// AskedAt records the Raft log index at which a server's last successful poll started.
func (t *Table) AskedAt(id string, index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.server(id).index = index
}

// Lacks reports whether a BigBlueButton server is known not to have a meeting. That requires a successful last poll
// that did not list the meeting and that began when the Raft log index was at least since. The since argument must be
// positive.
func (t *Table) Lacks(backendID, serverID string, since uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.servers[backendID]
	return s != nil && s.err == "" && s.index >= since && s.running[serverID] == nil
}

// Failed records a failed poll. The previous meeting list is kept.
func (t *Table) Failed(id string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.server(id).err = err.Error()
}

// Versioned records a server's version. The zero Version means unknown.
func (t *Table) Versioned(id string, v Version) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.server(id).version = v
}

// Joined records that a user was sent to a server.
func (t *Table) Joined(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.server(id).joins++
	if t.updates.Joins == nil {
		t.updates.Joins = map[string]int{}
	}
	t.updates.Joins[id]++
}

// Report records an agent's report or heartbeat.
func (t *Table) Report(id string, r Report) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.report(id, r)
	if t.updates.Reports == nil {
		t.updates.Reports = map[string]Report{}
	}
	if !r.Counted && t.updates.Reports[id].Counted {
		return // do not overwrite a report that is waiting to be shared with a mere heartbeat
	}
	t.updates.Reports[id] = r
}

func (t *Table) report(id string, r Report) {
	s := t.server(id)
	s.reported = t.now()
	if r.Counted || r.Load > 0 {
		s.report, s.joins = r, 0
	}
}

// Event records an agent's meeting event.
func (t *Table) Event(e Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.event(e)
	if len(t.updates.Events) < maxEvents {
		t.updates.Events = append(t.updates.Events, e)
	}
}

func (t *Table) event(e Event) {
	s := t.server(e.Backend)
	m := s.internal[e.InternalID]
	if m == nil {
		return // unknown meeting; the next poll of the server will pick it up
	}
	next := *m
	switch {
	case e.Empty:
		next.Attendees, next.Running = 0, false
	case e.Running:
		next.Running = true
	}
	next.Attendees = max(next.Attendees+e.Change, 0)
	if e.Change > 0 {
		s.joins = max(s.joins-e.Change, 0)
	}
	s.internal[e.InternalID], s.running[m.ServerID] = &next, &next
}

// Merge applies updates from another node.
func (t *Table) Merge(n Updates) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, r := range n.Reports {
		t.report(id, r)
	}
	for id, k := range n.Joins {
		t.server(id).joins += max(k, 0)
	}
	for _, e := range n.Events {
		t.event(e)
	}
}

// TakeUpdates returns and clears the updates that have not been shared with other nodes.
func (t *Table) TakeUpdates() Updates {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.updates
	t.updates = Updates{}
	return n
}

// Keep removes from the table the servers whose IDs do not satisfy the predicate there.
func (t *Table) Keep(there func(id string) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range t.servers {
		if !there(id) {
			delete(t.servers, id)
		}
	}
}

// Status summarizes the load data for a server.
type Status struct {
	Polled, Reported    time.Time // times of the last successful poll and agent report; zero if none
	Error               string    // error from the last poll
	Latency             time.Duration
	Meetings, Attendees int
	Version             Version // zero if unknown
}

// Status returns a server's status. Breakout rooms are not counted, because their attendees are also in the parent
// meeting.
func (t *Table) Status(id string) Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.servers[id]
	if s == nil {
		return Status{}
	}
	out := Status{Polled: s.polled, Reported: s.reported, Error: s.err, Latency: s.latency, Version: s.version}
	out.Meetings, out.Attendees = s.counts(t.now())
	return out
}

// counts returns the agent's counts if they are fresh and newer than the last poll, and the polled counts otherwise.
func (s *server) counts(now time.Time) (meetings, attendees int) {
	if s.report.Counted && s.reported.After(s.polled) && now.Sub(s.reported) < freshReport {
		return s.report.Meetings, s.report.Attendees
	}
	return s.listed()
}

func (s *server) listed() (meetings, attendees int) {
	for _, m := range s.running {
		if !m.Breakout {
			meetings++
			attendees += m.Attendees
		}
	}
	return meetings, attendees
}

// Counts returns the number of meetings and attendees on a server. It includes meetings that were assigned to the
// server but have not appeared in a poll yet, so that the server does not appear empty.
func (t *Table) Counts(id string, reserved iter.Seq[*state.Meeting]) (meetings, attendees int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.servers[id]
	if s == nil {
		s = &server{}
	}
	meetings, attendees = s.counts(t.now())
	listed, _ := s.listed()
	return max(meetings, listed+s.unlisted(reserved)), attendees // max, not sum: the agent's count may already include the newly assigned meetings
}

func (s *server) unlisted(reserved iter.Seq[*state.Meeting]) (n int) {
	for m := range reserved {
		if s.running[m.OnServer()] == nil {
			n++
		}
	}
	return n
}

// Meeting returns a meeting from the server's last poll.
func (t *Table) Meeting(backendID, serverID string) (Running, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.servers[backendID]; s != nil {
		if m := s.running[serverID]; m != nil {
			return *m, true
		}
	}
	return Running{}, false
}

var _ place.Known = (*Table)(nil)

// Availability implements [place.Known].
func (t *Table) Availability(backendID string) state.Availability { return t.availability(backendID) }

// Load implements [place.Known]. A meeting that was assigned to the server but has not appeared in a poll yet is
// counted as newly created.
func (t *Table) Load(b *state.Backend, p *state.Pool, reserved iter.Seq[*state.Meeting], now time.Time) place.Load {
	young := p.BBB.WithDefaults()
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.servers[b.ID]
	if s == nil {
		s = &server{}
	}
	var l place.Load
	l.Meetings, l.Attendees = s.counts(now)
	l.Joins = s.joins
	for _, m := range s.running {
		if age := now.Sub(time.UnixMilli(m.CreateTime)); !m.Breakout && m.CreateTime > 0 && age < time.Duration(young.YoungFor) {
			l.Shortfall += max(young.YoungAttendees-m.Attendees, 0)
		}
	}
	unlisted := s.unlisted(reserved)
	l.Meetings += unlisted
	l.Shortfall += unlisted * young.YoungAttendees
	return l
}
