package node

import (
	"context"
	"time"

	"github.com/lbnode/lbnode/internal/handover"
)

// http3HandoverWait is how long a downgrade waits for the HTTP/3 ports to close. Idle connections close within this time.
const http3HandoverWait = 3 * time.Second

// http3Secret returns the cluster key from which QUIC's stateless reset and token keys are derived. It returns nil if the
// cluster has only the public default key.
func (n *Node) http3Secret() []byte {
	if secrets := n.ticketSecrets(); len(secrets) > 0 {
		return secrets[0]
	}
	return nil
}

// yieldHTTP3 leaves the HTTP/3 ports to the new process. Clients' packets wait in the sockets until it has started.
func (n *Node) yieldHTTP3(next *handover.Successor) {
	if !next.AdoptsProcesses { // version 0.3.0 or earlier, which resets this process's connections
		n.stopHTTP3()
	}
	if err := n.engine.YieldHTTP3(); err != nil {
		n.log.Warn("cannot keep the HTTP/3 connections open during the handover; their clients must reconnect", "error", err)
	}
}

// stopHTTP3 starts draining the HTTP/3 ports, and waits briefly for them to close.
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
		n.log.Warn("HTTP/3 requests are still in progress; the older version that takes over will reset them")
	}
}
