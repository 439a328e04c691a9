package vip

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"
)

// peer is the state for sending heartbeats to another member.
type peer struct {
	stop context.CancelFunc
	kick chan struct{} // triggers an immediate heartbeat; capacity 1

	bystander bool // whether the peer last said it is a non-voter without virtual IPs; used only by beatLoop
}

// beatTimeout is the timeout for one heartbeat. A later reply does not renew any lease.
const beatTimeout = 400 * time.Millisecond

// syncPeers starts a heartbeat goroutine for each new member and stops those of removed members.
func (k *Keeper) syncPeers(ctx context.Context, work *sync.WaitGroup, members []string) {
	for id, p := range k.peers {
		if !slices.Contains(members, id) {
			p.stop()
			delete(k.peers, id)
			delete(k.table.Nodes, id)
		}
	}
	for _, id := range members {
		if id == k.cfg.Node || k.peers[id] != nil {
			continue
		}
		ctx, stop := context.WithCancel(ctx)
		p := &peer{stop: stop, kick: make(chan struct{}, 1)}
		k.peers[id] = p
		work.Go(func() { k.beatLoop(ctx, id, p) })
	}
}

// bystander reports whether this node is a non-voter without addresses in a large cluster. Heartbeats between two
// bystanders affect no lease, so they are sent less often to avoid quadratic traffic.
func (k *Keeper) bystander() bool {
	votes := slices.ContainsFunc(k.voters, func(set []string) bool { return slices.Contains(set, k.cfg.Node) })
	return len(k.peers) >= meshSize && len(k.voters) > 0 && !votes && len(k.holds) == 0
}

// beatNow triggers an immediate heartbeat to every member.
func (k *Keeper) beatNow() {
	for _, p := range k.peers {
		select {
		case p.kick <- struct{}{}:
		default:
		}
	}
}

// beatLoop sends heartbeats to a member until ctx is done.
func (k *Keeper) beatLoop(ctx context.Context, id string, p *peer) {
	next := time.NewTimer(0)
	defer next.Stop()
	for {
		select {
		case <-next.C:
		case <-p.kick:
		case <-ctx.Done():
			return
		}
		next.Reset(k.sendBeat(ctx, id, p))
	}
}

// sendBeat sends one heartbeat and returns the delay until the next.
func (k *Keeper) sendBeat(ctx context.Context, id string, p *peer) time.Duration {
	k.mu.Lock()
	asked := k.cfg.Now()
	b := k.buildBeat(asked)
	b.Slow = p.bystander && k.bystander()
	k.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, beatTimeout)
	defer cancel()
	raw, err := k.cfg.Peers.Ask(ctx, id, encode(b))
	var r reply
	if err == nil {
		err = json.Unmarshal(raw, &r)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		k.handleReply(id, b, r, asked)
		if len(b.Asks) > 0 {
			k.wakeUp()
		}
	}
	again := beatInterval
	p.bystander = r.Bystander
	if b.Slow && p.bystander {
		again = slowInterval
	}
	if k.urgent() {
		again = retryInterval
	}
	return max(again-(k.cfg.Now()-asked), time.Millisecond)
}
