package degraded

import (
	"fmt"
	"strings"
	"time"

	"github.com/lbnode/lbnode/internal/handover"
	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/proxy/engine"
	"github.com/lbnode/lbnode/status"
)

// tightPercent is the share of the memory limit from which a configuration is reported. The Go runtime needs up to a
// fifth more than the data that it holds.
const tightPercent = 70

const raiseMemory = "the memory limit (MemoryMax and MemoryHigh, or the container's) or add memory, and restart the node."

// WatchMemory registers the states of a node that refuses traffic for lack of memory, or may soon do so.
func WatchMemory(c *status.Conditions, e *engine.Engine, before *handover.Predecessor, last func() memory.Measurement) {
	c.Watch(status.MemoryScarce, func() (status.Condition, bool) {
		count, at := e.MemoryRefusals()
		if count == 0 || time.Since(at) > ShortageMemory {
			return status.Condition{}, false
		}
		return memoryCondition(last(), before.Processes()), true
	})
	c.Watch(status.MemoryTight, func() (status.Condition, bool) { return tightCondition(last()) })
}

// tightCondition reports a configuration that takes most of the memory.
func tightCondition(m memory.Measurement) (status.Condition, bool) {
	if m.Max == 0 || m.Config() < m.Max/100*tightPercent {
		return status.Condition{}, false
	}
	return status.Condition{
		Text: fmt.Sprintf("uses most of its memory limit of %d MiB for a configuration of %d objects, which leaves little for clients and none for a reload", m.Max>>20, m.Objects),
		Fix:  "Raise " + raiseMemory + " Or delete objects that are not needed.",
	}, true
}

// memoryCondition describes a shortage. It names what else than clients holds a quarter of the memory or more.
func memoryCondition(m memory.Measurement, old []handover.Process) status.Condition {
	c := status.Condition{
		Text: fmt.Sprintf("has refused new clients in the last minute, because its memory limit of %d MiB is nearly used up", m.Limit()>>20),
		Fix:  "Raise " + raiseMemory + " Or spread the clients over several virtual IPs.",
	}
	switch much := m.Limit() / 4; {
	case m.Old >= much && len(old) > 0:
		names := make([]string, len(old))
		for i, p := range old {
			names[i] = processName(p)
		}
		c.Text += fmt.Sprintf("; %d MiB of it belong to %s, from before an upgrade or reload", m.Old>>20, strings.Join(names, ", "))
		c.Fix = "Send SIGTERM to the old process, which closes its connections after the drain timeout. Or raise " + raiseMemory
	case m.Config() >= much:
		c.Text += fmt.Sprintf("; the configuration of %d objects takes up to %d MiB of it", m.Objects, m.Config()>>20)
		c.Fix = "Raise " + raiseMemory + " Or delete objects that are not needed."
	}
	return c
}
