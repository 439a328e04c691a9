package cluster

import (
	"time"

	metrics "github.com/armon/go-metrics"
	"github.com/hashicorp/raft"
)

// SetHeartbeatHandler implements raft.Transport. It discards Raft's handler, which would change the node's term and role
// concurrently with Raft's main loop. A deposed leader could then store its own commands under the new leader's term, and
// skip the real entries as duplicates. See DESIGN.md.
func (t *raftTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// heartbeat passes a heartbeat to Raft's main loop, like any other request.
//
// The main loop may be waiting for the disk, and a leader that gets no timely responses steps down. So a heartbeat for
// the current term is acknowledged immediately. Raft accepts every such heartbeat, and the response only extends the
// leader's lease: commits and linearizable reads do not depend on it. A paused node rejects heartbeats, so a leader
// steps down if a majority of the disks has a fault.
func (b *inbox) heartbeat(rpc raft.RPC) {
	defer metrics.MeasureSince([]string{"raft", "rpc", "processHeartbeat"}, time.Now()) // the metric that Raft's own handler would emit
	if b.paused() {
		rpc.Respond(nil, errPaused)
		return
	}
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	r := b.raft()
	if !ok || r == nil || req.Term != r.CurrentTerm() {
		b.deliver(rpc)
		return
	}
	select {
	case b.heartbeats <- raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)}:
	default: // a heartbeat is already queued, so this one can be dropped
	}
	rpc.Respond(&raft.AppendEntriesResponse{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raftProtocol}, Term: req.Term, LastLog: r.LastIndex(), Success: true,
	}, nil)
}
