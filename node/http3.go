package node

import "context"

// http3Secret returns the cluster key from which QUIC's stateless reset and token keys are derived. It returns nil if the
// cluster has only the public default key.
func (n *Node) http3Secret() []byte {
	if secrets := n.ticketSecrets(); len(secrets) > 0 {
		return secrets[0]
	}
	return nil
}

// stopHTTP3 finishes the HTTP/3 requests and closes their ports before an upgrade. Two processes cannot share a QUIC
// socket, because each would receive packets of the other's connections. Clients use TCP in the meantime.
func (n *Node) stopHTTP3() {
	ctx, cancel := context.WithTimeout(context.Background(), n.cfg.DrainTimeout)
	defer cancel()
	if err := n.engine.StopHTTP3(ctx); err != nil {
		n.log.Warn("the drain timeout expired; aborted the remaining HTTP/3 requests", "error", err)
	}
}
