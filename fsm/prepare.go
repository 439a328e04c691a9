package fsm

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/state"
)

// Apply is pure and views are immutable, so entries can be applied while the disks still write them. Nobody sees the
// outcome before Raft commits these very entries on top of that very view; if it does not, the outcome is dropped.

// Bounds of the work that may be in vain, and of the memory that it holds.
const (
	maxPrepared      = 4        // batches
	maxPreparedBytes = 64 << 10 // of the commands of one
)

// prepared is the outcome of entries that are not committed yet.
type prepared struct {
	base, view *state.View
	responses  []any
}

// preparations holds what is prepared, in the order of the log.
type preparations struct {
	mu   sync.Mutex // held while a batch is prepared: to wait for it is faster than to begin again
	list []prepared
}

// Prepare does the work for entries that are being stored, so that [FSM.ApplyBatch] need not. It changes nothing that
// can be seen, and may be called from any goroutine, late, or not at all.
func (f *FSM) Prepare(logs []*raft.Log) {
	if len(logs) == 0 {
		return
	}
	size := 0
	for _, l := range logs {
		if size += len(l.Data); l.Type != raft.LogCommand || size > maxPreparedBytes || state.TypeOf(l.Data) == state.TypePart {
			return
		}
	}
	a := &f.prepared
	a.mu.Lock()
	defer a.mu.Unlock()
	a.list = slices.DeleteFunc(a.list, func(p prepared) bool { return p.view.Index >= logs[0].Index }) // replaced by a new leader
	p := prepared{base: f.View()}
	if n := len(a.list); n > 0 {
		p.base = a.list[n-1].view
	}
	if p.base.Index+1 != logs[0].Index || len(a.list) == maxPrepared {
		return
	}
	p.view = p.base
	s := new(state.Sequence)
	for _, l := range logs {
		next, response, err := f.apply(s, p.view, l)
		if err != nil {
			return
		}
		p.view, p.responses = next, append(p.responses, response)
	}
	a.list = append(a.list, p)
}

// take returns the outcome of the first of some committed entries on a view. Logs that agree in the index and the term of
// an entry agree in all before it (Raft's log matching property).
func (a *preparations) take(base *state.View, logs []*raft.Log) (prepared, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range a.list {
		if n := len(p.responses); p.base == base && n <= len(logs) && logs[0].Index == base.Index+1 &&
			logs[n-1].Index == p.view.Index && logs[n-1].Term == p.view.Term {
			return p, true
		}
	}
	return prepared{}, false
}

// forget drops all that does not follow from the current view.
func (a *preparations) forget(current *state.View) {
	a.mu.Lock()
	defer a.mu.Unlock()
	first := slices.IndexFunc(a.list, func(p prepared) bool { return p.base == current })
	if first < 0 {
		first = len(a.list)
	}
	a.list = slices.Delete(a.list, 0, first)
}
