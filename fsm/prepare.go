package fsm

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/state"
)

// Apply is a pure function and views are immutable, so entries can be applied speculatively while they are being
// written to disk. The result is published only if Raft commits the same entries on top of the same view. Otherwise it
// is discarded.

// Limits on the number and size of the batches that are applied speculatively.
const (
	maxPrepared      = 4        // maximum number of prepared batches
	maxPreparedBytes = 64 << 10 // maximum size of the commands in one batch
)

// prepared is the result of speculatively applying a batch of uncommitted entries.
type prepared struct {
	base, view *state.View
	responses  []any
}

// preparations holds the prepared batches in log order.
type preparations struct {
	mu   sync.Mutex // held during Prepare, so ApplyBatch waits for the result instead of redoing it
	list []prepared
}

// Prepare speculatively applies entries that are being stored, so that [FSM.ApplyBatch] can reuse the result. It is
// only an optimization: it has no visible effect, and may be called from any goroutine, late, or not at all.
func (f *FSM) Prepare(logs []*raft.Log) {
	if len(logs) == 0 || f.Suspension() != nil {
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
	a.list = slices.DeleteFunc(a.list, func(p prepared) bool { return p.view.Index >= logs[0].Index }) // a new leader has overwritten these entries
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

// take returns the prepared result for a prefix of logs applied to base, if there is one. Comparing the index and term
// of the last entry is sufficient because of Raft's log matching property.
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

// forget discards the prepared batches that do not build on the current view.
func (a *preparations) forget(current *state.View) {
	a.mu.Lock()
	defer a.mu.Unlock()
	first := slices.IndexFunc(a.list, func(p prepared) bool { return p.base == current })
	if first < 0 {
		first = len(a.list)
	}
	a.list = slices.Delete(a.list, 0, first)
}
