package node

import (
	"context"
	"time"
)

// http3HandoverWait is how long an upgrade waits for the HTTP/3 ports to close. Idle connections close within this time.
const http3HandoverWait = 3 * time.Second

// http3Secret returns the cluster key from which QUIC's stateless reset and token keys are derived. It returns nil if the
// cluster has only the public default key.
func (n *Node) http3Secret() []byte {
	if secrets := n.ticketSecrets(); len(secrets) > 0 {
		return secrets[0]
	}
	return nil
}

// stopHTTP3 starts draining the HTTP/3 ports before an upgrade, and waits briefly for them to close. Two processes cannot
// share a QUIC socket, because each would receive packets of the other's connections. A port with a long request therefore
// stays with this process, and clients use TCP until the new process can open the port.
func (n *Node) stopHTTP3() {
	closed := make(chan struct{})
	go func() { // the engine's shutdown also waits for the ports to close
		defer close(closed)
		ctx, cancel := context.WithTimeout(context.Background(), n.cfg.UpgradeTimeout)
		defer cancel()
		if err := n.engine.StopHTTP3(ctx); err != nil {
			n.log.Warn("the upgrade timeout expired; aborted the remaining HTTP/3 requests", "error", err)
		}
	}()
	select {
	case <-closed:
	case <-time.After(http3HandoverWait):
		n.log.Info("HTTP/3 requests are still in progress; the new process opens their UDP ports when they have finished")
	}
}
