package vip

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
)

// In an upgrade, the addresses stay on the node. The old process gets leases that outlast the gap between the
// processes, and leaves the addresses and the filter in the kernel. The new process continues under the same process
// ID, with the old voter's grants, and returns to leases of the usual length.

// pauseLease is the length of the lease that covers an upgrade.
const pauseLease = gate.MaxDetached

// Inheritance is the state that a Keeper passes to its successor. Its times are on the clock of [gate.Now], which all
// processes of a Linux host share.
type Inheritance struct {
	Process string   `json:"process"`
	Tries   uint64   `json:"tries"`
	Voter   *Voter   `json:"voter"`
	Holds   []Heir   `json:"holds"`
	Forced  []string `json:"forced"` // virtual IPs that an operator told the node to claim
}

// Heir is an address that stays in the kernel during an upgrade.
type Heir struct {
	gate.Detached
	VIP      string        `json:"vip"`
	Epoch    uint64        `json:"epoch"`
	Try      uint64        `json:"try"`
	Assigned bool          `json:"assigned"`
	Length   time.Duration `json:"length"`
	Routed   bool          `json:"routed"`  // the provider is known to route the address to this node
	Bridges  bool          `json:"bridges"` // see hold.bridges
}

// DecodeInheritance decodes the result of [Keeper.Bequeath]. It returns nil if b is empty.
func DecodeInheritance(b []byte) (*Inheritance, error) {
	if len(b) == 0 {
		return nil, nil
	}
	var in Inheritance
	if err := json.Unmarshal(b, &in); err != nil {
		return nil, fmt.Errorf("decode the previous process's virtual addresses: %w", err)
	}
	return &in, nil
}

// Addresses returns the addresses that the previous process has left in the kernel. in may be nil.
func (in *Inheritance) Addresses() (out []gate.Detached) {
	if in != nil {
		for _, h := range in.Holds {
			out = append(out, h.Detached)
		}
	}
	return out
}

// inherit continues where the previous process stopped.
func (k *Keeper) inherit(in *Inheritance, now time.Duration) {
	k.process, k.tries, k.voter, k.forgetful, k.dormant = in.Process, in.Tries, in.Voter, 0, true
	if v := k.voter; v.LimitBy.Usual == 0 { // the previous process was of version 0.4.0
		v.SettledBy.Usual = v.Settled
		v.LongestBy.Usual = v.Longest
		v.LimitBy.Usual = v.Limit
	}
	for _, id := range in.Forced {
		k.checks[id] = &check{forced: true}
	}
	for _, was := range in.Holds {
		if was.Anycast {
			k.anycasts[was.Address] = &anycast{vip: was.VIP, link: was.Link, presence: gate.Announced}
			continue
		}
		h := &hold{vip: was.VIP, link: was.Link, lease: lease{epoch: was.Epoch, try: was.Try}, assigned: was.Assigned, length: was.Length, permit: was.Permit}
		if h.until = was.Permit.AnswerUntil; h.until != 0 {
			h.wanted, h.open, h.tenure = true, true, tenure{since: now, hadLease: true, long: true, inherited: true}
		} else {
			h.lease.released, h.linger, h.lingerSince, h.connections = true, was.Permit.UseUntil, now, 1
		}
		k.holds[was.Address] = h
		if k.cfg.Hook != nil && (was.Routed || was.Bridges) {
			h.bridges = was.Bridges
			k.routes[was.Address] = &route{vip: was.VIP, possible: true, certain: was.Routed}
		}
		if h.bridges {
			k.cfg.Hook.Inherit(was.Address, was.Epoch)
		}
	}
}

// lengthOf returns the length of the lease that this node requests for an address.
func (k *Keeper) lengthOf(h *hold) time.Duration {
	if k.pausing && h.open {
		return max(pauseLease, h.length)
	}
	return h.length
}

// Pause prepares for an upgrade in which this node keeps its addresses. It reports whether the voters have granted the
// longer leases before ctx was done. If so, Run leaves the addresses in the kernel when it returns.
func (k *Keeper) Pause(ctx context.Context) bool {
	k.mu.Lock()
	k.pausing = k.table.Bidding
	pausing, begun := k.pausing, k.cfg.Now()
	k.beatNow()
	k.mu.Unlock()
	if !pausing {
		return false
	}
	k.await(ctx, func() bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		now := k.cfg.Now()
		for _, h := range k.holds {
			if h.open && h.until < now+pauseLease/2 {
				return true
			}
		}
		return now-begun < tick // let the heartbeat that announces the pause leave
	})
	k.mu.Lock()
	defer k.mu.Unlock()
	k.pausing = ctx.Err() == nil
	return k.pausing
}

// Stop makes Run return, and waits for that until ctx is done. The node still grants leases to others. Stop may be called
// only once.
func (k *Keeper) Stop(ctx context.Context) {
	close(k.quit)
	select {
	case <-k.stopped:
	case <-ctx.Done():
	}
}

// Bequeath stops granting leases, and returns the state for [DecodeInheritance] in the next process. Call it once, after Stop.
func (k *Keeper) Bequeath() []byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.dormant = true
	if len(k.voter.LimitBy.Own) > 0 {
		k.voter.Limit-- // makes a successor of version 0.4.0 save its limit, which removes the limits by address
	}
	in := Inheritance{Process: k.process, Tries: k.tries, Voter: k.voter}
	for id, c := range k.checks {
		if c.forced {
			in.Forced = append(in.Forced, id)
		}
	}
	if k.pausing {
		in.Holds = k.heirs()
	}
	return encode(in)
}

func (k *Keeper) heirs() (out []Heir) {
	for address, h := range k.holds {
		if h.permit.UseUntil > k.cfg.Now() {
			r := k.routes[address]
			out = append(out, Heir{
				Detached: gate.Detached{Address: address, Link: h.link, Permit: h.permit},
				VIP:      h.vip, Epoch: h.lease.epoch, Try: h.lease.try, Assigned: h.assigned, Length: h.length,
				Routed: r != nil && r.certain, Bridges: h.bridges,
			})
		}
	}
	for address, a := range k.anycasts {
		if a.presence == gate.Announced {
			out = append(out, Heir{Detached: gate.Detached{Address: address, Link: a.link, Anycast: true}, VIP: a.vip})
		}
	}
	return out
}
