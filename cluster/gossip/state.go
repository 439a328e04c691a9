package gossip

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// State is a piece of mergeable data that is spread by gossip. Messages can be lost, duplicated and reordered, so Merge
// must be commutative, associative and idempotent. Deltas and full states must use the same encoding.
type State interface {
	// MarshalBinary encodes the full state. It may be called concurrently with any other method and must not block on
	// the network.
	MarshalBinary() ([]byte, error)
	// Merge merges a delta or a full state. Calls for the same State are serialized. Merge must not retain the slice,
	// and must return an error rather than panic on malformed input. It may rebroadcast any new information.
	Merge([]byte) error
}

const (
	// maxDatagram is the size of the largest message, including its header, that is sent over UDP. It leaves room for
	// the cluster label, the encryption overhead and memberlist's own messages.
	maxDatagram = 1000
	// maxFull limits the size of a full state exchange. memberlist rejects exchanges larger than 20 MiB.
	maxFull = 16 << 20
	// maxInboundBytes limits the bytes in each queue, and maxLargeQueued the number of queued large messages.
	maxInboundBytes = 64 << 20
	maxLargeQueued  = 64
	// fanOut is the number of members that a large message is sent to concurrently.
	fanOut = 4
)

type registered struct {
	State
	mu sync.Mutex // serializes calls to Merge
}

// AddState registers s under key, replacing any earlier State. The key must be 1 to 255 bytes long and the same on all
// nodes.
//
// The returned function broadcasts a delta. It copies its argument, never blocks, and may be called from Merge. A delta
// that does not fit in a packet is sent to each member over a stream. Delivery is not guaranteed; the next full
// exchange repairs any loss.
func (g *Gossip) AddState(key string, s State) (broadcast func([]byte)) {
	k := stateKey{kindState, key}
	g.addState(k, s)
	return func(b []byte) { g.spread(encodeMessage(k, b)) }
}

func (g *Gossip) addState(k stateKey, s State) {
	g.statesMu.Lock()
	defer g.statesMu.Unlock()
	if g.states[k] == nil {
		g.order = append(g.order, k)
	}
	g.states[k] = &registered{State: s}
}

func (g *Gossip) state(k stateKey) *registered {
	g.statesMu.RLock()
	defer g.statesMu.RUnlock()
	return g.states[k]
}

// spread queues msg for broadcast and takes ownership of it.
func (g *Gossip) spread(msg []byte) {
	if g.ctx.Err() != nil {
		return
	}
	if len(msg) > maxDatagram {
		g.large.push(msg)
		return
	}
	g.packets.QueueBroadcast(packet{msg, time.Now()})
	if over := g.packets.NumQueued() - g.cfg.MaxQueued; over > 0 {
		g.packets.Prune(g.cfg.MaxQueued) // drops the messages that were already retransmitted most often
		g.counts.packetsDropped.Add(uint64(over))
	}
}

// SendToVoters sends a delta of the state under key directly to each voter, without retransmission. It copies delta and
// never blocks. Delivery is not guaranteed.
func (g *Gossip) SendToVoters(key string, delta []byte) {
	msg := encodeMessage(stateKey{kindState, key}, delta)
	if len(msg) > maxDatagram {
		g.largeToVoters.push(msg)
		return
	}
	for _, m := range g.voters() {
		if to, err := nodeOf(m); err != nil || g.list.SendBestEffort(to, msg) != nil {
			g.counts.packetsDropped.Add(1)
		}
	}
}

// others returns the other members that are alive or suspect.
func (g *Gossip) others() []Member { return g.table.reachable(g.cfg.NodeID) }

func (g *Gossip) voters() []Member {
	return slices.DeleteFunc(g.others(), func(m Member) bool { return !m.Meta.Voter })
}

// mergeLoop merges received messages until the Gossip is closed.
func (g *Gossip) mergeLoop() {
	for {
		select {
		case <-g.inbound.ready:
		case <-g.ctx.Done():
			return
		}
		for g.ctx.Err() == nil {
			b, ok := g.inbound.pop()
			if !ok {
				break
			}
			if s, err := decodeMessage(b); err != nil {
				g.counts.malformed.Add(1)
			} else {
				g.merge(s)
			}
		}
	}
}

func (g *Gossip) merge(s section) {
	r := g.state(s.key)
	if r == nil {
		g.counts.unknownState.Add(1) // the state's key is not registered yet, or is known only to newer versions
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.Merge(s.payload); err != nil {
		g.counts.malformed.Add(1)
		g.log.Debug("failed to merge gossip state", "state", s.key.name, "error", err)
	}
}

func (g *Gossip) localState() []byte {
	g.statesMu.RLock()
	order := g.order
	g.statesMu.RUnlock()
	var out []byte
	for _, k := range order {
		b, err := g.state(k).MarshalBinary()
		if err == nil && len(out)+len(b) > maxFull {
			err = fmt.Errorf("the gossip state is too large to synchronize (%d bytes)", len(b))
		}
		if err != nil {
			g.log.Error("omitted part of the gossip state from a synchronization", "state", k.name, "error", err)
			continue
		}
		out = appendSection(out, section{k, b})
	}
	return out
}

func (g *Gossip) mergeAll(b []byte) {
	for len(b) > 0 {
		s, rest, err := cutSection(b)
		if err != nil {
			g.counts.malformed.Add(1)
			return
		}
		g.merge(s)
		b = rest
	}
}

// largeLoop sends queued large messages over streams, to a few members at a time.
func (g *Gossip) largeLoop(q *queue, to func() []Member) {
	for {
		select {
		case <-q.ready:
		case <-g.ctx.Done():
			return
		}
		for g.ctx.Err() == nil {
			msg, ok := q.pop()
			if !ok {
				break
			}
			g.sendAll(to(), msg)
		}
	}
}

// sendAll sends msg to the given members and waits until all sends have finished.
func (g *Gossip) sendAll(to []Member, msg []byte) {
	var wg sync.WaitGroup
	turns := make(chan struct{}, fanOut)
	for _, m := range to {
		turns <- struct{}{}
		wg.Go(func() {
			defer func() { <-turns }()
			if err := g.sendTo(m, msg); err != nil {
				g.counts.sendFailed.Add(1)
				g.log.Debug("failed to send gossip message", "node", m.ID, "addr", m.Addr, "error", err)
			}
		})
	}
	wg.Wait()
}

func (g *Gossip) sendTo(m Member, msg []byte) error {
	to, err := nodeOf(m)
	if err != nil {
		return err
	}
	return g.list.SendReliable(to, msg)
}

func nodeOf(m Member) (*memberlist.Node, error) {
	a, err := net.ResolveUDPAddr("udp", m.Addr) // m.Addr is an IP address, so there is no DNS lookup
	if err != nil {
		return nil, err
	}
	return &memberlist.Node{Name: m.ID, Addr: a.IP, Port: uint16(a.Port)}, nil
}
