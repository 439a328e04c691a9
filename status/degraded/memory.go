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

// WatchMemory registers the state of a node that refuses traffic for lack of memory.
func WatchMemory(c *status.Conditions, e *engine.Engine, before *handover.Predecessor, last func() memory.Measurement) {
	c.Watch(status.MemoryScarce, func() (status.Condition, bool) {
		count, at := e.MemoryRefusals()
		if count == 0 || time.Since(at) > ShortageMemory {
			return status.Condition{}, false
		}
		return memoryCondition(last(), before.Processes()), true
	})
}

// memoryCondition describes a shortage. It names what else than clients holds a quarter of the memory or more.
func memoryCondition(m memory.Measurement, old []handover.Process) status.Condition {
	const raise = "the memory limit (MemoryMax and MemoryHigh, or the container's) or add memory, and restart the node."
	c := status.Condition{
		Text: fmt.Sprintf("has refused new clients in the last minute, because its memory limit of %d MiB is nearly used up", m.Limit()>>20),
		Fix:  "Raise " + raise + " Or spread the clients over several virtual IPs.",
	}
	switch much := m.Limit() / 4; {
	case m.Old >= much && len(old) > 0:
		names := make([]string, len(old))
		for i, p := range old {
			names[i] = processName(p)
		}
		c.Text += fmt.Sprintf("; %d MiB of it belong to %s, from before an upgrade or reload", m.Old>>20, strings.Join(names, ", "))
		c.Fix = "Send SIGTERM to the old process, which closes its connections after the drain timeout. Or raise " + raise
	case m.Config() >= much:
		c.Text += fmt.Sprintf("; the configuration of %d objects takes up to %d MiB of it", m.Objects, m.Config()>>20)
		c.Fix = "Raise " + raise + " Or delete objects that are not needed."
	}
	return c
}
