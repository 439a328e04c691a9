package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/cluster/gossip"
	"github.com/lbnode/lbnode/cluster/transport"
)

// gossipStates holds the metadata and states to gossip. They can be registered before gossip starts, which happens only
// once the node has a cluster ID.
type gossipStates struct {
	mu     sync.Mutex
	meta   gossip.Meta
	states map[string]gossip.State
	send   map[string]func([]byte) // broadcast functions by state key; filled in when gossip starts
}

// currentMeta returns this node's gossip metadata.
func (s *gossipStates) currentMeta() gossip.Meta {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.meta
}

// AddState registers mergeable state to be spread by gossip; see gossip.AddState. Broadcasts are dropped until the node
// is in a cluster, and the periodic full state exchange makes up for them.
func (n *Node) AddState(key string, st gossip.State) (broadcast func([]byte)) {
	s := &n.states
	s.mu.Lock()
	defer s.mu.Unlock()
	s.states[key] = st
	if g := n.gossip.Load(); g != nil {
		s.send[key] = g.AddState(key, st)
	}
	return func(b []byte) {
		s.mu.Lock()
		send := s.send[key]
		s.mu.Unlock()
		if send != nil {
			send(b)
		}
	}
}

// SendToVoters sends a state delta to the voters only; see gossip.SendToVoters.
func (n *Node) SendToVoters(key string, delta []byte) {
	if g := n.gossip.Load(); g != nil {
		g.SendToVoters(key, delta)
	}
}

// SetMeta updates the metadata that this node gossips. m.Voter is ignored, because it is taken from Raft's
// configuration.
func (n *Node) SetMeta(m gossip.Meta) error {
	if err := m.Validate(); err != nil {
		return err
	}
	s := &n.states
	s.mu.Lock()
	defer s.mu.Unlock()
	m.Voter = s.meta.Voter
	s.meta = m
	if g := n.gossip.Load(); g != nil {
		return g.SetMeta(m)
	}
	return nil
}

// updateVoterMeta updates the Voter flag in the gossip metadata to match Raft's configuration.
func (n *Node) updateVoterMeta() {
	srv, ok := n.server(n.ID())
	voter := ok && srv.Suffrage == raft.Voter
	s := &n.states
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.meta.Voter == voter {
		return
	}
	s.meta.Voter = voter
	if g := n.gossip.Load(); g != nil {
		if err := g.SetMeta(s.meta); err != nil {
			n.log.Debug("failed to gossip node metadata", "error", err)
		}
	}
}

// HealthScore returns memberlist's estimate of how late this node is in handling gossip. Zero means healthy.
func (n *Node) HealthScore() int {
	if g := n.gossip.Load(); g != nil {
		return g.HealthScore()
	}
	return 0
}

// SetKeys replaces the keys for the cluster port and for gossip. The first key is used for sending, and all keys are
// accepted.
func (n *Node) SetKeys(keys []transport.Key) error {
	s := &n.states
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := n.mux.SetKeys(keys); err != nil {
		return err
	}
	n.cfg.Keys = slices.Clone(keys)
	if g := n.gossip.Load(); g != nil {
		return g.SetKeys(gossipKeys(keys))
	}
	return nil
}

func gossipKeys(keys []transport.Key) [][]byte {
	if len(keys) == 0 {
		return [][]byte{transport.LabKey().Gossip()}
	}
	out := make([][]byte, len(keys))
	for i, k := range keys {
		out[i] = k.Gossip()
	}
	return out
}

// startGossip starts gossip, using the cluster ID to keep other clusters out.
func (n *Node) startGossip(id disk.Identity) error {
	s := &n.states
	s.mu.Lock()
	defer s.mu.Unlock()
	g, err := gossip.New(gossip.Config{
		NodeID: id.NodeID, ClusterID: id.ClusterID, Addr: n.mux.Addr().String(), Advertise: n.mux.Advertise(),
		Streams: n.mux.Stream(transport.ProtoGossip), Keys: gossipKeys(n.cfg.Keys), Meta: s.meta, Pass: n.cfg.allowPacket, Logger: n.log,
		Divert: func(packet []byte, reply func([]byte)) bool { return n.beats.Load().receive(packet, reply) },
	})
	if err != nil {
		return fmt.Errorf("start gossip: %w", err)
	}
	for key, st := range s.states {
		s.send[key] = g.AddState(key, st)
	}
	n.gossip.Store(g)
	return nil
}

// watchGossip periodically rejoins members that are missing from gossip, and notifies subscribers of membership
// changes.
func (n *Node) watchGossip() {
	g := n.gossip.Load()
	retry := time.NewTicker(max(2*n.timing.Poll, 50*time.Millisecond))
	defer retry.Stop()
	joining := make(chan struct{}, 1) // allows one joinGossip call at a time, since a call can take seconds
	for {
		n.updateVoterMeta()
		n.recordGossipAddrs(g)
		select {
		case joining <- struct{}{}:
			if !n.spawn(func() { defer func() { <-joining }(); n.joinGossip(g) }) {
				return
			}
		default:
		}
		select {
		case <-g.Changes():
			n.changes.notify()
		case <-n.raftChanged.wait():
		case <-retry.C:
		case <-n.ctx.Done():
			return
		}
	}
}

// recordGossipAddrs copies the addresses of live gossip members to the address book.
func (n *Node) recordGossipAddrs(g *gossip.Gossip) {
	addrs := make(map[string]string)
	for _, m := range g.Members() {
		if m.Status == gossip.Alive {
			addrs[m.ID] = m.Addr
		}
	}
	n.book.setGossipAddrs(addrs)
}

// joinGossip starts gossiping with every member that responds to RPCs but is not alive in gossip. This is needed
// because memberlist does not reconnect to dead members or find members whose address has changed.
func (n *Node) joinGossip(g *gossip.Gossip) {
	ctx, cancel := context.WithTimeout(n.ctx, 2*n.timing.RPC)
	defer cancel()
	heard := n.gossipMembers()
	for _, id := range n.Live() {
		if s := heard[id].Status; id == n.ID() || s == gossip.Alive || s == gossip.Suspect || ctx.Err() != nil {
			continue
		}
		if _, err := g.Join(ctx, []string{n.book.lookup(id)}); err != nil && n.ctx.Err() == nil {
			n.log.Debug("failed to join gossip", "error", err)
		}
		heard = n.gossipMembers() // a successful join also reveals the other members
	}
}
