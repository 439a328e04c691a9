package stats

import (
	"net/http"
	"net/netip"
	"sync/atomic"

	"github.com/lbnode/lbnode/internal/clientid"
)

// vouchTime is the number of seconds for which the success of another client excuses a client's failures.
const vouchTime = 60

// trouble counts the requests of a handle that were not served. Most handles never need one.
type trouble struct {
	failed, unanswered, doubtful tally
	sessions                     sessionDoubts
	overdue                      atomic.Int64
	responses                    atomic.Uint64 // see NoteResponse
	empty                        atomic.Uint64
	regularFails                 atomic.Bool   // the last request of the regular client was not served
	perSecond                    ring          // of failed
	lastFailed, streak           atomic.Uint64 // see Streak
}

// tally counts the requests of one class, and recognizes a run of them that all come from one client while other clients
// are served. Such a client is a scanner or is broken, so its requests are excused.
//
// The fields are not updated atomically together. A race misjudges only a few requests.
type tally struct {
	all, excused atomic.Uint64
	client       atomic.Uint64 // the sender of the last counted request; 0 once it has been served again
	run          atomic.Uint64 // the client's consecutive requests that are not excused yet
	vouchedUntil atomic.Uint64 // the second until which the client is excused
}

// add counts a request, and reports whether it is excused.
func (t *tally) add(client, sec uint64) bool {
	t.all.Add(1)
	switch {
	case client == 0 || t.client.Swap(client) != client:
		t.run.Store(1)
		t.vouchedUntil.Store(0)
	case sec < t.vouchedUntil.Load():
		t.excused.Add(1)
		return true
	default:
		t.run.Add(1)
	}
	return false
}

// served records that a client was served. That excuses the current run, unless the run is that client's own.
func (t *tally) served(client, sec uint64) {
	switch suspect := t.client.Load(); {
	case suspect == 0 || client == 0:
	case suspect == client:
		t.client.Store(0)
	case t.vouchedUntil.Load() != sec+vouchTime || t.run.Load() > 1:
		t.vouchedUntil.Store(sec + vouchTime)
		if t.run.Load() > 1 { // a single failure is no pattern
			t.excused.Add(t.run.Swap(0))
		}
	}
}

// sessionDoubts recognizes whether the doubtful outcomes of a backend's sticky sessions affect more than one client. A
// single session may be all of a backend's traffic, and may be rejected for reasons of its own, such as an expired login.
type sessionDoubts struct {
	client, at  atomic.Uint64 // the client and the second of the last outcome
	sharedUntil atomic.Uint64
}

// shared records an outcome, and reports whether two clients have had one within about the last minute.
func (s *sessionDoubts) shared(client, sec uint64) bool {
	const window = 60
	previous := s.client.Swap(client)
	at := s.at.Swap(sec)
	if previous != 0 && previous != client && sec < at+window {
		s.sharedUntil.Store(sec + window)
	}
	return sec < s.sharedUntil.Load()
}

// regularEvery is the number of served requests per call of noteRegular.
const regularEvery = 8

// noteRegular takes a client that is sampled twice in a row for the source of most traffic, such as a NAT gateway or an
// outer proxy. That client's failures are never excused, and it keeps its place while it fails.
func (h *Handle) noteRegular(client uint64) {
	regular := h.regular.Load()
	if t := h.trouble.Load(); client == regular || t != nil && regular != 0 && t.regularFails.Load() {
		return
	}
	if h.sampled.Swap(client) == client {
		h.regular.Store(client)
	}
}

// suspect returns the key under which a client's bad outcome may be excused, or 0 if it may not.
func (h *Handle) suspect(t *trouble, a netip.Addr) uint64 {
	client := clientid.Of(a).Hash()
	if client == 0 || client != h.regular.Load() {
		return client
	}
	t.regularFails.Store(true)
	return 0
}

// addClass counts a request by its class, and reports whether it is excused.
func (h *Handle) addClass(o *Outcome, sec uint64) (excused bool) {
	switch class := o.Class.Or(o.Status, o.Kind); class {
	case Served:
		if t := h.trouble.Load(); t != nil {
			client := clientid.Of(o.Client).Hash()
			t.failed.served(client, sec)
			t.unanswered.served(client, sec)
			t.doubtful.served(client, sec)
			if t.regularFails.Load() && client == h.regular.Load() {
				t.regularFails.Store(false)
			}
		}
	case Aborted:
		if o.Status == http.StatusSwitchingProtocols {
			loadOrNew(&h.trouble).empty.Add(1)
		}
	case Doubtful:
		t := loadOrNew(&h.trouble)
		client := clientid.Of(o.Client).Hash()
		if o.Sticky && !t.sessions.shared(client, sec) {
			return false
		}
		return t.doubtful.add(client, sec)
	case Unanswered:
		t := loadOrNew(&h.trouble)
		return t.unanswered.add(h.suspect(t, o.Client), sec)
	case BackendFailed, NodeFailed:
		t := loadOrNew(&h.trouble)
		t.perSecond.tick(sec)
		switch {
		case o.Kind == DrainClosed: // the operator asked for it
			t.failed.all.Add(1)
			t.failed.excused.Add(1)
			return true
		case class == NodeFailed: // no client can be blamed for it
			t.noteFailure(0)
			return t.failed.add(0, sec)
		}
		client := h.suspect(t, o.Client)
		if o.Kind == OK {
			t.noteFailure(client)
		} else { // a client can provoke an error page, but not a failed connection
			t.noteFailure(0)
		}
		return t.failed.add(client, sec)
	}
	return false
}

// noteFailure extends the streak of a client, or begins a new one.
func (t *trouble) noteFailure(client uint64) {
	if t.lastFailed.Swap(client) != client {
		t.streak.Store(0)
	}
	t.streak.Add(1)
}

// Streak returns how many of the latest failures were error responses to one client, and that client's key. It returns
// zeros unless another client has been served before, because the only client of a site speaks for all.
func (h *Handle) Streak() (client, failures uint64) {
	t := h.trouble.Load()
	if t == nil {
		return 0, 0
	}
	client = t.lastFailed.Load()
	isOther := func(key uint64) bool { return key != 0 && key != client }
	hadOthers := isOther(h.first.Load()) || isOther(h.sampled.Load())
	if client == 0 || !hadOthers {
		return 0, 0
	}
	return client, t.streak.Load()
}

// AddOverdue changes the number of open requests that have waited several seconds for a response.
func (h *Handle) AddOverdue(n int64) { loadOrNew(&h.trouble).overdue.Add(n) }

// NoteResponse records that a backend has begun to send data on a connection of a stream.
func (h *Handle) NoteResponse() {
	const lead = 100 // stop counting, so that busy streams do not contend for the counter
	if t := loadOrNew(&h.trouble); t.responses.Load() < t.doubtful.all.Load()+lead {
		t.responses.Add(1)
	}
}

// Responds reports whether a stream's protocol has responses: its backends have sent data on several connections, and on
// more than they have left silent.
func (h *Handle) Responds() bool {
	t := h.trouble.Load()
	return t != nil && t.responses.Load() > max(2, t.doubtful.all.Load())
}

// Tally is a number of requests, and how many of them are no sign of a fault. Those were cut off by a drain, or came
// from a single client while other clients were served.
type Tally struct{ All, Excused uint64 }

// Trouble counts the requests that were not served.
type Trouble struct {
	Failed, Unanswered, Doubtful Tally  // by Class; Failed is BackendFailed and NodeFailed
	Overdue                      uint64 // see AddOverdue
	Empty                        uint64 // connections that their clients ended without any data, such as TCP probes
}

// Trouble returns the counts of requests that were not served.
func (h *Handle) Trouble() Trouble {
	t := h.trouble.Load()
	if t == nil {
		return Trouble{}
	}
	read := func(t *tally) Tally { return Tally{t.all.Load(), t.excused.Load()} }
	return Trouble{read(&t.failed), read(&t.unanswered), read(&t.doubtful), uint64(max(t.overdue.Load(), 0)), t.empty.Load()}
}
