// Package linear records the operations of concurrent clients on registers and checks that they are linearizable.
//
// A [History] holds one [Op] per call. [History.Check] uses porcupine to search for a valid order, and draws the
// history if there is none. Only the consensus tests use this package.
//
// # Leader reads
//
// A read at [Level] Leader is served by a node that believes it is the leader, without contacting the others. A deposed
// leader may not know that it was replaced, until its lease expires or for as long as it was frozen. Such a read may
// therefore return any value that the register held between the election and the response.
//
// Clients cannot see when an election happens. But whenever all running nodes (a majority) are in the same term, no
// newer leader exists and no older one can serve reads again. [History.Settled] records these moments, and a Leader
// read is checked as if it had been called at the last one before its actual call. In a stable cluster that is nearly
// linearizability. Across a leader change, the read may be as old as the change but no older.
package linear

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// Kind is the type of an operation.
type Kind string

// Values of [Kind].
const (
	Read  Kind = "read"  // Got holds the value that was read
	Write Kind = "write" // sets the register to New
	CAS   Kind = "cas"   // sets the register to New if it holds Old; OK reports success
)

// Level is the consistency level of a Read.
type Level string

// Values of [Level].
const (
	Linearizable Level = ""       // a value that the register held between the call and its return
	Leader       Level = "leader" // may be stale after a leader change; see the package comment
)

// Outcome is what the client knows about a call's result.
type Outcome string

// Values of [Outcome]. Calls that certainly had no effect are not recorded.
const (
	Done    Outcome = "done"
	Unknown Outcome = "unknown" // the call may have taken effect, or may still do so
)

// Op is one call. Every write uses a unique value, and 0 means that the register was never written.
type Op struct {
	Client       int
	Register     string
	Kind         Kind
	Old, New     int
	Got          int // result of a Read
	Level        Level
	OK           bool // result of a CAS
	Outcome      Outcome
	Call, Return time.Duration // since the history began; Return of an unknown outcome is ignored
}

// History is a list of calls. Its methods may be called concurrently.
type History struct {
	began time.Time

	mu      sync.Mutex
	ops     []Op
	settled []time.Duration // times at which all nodes were in the same term, in ascending order
}

// New returns an empty history that begins now.
func New() *History { return &History{began: time.Now()} }

// Now returns the time since the history began.
func (h *History) Now() time.Duration { return time.Since(h.began) }

// Add records a call that has returned or whose outcome is unknown.
func (h *History) Add(op Op) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, op)
}

// Settled records that all running nodes were in the same Raft term. The argument is the time of the first status query
// that showed this.
func (h *History) Settled(at time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	i, _ := slices.BinarySearch(h.settled, at)
	h.settled = slices.Insert(h.settled, i, at)
}

// earliest returns the earliest time at which op may appear to take effect. That is its call time, except for Leader
// reads, which may be stale.
func (h *History) earliest(op Op) time.Duration {
	if op.Kind != Read || op.Level != Leader {
		return op.Call
	}
	i, _ := slices.BinarySearch(h.settled, op.Call+1)
	if i == 0 {
		return 0
	}
	return h.settled[i-1]
}

// Count returns the number of recorded calls, and how many have an unknown outcome.
func (h *History) Count() (all, unknown int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, op := range h.ops {
		if op.Outcome == Unknown {
			unknown++
		}
	}
	return len(h.ops), unknown
}

// ErrNotLinearizable means that no order of the calls explains their results.
var ErrNotLinearizable = errors.New("not linearizable")

// Check searches for a valid order for at most limit. If there is none, it writes the longest valid prefixes to file as
// HTML and returns ErrNotLinearizable. Any other error means that the search timed out.
func (h *History) Check(limit time.Duration, file string) error {
	h.mu.Lock()
	ops := make([]porcupine.Operation, 0, len(h.ops))
	for _, op := range h.ops {
		// A read without a response has no effect and no result to check.
		if op.Kind == Read && op.Outcome == Unknown {
			continue
		}
		o := porcupine.Operation{ClientId: op.Client, Input: op, Output: op, Call: int64(h.earliest(op)), Return: int64(op.Return)}
		if op.Outcome == Unknown {
			o.Return = math.MaxInt64
		}
		ops = append(ops, o)
	}
	h.mu.Unlock()
	m := model()
	switch result, info := porcupine.CheckOperationsVerbose(m, ops, limit); result {
	case porcupine.Ok:
		return nil
	case porcupine.Unknown:
		return fmt.Errorf("no verdict on %d calls within %v", len(ops), limit)
	default:
		if err := porcupine.VisualizePath(m, info, file); err != nil {
			return fmt.Errorf("%w: %d calls; draw them: %w", ErrNotLinearizable, len(ops), err)
		}
		return fmt.Errorf("%w: %d calls, drawn in %s", ErrNotLinearizable, len(ops), file)
	}
}

// model returns the porcupine model of a register. Registers with different names are independent.
func model() porcupine.Model {
	return porcupine.Model{
		Partition: func(all []porcupine.Operation) [][]porcupine.Operation {
			var names []string
			by := map[string][]porcupine.Operation{}
			for _, o := range all {
				name := o.Input.(Op).Register
				if by[name] == nil {
					names = append(names, name)
				}
				by[name] = append(by[name], o)
			}
			parts := make([][]porcupine.Operation, len(names))
			for i, name := range names {
				parts[i] = by[name]
			}
			return parts
		},
		Init: func() any { return 0 },
		Step: func(state, in, _ any) (bool, any) { return step(state.(int), in.(Op)) },
		DescribeOperation: func(in, _ any) string {
			return in.(Op).String()
		},
		DescribeState: func(state any) string { return fmt.Sprint(state) },
	}
}

// step reports whether op is possible on a register that holds value, and returns the new value.
func step(value int, op Op) (possible bool, next int) {
	switch op.Kind {
	case Read:
		return op.Got == value, value
	case Write:
		return true, op.New
	case CAS:
		switch {
		case op.Outcome == Unknown && value != op.Old:
			return true, value
		case op.Outcome == Unknown || op.OK:
			return value == op.Old, op.New
		}
		return value != op.Old, value
	}
	return false, value
}

// String formats the call for the visualization.
func (op Op) String() string {
	unsure := ""
	if op.Outcome == Unknown {
		unsure = "?"
	}
	switch op.Kind {
	case Read:
		if op.Level == Leader {
			unsure = " by the leader"
		}
		return fmt.Sprintf("%s = %d%s", op.Register, op.Got, unsure)
	case Write:
		return fmt.Sprintf("%s := %d%s", op.Register, op.New, unsure)
	case CAS:
		if op.Outcome == Done && !op.OK {
			unsure = " refused"
		}
		return fmt.Sprintf("%s: %d → %d%s", op.Register, op.Old, op.New, unsure)
	}
	return string(op.Kind)
}
