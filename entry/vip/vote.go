package vip

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

var (
	errNotVoting = errors.New("this process does not take part in the leases at the moment")
	errRestarted = errors.New("another process with this node ID sent a heartbeat a moment ago")
)

// receipt holds a heartbeat's arrival time and the current voter sets. The voter sets must be read after the arrival
// time is recorded. Otherwise, a reply could pair a lease grant with a voter set that was already outdated when the
// lease was granted.
type receipt struct {
	now   time.Duration
	index uint64
	sets  [][]string
}

// Answer handles a heartbeat from another node and returns the encoded reply. The caller must have authenticated the
// node ID.
func (k *Keeper) Answer(node string, beat []byte) ([]byte, error) {
	b, err := k.decodeBeat(node, beat)
	if errors.Is(err, errUnknownContent) {
		return encode(reply{Unknown: true}), nil
	}
	if err != nil {
		return nil, fmt.Errorf("decode heartbeat: %w", err)
	}
	at := receipt{now: k.cfg.Now()}
	at.index, at.sets = k.cfg.Peers.VoterSet()
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.dormant || k.isTwin(at.now) || node == k.cfg.Node {
		return nil, errNotVoting
	}
	switch ok, twin := k.roster.admit(at.now, node, b.Process); {
	case twin:
		return encode(reply{Twin: true}), nil
	case !ok:
		return nil, errRestarted
	}
	if s := k.table.Nodes[node]; s == nil || s.Beat.Ready != b.Ready || len(s.Beat.Holds) != len(b.Holds) || len(s.Beat.Released) != len(b.Released) {
		defer k.wakeUp()
	}
	r := k.handleBeat(node, b, at)
	if isPacked(beat) {
		return packReply(r), nil
	}
	return encode(r), nil
}

// handleBeat records a heartbeat, which may be this node's own, and votes on its lease requests.
func (k *Keeper) handleBeat(node string, b Beat, at receipt) reply {
	now, owner := at.now, cmp.Or(b.Process, node)
	k.table.observe(now, node, b)
	if k.voter.Voters == 0 { // a holder stretches its lease while voters restart, which must not prolong their wait
		k.voter.ObserveVoters(now, at.index)
	}
	b.cover(&k.voter.LongestBy)
	k.voter.Longest = k.voter.LongestBy.Longest()
	k.saveLimit(now)
	for _, c := range b.Released {
		k.voter.Release(now, owner, b.complete(c))
	}
	r := reply{Index: at.index, Voters: at.sets, Grants: make([]Answer, len(b.Asks)), Bids: make([]Answer, len(b.Bids)), Bystander: k.bystander()}
	if len(at.sets) == 0 || b.Process == "" && b.Lasts > k.voter.LimitBy.Usual {
		return r // this node has lost its log, or the sender would not understand a shorter grant
	}
	k.voter.ObserveVoters(now, at.index)
	r.Age, r.Settling = k.electorate.age(now, at.index), max(k.voter.Settled-now, 0)
	r.Usual = k.voter.LongestBy.Usual
	r.Sooner = r.Settling - max(k.voter.SettledBy.Usual-now, 0)
	for i, c := range b.Asks {
		r.Grants[i] = k.voter.Ask(now, owner, b.complete(c))
	}
	for i, c := range b.Bids {
		if k.configured[c.Address] { // a bidder that cannot apply the log does not know that an address was deleted
			r.Bids[i] = k.voter.Bid(now, owner, c)
		}
	}
	return r
}

// observe records a heartbeat, unless a later one has overtaken it.
func (t *Table) observe(now time.Duration, node string, b Beat) {
	s := t.Nodes[node]
	if s == nil {
		s = &Seen{Since: now}
		t.Nodes[node] = s
	}
	if b.Process == s.Beat.Process && b.Sent < s.Beat.Sent {
		return
	}
	if now-s.heardUntil() > silenceTimeout || !s.Beat.Ready || s.Beat.Impaired != "" && b.Impaired == "" {
		s.Since = now
	}
	if b.Impaired != "" {
		b.Ready, b.Why = true, ""
		if s.Beat.Impaired == "" {
			s.noteLoss(now)
		}
	}
	s.At, s.Beat = now, b
}

// cover raises l to the leases that the sender of b may request.
func (b Beat) cover(l *Lengths) {
	l.Usual = max(l.Usual, cmp.Or(b.Usual, b.Lasts))
	if b.Lasts <= l.Usual {
		return
	}
	for _, c := range slices.Concat(b.Asks, b.Bids) {
		l.Raise(c.Address, c.Lasts)
	}
	if b.Lasts > l.Longest() { // this node has not applied the setting yet, so it may be that of any address
		l.Usual = b.Lasts
	}
}

// updateLongest lets the voter forget lease durations that no member uses anymore.
func (k *Keeper) updateLongest(v *state.View, now time.Duration) {
	l := Lengths{Usual: Lease}
	longest := Lease
	for _, s := range k.table.Nodes {
		l.Usual = max(l.Usual, cmp.Or(s.Beat.Usual, s.Beat.Lasts))
		longest = max(longest, s.Beat.Lasts)
	}
	for vip := range v.VIPs() {
		if vip.Lease != 0 { // the usual length includes the slack of nodes without eBPF
			l.Raise(vip.IP(), min(leaseOf(vip)+l.Usual-Lease, max(longest, leaseOf(vip))))
		}
	}
	for _, s := range k.table.Nodes {
		s.Beat.cover(&l)
	}
	k.voter.coverGrants(now, &l)
	if now < k.forgetful {
		l = l.combine(k.cfg.Remembered, longer)
	}
	k.voter.LongestBy = l
	k.voter.Longest = l.Longest()
}

// handleReply processes a member's reply to heartbeat b.
func (k *Keeper) handleReply(node string, b Beat, r reply) {
	now := k.cfg.Now()
	if r.Twin {
		if !k.isTwin(now) {
			k.cfg.Log.Error("an older process runs under this node's name, so this one holds no virtual address and grants no lease", "told_by", node)
		}
		k.twinAt = now
		return
	}
	k.electorate.record(node, voterReport{
		at: now, until: now + max(b.Lasts, Lease), index: r.Index, sets: r.Voters, age: r.Age,
		settled: now + r.Settling, sooner: r.Sooner, longest: r.Usual, grace: min(now-b.Sent, lateGrace),
	})
	for i, a := range r.Grants[:min(len(r.Grants), len(b.Asks))] {
		k.handleAnswer(node, b.Asks[i], a, b.Sent)
	}
	for i, a := range r.Bids[:min(len(r.Bids), len(b.Bids))] {
		k.handleAnswer(node, b.Bids[i], a, b.Sent)
	}
}

// handleAnswer processes a voter's answer to request c, which was sent at time asked.
func (k *Keeper) handleAnswer(voter string, c Claim, a Answer, asked time.Duration) {
	h := k.holds[c.Address]
	if h == nil {
		return
	}
	h.lease.grant(voter, c, a, asked)
	switch {
	case a.Older:
		h.announceAgain(k.cfg.Now())
	case a.Wait > 0:
		h.deferredAt = k.cfg.Now()
	case a.Stale && c.Epoch == h.lease.epoch && c.Try == h.lease.try:
		h.stale, h.yields = true, h.yields || h.kept
	}
}

// maxWait is how long a planned move may leave an address unanswered while the new holder waits for its lease.
const maxWait = time.Second

// waits reports whether this node would have to wait longer than maxWait for a lease that no other node has: for any
// address, and for those without a lease setting.
func (k *Keeper) waits(now time.Duration) (some, usual bool) {
	grantsAll := func(n voterReport) bool { return n.recent(now) && n.settled < now+maxWait }
	grantsUsual := func(n voterReport) bool { return n.recent(now) && n.settled-n.sooner < now+maxWait }
	waitsFor := func(longest time.Duration, grants func(voterReport) bool) bool {
		return longest > Lease && (!k.electorate.settled(now+maxWait, longest) || !k.electorate.majority(now, grants))
	}
	return waitsFor(k.voter.Longest, grantsAll), waitsFor(k.voter.LongestBy.Usual, grantsUsual)
}

// waitsFor reports whether the sender of b could not get the lease of an address within maxWait.
func (b Beat) waitsFor(v *state.VIP) bool { return b.Waits && (!b.OnlyLong || leaseOf(v) > Lease) }

// Settling returns for how long this node grants no new lease, or 0 if that time is too short to matter. Other voters
// should not be restarted meanwhile.
func (k *Keeper) Settling() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if left := k.voter.Settled - k.cfg.Now(); left > maxWait {
		return left
	}
	return 0
}
