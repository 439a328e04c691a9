package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// A follower installs a snapshot and responds too late to the next entry, so the leader resends that entry. The
// follower must accept it, although the preceding entry exists only in its snapshot.
func TestSnapshot_answerLost(t *testing.T) {
	t.Parallel()
	wires := newFaultNet()
	cfg := testConfig(t, "a")
	cfg.TrailingLogs, cfg.Timing.RPC = 4, 200*time.Millisecond*slowdown
	wires.attach(&cfg)
	a := start(t, cfg)
	wires.locate("a", a.Advertise())
	a.waitJoined()
	cfg = testConfig(t, "b")
	cfg.Join, cfg.NonVoter = []string{a.Advertise()}, true // b is a non-voter, so node a can commit without it
	b, fault := withFaults(t, cfg)
	wires.locate("b", b.Advertise())
	b.start()
	b.waitJoined()

	wires.split([]string{"a"}, []string{"b"})
	for i := range 100 { // more entries than fit in one request
		a.propose(fmt.Sprint(i))
	}
	must(t, a.raft.Load().Snapshot().Error())
	wires.heal()
	// Raft records the snapshot's index only after it has restored the state machine.
	eventually(t, "node b has installed the snapshot", func() bool {
		return lastSnapshot(b.raft.Load()) == lastSnapshot(a.raft.Load())
	})
	sameState(t, []*member{a, b})

	fault <- func() error { <-time.After(2 * a.timing.RPC); return nil }
	a.propose("answered too late")
	sameState(t, []*member{a, b})
}

// A deposed leader that catches up from a snapshot must drop the entries that it never committed. If it kept them and
// became the leader again, it could send them to a lagging follower as committed entries.
func TestSnapshot_dropsUncommittedEntries(t *testing.T) {
	t.Parallel()
	wires := newFaultNet()
	all := wires.three(t)
	deposed := leaderOf(t, all)
	rest := others(all, deposed)
	wires.split([]string{deposed.ID()}, []string{rest[0].ID(), rest[1].ID()})
	lost := &raft.Log{Index: deposed.raft.Load().LastIndex() + 1}
	if err := deposed.raft.Load().Apply([]byte("never committed"), 0).Error(); err == nil {
		t.Fatal("the isolated leader committed an entry")
	}
	if err := deposed.store.GetLog(lost.Index, lost); err != nil {
		t.Skipf("the leader stepped down before it stored the entry: %v", err)
	}

	leader := leaderOf(t, rest)
	for i := range 100 { // more entries than fit in one request
		leader.propose(fmt.Sprint(i))
	}
	sameState(t, rest)
	for _, m := range rest {
		r := m.raft.Load()
		cfg := r.ReloadableConfig()
		cfg.TrailingLogs = 4
		must(t, r.ReloadConfig(cfg))
		must(t, r.Snapshot().Error())
	}
	wires.heal()
	leader.propose("after the snapshot")
	sameState(t, all)

	var kept raft.Log
	if err := deposed.store.Log.GetLog(lost.Index, &kept); err == nil && string(kept.Data) == "never committed" {
		t.Errorf("the log still has the uncommitted entry %d", lost.Index)
	}
}

// slowConn delays large messages.
type slowConn struct {
	net.Conn
	large func()
}

func (c *slowConn) Write(b []byte) (int, error) {
	if len(b) > 4096 {
		c.large()
	}
	return c.Conn.Write(b)
}

// A member must catch up even if it takes its own snapshot while the leader sends it a newer one. In that case, Raft
// treats the member's older snapshot as the latest, and rejects the entries that follow the leader's snapshot.
func TestSnapshot_madeMeanwhile(t *testing.T) {
	t.Parallel()
	wires := newFaultNet()
	var slow atomic.Bool
	comes, goOn := make(chan struct{}), make(chan struct{})
	cfg := testConfig(t, "a")
	cfg.TrailingLogs = 4
	wires.attach(&cfg)
	dial := cfg.dial
	cfg.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return &slowConn{c, func() {
			if slow.CompareAndSwap(true, false) {
				close(comes)
				<-goOn
			}
		}}, nil
	}
	a := start(t, cfg)
	wires.locate("a", a.Advertise())
	a.waitJoined()
	cfg = testConfig(t, "b")
	cfg.Join, cfg.NonVoter = []string{a.Advertise()}, true
	b := start(t, cfg)
	wires.locate("b", b.Advertise())
	b.waitJoined()
	a.propose("early")
	sameState(t, []*member{a, b})

	wires.split([]string{"a"}, []string{"b"})
	for i := range 20 {
		a.propose(fmt.Sprint(i, strings.Repeat(" much", 1000)))
	}
	must(t, a.raft.Load().Snapshot().Error())
	slow.Store(true)
	wires.heal()
	<-comes
	made := b.raft.Load().Snapshot()
	eventually(t, "the member makes a snapshot", func() bool { return b.fsm.saved.Load() > 0 })
	close(goOn)
	must(t, made.Error())
	a.propose("last")
	sameState(t, []*member{a, b})
}

// dyingConn simulates a machine that dies in the middle of a large message. The peer receives nothing more, not even a
// close.
type dyingConn struct {
	net.Conn
	left *atomic.Int64 // bytes to send before dying
	dead atomic.Bool
}

func (c *dyingConn) Write(b []byte) (int, error) {
	if len(b) > 4096 && c.left.Add(int64(-len(b))) < 0 {
		c.dead.Store(true)
	}
	if c.dead.Load() {
		return 0, errors.New("this machine is dead")
	}
	return c.Conn.Write(b)
}

func (c *dyingConn) Close() error {
	if c.dead.Load() {
		return nil
	}
	return c.Conn.Close()
}

// The leader vanishes while it sends a snapshot. The receiving node must not stay blocked.
func TestSnapshot_leaderGone(t *testing.T) {
	t.Parallel()
	var left atomic.Int64
	left.Store(1 << 40)
	cfg := testConfig(t, "a")
	cfg.TrailingLogs = 4
	cfg.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		var d net.Dialer
		c, err := d.DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { _ = c.Close() })
		return &dyingConn{Conn: c, left: &left}, nil
	}
	a := start(t, cfg)
	a.waitJoined()
	for i := range 20 {
		a.propose(fmt.Sprint(i, strings.Repeat(" much", 10_000)))
	}
	must(t, a.raft.Load().Snapshot().Error())

	left.Store(300_000) // die partway through the 1 MB snapshot
	cfg = testConfig(t, "b")
	cfg.Join, cfg.NonVoter, cfg.Timing.RPC = []string{a.Advertise()}, true, 500*time.Millisecond*slowdown
	b := start(t, cfg)
	eventually(t, "the snapshot is cut short", func() bool { return left.Load() < 0 })
	left.Store(1 << 40) // let the next snapshot transfer complete, as if a new leader had taken over
	b.waitJoined()
	sameState(t, []*member{a, b})
}

// TestInbox_oldSnapshot checks how a node handles a snapshot that it has already applied.
func TestInbox_oldSnapshot(t *testing.T) {
	t.Parallel()
	a := single(t, "a")
	index := a.propose("newer")
	r := a.raft.Load()
	eventually(t, "Raft counts the entry as applied", func() bool { return r.AppliedIndex() >= index })
	out := make(chan raft.RPC, 1)
	keyring := &inbox{out: out, log: a.store.Log, raft: a.raft.Load, stallTimeout: time.Minute, done: a.ctx.Done()}
	for _, tc := range []struct {
		name      string
		last      uint64
		term      uint64
		installed bool
	}{
		{"known", index - 1, r.CurrentTerm(), false},
		{"all known", index, r.CurrentTerm(), false},
		{"news", index + 1, r.CurrentTerm(), true},
		{"by an old leader, which Raft refuses", index, r.CurrentTerm() - 1, true},
	} {
		answer, body := make(chan raft.RPCResponse, 1), strings.NewReader("state")
		if tc.installed {
			go func() { rpc := <-out; rpc.Respond("asked Raft", nil) }()
		}
		keyring.deliver(raft.RPC{
			Command: &raft.InstallSnapshotRequest{Term: tc.term, LastLogIndex: tc.last, Size: 5}, Reader: body, RespChan: answer,
		})
		got := <-answer
		known, ok := got.Response.(*raft.InstallSnapshotResponse)
		if ok == tc.installed || got.Error != nil || ok && (!known.Success || known.Term != tc.term || body.Len() > 0) {
			t.Errorf("%s: %+v, %d bytes left unread", tc.name, got, body.Len())
		}
	}
}

// skipApplied must cap the commit index at the end of the request, because later log entries may be uncommitted entries
// from another leader.
func TestInbox_skipApplied(t *testing.T) {
	t.Parallel()
	a := single(t, "a")
	for i := range 10 {
		a.propose(fmt.Sprint(i))
	}
	known, store := a.raft.Load().AppliedIndex(), raft.NewInmemStore() // an empty log store
	keyring := &inbox{log: store, raft: a.raft.Load, done: a.ctx.Done()}
	entries := func(from, to uint64) (list []*raft.Log) {
		for i := from; i <= to; i++ {
			list = append(list, &raft.Log{Index: i, Term: 1})
		}
		return list
	}
	for _, tc := range []struct{ last, commit, left uint64 }{
		{known, known, 0},
		{known + 2, known + 2, 2},
	} {
		got := keyring.skipApplied(&raft.AppendEntriesRequest{
			PrevLogEntry: known - 3, PrevLogTerm: 1, Entries: entries(known-2, tc.last), LeaderCommitIndex: known + 100,
		})
		if got.PrevLogEntry != 0 || uint64(len(got.Entries)) != tc.left || got.LeaderCommitIndex != tc.commit {
			t.Errorf("entries to %d: %+v, want %d entries and %d committed", tc.last, got, tc.left, tc.commit)
		}
	}
}

func TestLimitRequest(t *testing.T) {
	t.Parallel()
	entry := func(size int) *raft.Log { return &raft.Log{Data: make([]byte, size)} }
	for _, tc := range []struct {
		entries []*raft.Log
		want    int
	}{
		{nil, 0},
		{[]*raft.Log{entry(10), entry(10)}, 2},
		{[]*raft.Log{entry(4 << 20), entry(10)}, 1}, // the first entry is sent even if it exceeds the size limit
		{[]*raft.Log{entry(600_000), entry(400_000), entry(600_000)}, 2},
	} {
		req := raft.AppendEntriesRequest{PrevLogEntry: 7, Entries: tc.entries, LeaderCommitIndex: 50}
		if limitRequest(&req); len(req.Entries) != tc.want || req.LeaderCommitIndex != 7+uint64(tc.want) {
			t.Errorf("%d of %d entries go at once and %d is committed, want %d entries", len(req.Entries), len(tc.entries), req.LeaderCommitIndex, tc.want)
		}
	}
}
