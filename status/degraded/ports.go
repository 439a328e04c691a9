package degraded

import (
	"fmt"
	"time"

	"github.com/lbnode/lbnode/status"
)

// PortShortage returns when a connection last found no free source port, or the zero time, and the backend's address.
type PortShortage func() (at time.Time, address string)

// WatchSourcePorts registers the state in which a node's connections to a backend have used up its source ports.
func WatchSourcePorts(c *status.Conditions, last PortShortage) {
	c.Watch(status.SourcePortsScarce, func() (status.Condition, bool) {
		at, address := last()
		return status.Condition{
			Text: fmt.Sprintf("could not connect to %s in the last minute, because it has run out of source ports for that address; the backend is not at fault", address),
			Fix: "On the node, run `sysctl -w net.ipv4.ip_local_port_range='10240 65535'`, and save that in /etc/sysctl.d. " +
				"Or let the backend listen on more addresses or ports, and add each as a backend.",
		}, !at.IsZero() && time.Since(at) <= ShortageMemory
	})
}
