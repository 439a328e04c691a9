package fsm

import (
	"fmt"
	"runtime"

	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/state"
)

const (
	// defaultMaxObjects and minMaxObjects bound the object limit that is derived from the memory limit.
	defaultMaxObjects, minMaxObjects = 500_000, 5000
	// bytesPerByte is how many bytes of memory are needed to validate, plan and apply each byte of a configuration
	// document.
	bytesPerByte = 40
	// smallDocument is the size up to which a configuration document is always accepted, so that operators can still
	// make changes on a node that is low on memory.
	smallDocument = 16 << 10
)

// Capacity rejects changes that could make a node run out of memory. The node that receives a change checks it before
// proposing it, so a state that already exceeds the limit stays valid and can still be edited or shrunk.
type Capacity struct {
	MaxObjects int   // 0 derives the limit from Memory
	Memory     int64 // the process's memory limit in bytes, or 0 if unknown
}

// limit returns the maximum number of objects and advice on how to raise it.
func (c Capacity) limit() (int, string) {
	const raise = "raise --max-objects on every node"
	if c.MaxObjects > 0 {
		return c.MaxObjects, raise
	}
	if fit := memory.MaxObjects(c.Memory); c.Memory > 0 && fit < defaultMaxObjects {
		return max(int(fit)/1000*1000, minMaxObjects), fmt.Sprintf("give every node more than %d MiB of memory, or %s", c.Memory>>20, raise)
	}
	return defaultMaxObjects, raise
}

// Admit rejects a command that would add objects beyond the limit. It is meant for [Store.Admit].
func (c Capacity) Admit(v *state.View, cmd state.Command) error {
	added := v.Growth(cmd)
	if added <= 0 {
		return nil
	}
	if limit, fix := c.limit(); v.Objects()+added > limit {
		return fmt.Errorf("%w: there would be %d objects, and the limit is %d; delete some, or %s", state.ErrTooLarge, v.Objects()+added, limit, fix)
	}
	return nil
}

// CheckSize rejects a document of size bytes if there is not enough free memory to process it.
func (c Capacity) CheckSize(size int) error {
	if c.Memory == 0 || size <= smallDocument {
		return nil
	}
	// Keep a quarter of the memory free for garbage and for traffic.
	fits := func() int64 { return max((memory.Usable(c.Memory)*3/4-memory.Live())/bytesPerByte, smallDocument) }
	if int64(size) > fits() {
		runtime.GC() // memory used by the previous change may still be counted as live
	}
	if most := fits(); int64(size) > most {
		return fmt.Errorf("%w: the document is %d KiB, but this node (%d MiB of memory) has room for only %d KiB; "+
			"send it in several parts without prune, or give every node more memory", state.ErrTooLarge, size>>10, c.Memory>>20, most>>10)
	}
	return nil
}
