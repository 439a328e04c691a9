package vip

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"
)

// peer is another member, who is told how this node is.
type peer struct {
	stop context.CancelFunc
	kick chan struct{} // cap 1: tell it now

	bystander bool // by its last answer; only tell uses it
}

// answerWithin bounds a beat. What takes longer renews nothing.
const answerWithin = 400 * time.Millisecond

// follow tells each member, and no one else.
func (k *Keeper) follow(ctx context.Context, work *sync.WaitGroup, members []string) {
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
		work.Go(func() { k.tell(ctx, id, p) })
	}
}

// bystander says that this node is one of many, and neither votes nor holds an address. What two such nodes hear of each other
// decides no lease, and at the full pace it would cost the square of their number.
func (k *Keeper) bystander() bool {
	votes := slices.ContainsFunc(k.voters, func(set []string) bool { return slices.Contains(set, k.cfg.Node) })
	return len(k.peers) >= meshSize && len(k.voters) > 0 && !votes && len(k.holds) == 0
}

// tellAll has every member told now.
func (k *Keeper) tellAll() {
	for _, p := range k.peers {
		select {
		case p.kick <- struct{}{}:
		default:
		}
	}
}

// tell sends beats to a member until ctx ends.
func (k *Keeper) tell(ctx context.Context, id string, p *peer) {
	next := time.NewTimer(0)
	defer next.Stop()
	for {
		select {
		case <-next.C:
		case <-p.kick:
		case <-ctx.Done():
			return
		}
		next.Reset(k.tellOnce(ctx, id, p))
	}
}

// tellOnce returns when to do so again.
func (k *Keeper) tellOnce(ctx context.Context, id string, p *peer) time.Duration {
	k.mu.Lock()
	asked := k.cfg.Now()
	b := k.beat(asked)
	b.Slow = p.bystander && k.bystander()
	k.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	raw, err := k.cfg.Peers.Ask(ctx, id, encode(b))
	var r reply
	if err == nil {
		err = json.Unmarshal(raw, &r)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		k.learn(id, b, r, asked)
		if len(b.Asks) > 0 {
			k.hurry()
		}
	}
	again := interval
	p.bystander = r.Bystander
	if b.Slow && p.bystander {
		again = slowInterval
	}
	if k.urgent() {
		again = askAgain
	}
	return max(again-(k.cfg.Now()-asked), time.Millisecond)
}
