package fence

import (
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/lbnode/lbnode/cluster/gossip"
)

var _ gossip.State = (*acks)(nil)

// acks records, for each node, the modify_index of the latest fence_after setting that the node has confirmed it
// enforces. It is spread by gossip, so that a new leader can compute when a node's lease expires even if it has never
// been in contact with that node.
type acks struct {
	mu        sync.Mutex
	by        map[string]ackEntry
	broadcast func([]byte)
}

type ackEntry struct {
	index uint64
	at    time.Time // when this node learned of the acknowledgment
}

func newAcks() *acks { return &acks{by: map[string]ackEntry{}, broadcast: func([]byte) {}} }

// record stores and broadcasts this node's own acknowledgment.
func (p *acks) record(node string, index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.by[node] = ackEntry{index, time.Now()}
	p.broadcastUpdate(map[string]uint64{node: index})
}

func (p *acks) of(node string) ackEntry {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.by[node]
}

func (p *acks) broadcastUpdate(updates map[string]uint64) {
	if b, err := json.Marshal(updates); err == nil { // encoding a map of integers cannot fail
		p.broadcast(b)
	}
}

// MarshalBinary implements gossip.State.
func (p *acks) MarshalBinary() ([]byte, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := make(map[string]uint64, len(p.by))
	for node, k := range p.by {
		all[node] = k.index
	}
	return json.Marshal(all)
}

// Merge implements gossip.State. For each node, the higher index wins.
func (p *acks) Merge(b []byte) error {
	var in map[string]uint64
	if err := json.Unmarshal(b, &in); err != nil {
		return fmt.Errorf("decode fence acknowledgments: %w", err)
	}
	p.merge(in)
	return nil
}

// merge stores the acknowledgments that are new and rebroadcasts them.
func (p *acks) merge(in map[string]uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	updates := map[string]uint64{}
	for node, index := range in {
		if index > p.by[node].index {
			p.by[node] = ackEntry{index, time.Now()}
			updates[node] = index
		}
	}
	if len(updates) > 0 {
		p.broadcastUpdate(updates)
	}
}
