package fsm

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/internal/fault"
	"github.com/lbnode/lbnode/internal/outcome"
	"github.com/lbnode/lbnode/state"
)

// Suspension is the reason why an FSM has stopped applying the log. It lasts until the process ends.
//
// Skipping an entry would make this node's state differ from that of a node without the bug, and exiting would stop all
// nodes at once. A suspended FSM therefore keeps its view, responds to each later entry with the Suspension, and takes
// no snapshots, so that the log keeps every entry that was not applied. Raft continues to replicate and to vote.
type Suspension struct {
	Applied uint64 // the log is applied up to this index
	Cause   error
	Since   time.Time
}

// Error implements error.
func (s *Suspension) Error() string {
	return fmt.Sprintf("%v after log entry %d: %v", outcome.ErrSuspended, s.Applied, s.Cause)
}

// Unwrap returns outcome.ErrSuspended.
func (s *Suspension) Unwrap() error { return outcome.ErrSuspended }

// Suspend stops applying the log at the current view. It must be called before Raft starts.
func (f *FSM) Suspend(cause error) { f.suspend(f.View().Index, cause) }

func (f *FSM) suspend(applied uint64, cause error) {
	if f.suspension.CompareAndSwap(nil, &Suspension{Applied: applied, Cause: cause, Since: time.Now()}) {
		f.cfg.Logger.Error("stopped applying changes; the node keeps serving its current configuration; see docs/runbooks/poisoned-change.md", "applied_index", applied, "error", cause)
		close(f.suspended)
	}
}

// Suspension returns the reason why the FSM has stopped applying the log, or nil.
func (f *FSM) Suspension() *Suspension { return f.suspension.Load() }

// Suspended returns a channel that is closed when the FSM stops applying the log.
func (f *FSM) Suspended() <-chan struct{} { return f.suspended }

// AppliedLimit reports whether the FSM has stopped applying the log, and the last index that it applied. Raft counts
// the later entries as applied.
func (f *FSM) AppliedLimit() (index uint64, stopped bool) {
	if s := f.Suspension(); s != nil {
		return s.Applied, true
	}
	return 0, false
}

// reject handles a committed entry that could not be applied. It returns only if the reason is a panic.
func (f *FSM) reject(l *raft.Log, err error) {
	err = fmt.Errorf("log entry %d: %w", l.Index, err)
	p, ok := errors.AsType[*contain.Panic](err)
	if !ok {
		f.halt(err)
	}
	p.Log(f.cfg.Logger, "apply")
	f.suspend(l.Index-1, err)
}

// refuse fills in the responses to entries that a suspended FSM does not apply.
func (f *FSM) refuse(responses []any) []any {
	for i := range responses {
		responses[i] = f.Suspension()
	}
	return responses
}

// try applies an encoded command to the current view and discards the result. It returns an error if that panics,
// because committing the command would suspend every node.
func (f *FSM) try(cmd []byte) error {
	p := contain.Call(func() {
		fault.At(fault.Apply, cmd)
		if c, err := state.Decode(cmd); err == nil { // Encode has just produced cmd
			v := f.View()
			state.Apply(v, v.Index+1, v.Term, c)
		}
	})
	if p == nil {
		return nil
	}
	p.Log(f.cfg.Logger, "trial of a change")
	return fmt.Errorf("%w (%w); please report it with the stack in this node's log", outcome.ErrBug, p)
}
