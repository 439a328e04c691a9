package fence

import (
	"time"

	"github.com/lbnode/lbnode/state"
)

// A Handover describes a node's lease to the process that replaces it in a reload or an upgrade.
type Handover struct {
	Until time.Time      `json:"until"`
	After state.Duration `json:"after"` // the fence_after under which the node got the lease
	Index uint64         `json:"index"` // the last log index that the node had applied
}

// Handover returns the value for [Config.Inherited] in the next process.
func (f *Fence) Handover() Handover {
	f.mu.Lock()
	defer f.mu.Unlock()
	return Handover{Until: f.until, After: f.mine.After, Index: f.cfg.Store.View().Index}
}

// inherit continues the previous process's lease, unless this process has an older state or another fence_after.
func (f *Fence) inherit(h Handover) {
	if h.After != f.mine.After || h.Index > f.cfg.Store.View().Index {
		return
	}
	left := time.Until(h.Until)
	if left <= 0 || left > f.mine.after() { // it has expired, or the clock was set back
		return
	}
	f.until = time.Now().Add(left)
	f.cfg.Lease.SetLease(f.until)
}
