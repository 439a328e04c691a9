package node

import (
	"fmt"
	"runtime"

	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/state"
)

const (
	// defaultMaxObjects and minMaxObjects bound what follows from the memory.
	defaultMaxObjects, minMaxObjects = 500_000, 5000
	// bytesPerObject is what a route or backend takes with its counters, or while a snapshot replaces the state.
	bytesPerObject = 6 << 10
	// bytesPerByte is what a document takes while it is checked, planned and applied.
	bytesPerByte = 40
	// smallDocument is always read: an operator must be able to act on a node that is short of memory.
	smallDocument = 16 << 10
)

// capacity refuses changes that this node could die of. It is a check of the node that is asked, not of Apply: a state
// that is larger already stays as it is, and can be changed and made smaller.
type capacity struct {
	maxObjects int   // --max-objects; 0 = by the memory
	memory     int64 // bytes; 0 = unknown
}

func (n *Node) capacity() capacity { return capacity{n.cfg.MaxObjects, memory.Limit()} }

// limit is the most objects, and how to have more.
func (c capacity) limit() (int, string) {
	const raise = "raise --max-objects on every node"
	if c.maxObjects > 0 {
		return c.maxObjects, raise
	}
	if fit := memory.Usable(c.memory) / bytesPerObject; c.memory > 0 && fit < defaultMaxObjects {
		return max(int(fit)/1000*1000, minMaxObjects), fmt.Sprintf("give every node more than %d MiB of memory, or %s", c.memory>>20, raise)
	}
	return defaultMaxObjects, raise
}

// admit refuses a command that adds objects beyond the limit.
func (c capacity) admit(v *state.View, cmd state.Command) error {
	added := v.Growth(cmd)
	if added <= 0 {
		return nil
	}
	if limit, fix := c.limit(); v.Objects()+added > limit {
		return fmt.Errorf("%w: it would make %d objects, and the limit is %d: delete some, or %s", state.ErrTooLarge, v.Objects()+added, limit, fix)
	}
	return nil
}

// room refuses a document of so many bytes if there is not the memory to work on it.
func (c capacity) room(size int) error {
	if c.memory == 0 || size <= smallDocument {
		return nil
	}
	// A quarter stays free, for garbage and for traffic.
	fits := func() int64 { return max((memory.Usable(c.memory)*3/4-memory.Live())/bytesPerByte, smallDocument) }
	if int64(size) > fits() {
		runtime.GC() // what the change before has needed may still count as live
	}
	if most := fits(); int64(size) > most {
		return fmt.Errorf("%w: the document has %d KiB, and what is free of this node's %d MiB of memory is enough for %d KiB: "+
			"send it in several parts without prune, or give every node more memory", state.ErrTooLarge, size>>10, c.memory>>20, most>>10)
	}
	return nil
}
