package cluster

import (
	"context"
	"errors"
	"net"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/cluster/gossip"
	"github.com/lbnode/lbnode/test/testenv"
)

func TestTransfer(t *testing.T) {
	t.Parallel()
	all := three(t)
	leader := leaderOf(t, all)
	rest := others(all, leader)
	must(t, rest[0].Transfer(t.Context(), rest[1].ID())) // a follower forwards the request to the leader
	if got := leaderOf(t, all); got != rest[1] {
		t.Errorf("leader = %s, want %s", got.ID(), rest[1].ID())
	}
	all[0].propose("after the first transfer")
	must(t, rest[1].Transfer(t.Context(), "")) // an empty ID selects any other voter
	eventually(t, "somebody else leads", func() bool { l := leaderOf(t, all); return l != rest[1] })
	all[0].propose("after the second transfer")
	must(t, all[0].Transfer(t.Context(), leaderOf(t, all).ID())) // a transfer to the current leader is a no-op
	wantError(t, all[0].Transfer(t.Context(), "nobody"), ErrUnknownNode)
}

func TestTransfer_deadTarget(t *testing.T) {
	t.Parallel()
	all := three(t)
	leader := leaderOf(t, all)
	rest := others(all, leader)
	rest[0].kill()
	for range 3 { // repeat, because Raft would hang if it got two transfer requests for a dead node
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		wantError(t, leader.Transfer(ctx, rest[0].ID()), ErrNotSafe, rest[0].ID())
		cancel()
		leader.propose("x")
	}
	if !leader.IsLeader() {
		t.Error("the leader has lost its place")
	}
}

func TestTransfer_alone(t *testing.T) {
	t.Parallel()
	m := single(t, "a")
	m.propose("x")
	wantError(t, m.Transfer(t.Context(), ""), ErrNotSafe)
}

func TestTransfer_underLoad(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	all := three(t)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan int)
	for _, m := range all {
		go func() {
			n := 0
			for ; ctx.Err() == nil; n++ {
				if _, _, err := m.Propose(context.Background(), []byte("x")); err != nil && !errors.Is(err, ErrOutcomeUnknown) {
					t.Errorf("Propose: %v", err)
				}
			}
			done <- n
		}()
	}
	for i := range 10 {
		tctx, cancel := context.WithTimeout(ctx, slowdown*10*time.Second)
		if err := all[i%3].Transfer(tctx, ""); err != nil && !errors.Is(err, ErrOutcomeUnknown) && !errors.Is(err, ErrBusy) {
			t.Errorf("Transfer: %v", err)
		}
		cancel()
	}
	cancel()
	for range all {
		if n := <-done; n == 0 {
			t.Error("a node could not write at all")
		}
	}
	sameState(t, all)
}

func TestRemove_follower(t *testing.T) {
	t.Parallel()
	all := three(t)
	leader := leaderOf(t, all)
	rest := others(all, leader)
	must(t, rest[0].Remove(t.Context(), rest[1].ID(), false))
	wantError(t, rest[1].failure(), ErrRemoved, rest[1].ID(), "move "+rest[1].cfg.DataDir+" aside")
	waitVoters(t, []*member{leader, rest[0]}, slices.Sorted(slices.Values([]string{leader.ID(), rest[0].ID()}))...)
	rest[0].propose("by two")
	wantError(t, leader.Remove(t.Context(), rest[1].ID(), false), ErrUnknownNode)
	must(t, rest[1].Stop(t.Context()))
	_, err := tryPrepare(t, rest[1].cfg)
	wantError(t, err, ErrRemoved, identityFile, rest[1].cfg.DataDir, "--join")
}

func TestRemove_leader(t *testing.T) {
	t.Parallel()
	all := three(t)
	leader := leaderOf(t, all)
	rest := others(all, leader)
	must(t, rest[0].Remove(t.Context(), leader.ID(), false))
	wantError(t, leader.failure(), ErrRemoved)
	leaderOf(t, rest)
	rest[1].propose("by the rest")
	sameState(t, rest)
}

// A node that is removed while it is stopped finds out when it restarts.
func TestRemove_whileDown(t *testing.T) {
	t.Parallel()
	all := three(t)
	leader := leaderOf(t, all)
	rest := others(all, leader)
	gone := rest[1]
	gone.kill()
	must(t, rest[0].Remove(t.Context(), gone.ID(), false))
	gone = gone.again(func(c *Config) { c.Addr = testenv.Addr(t) }) // use a new address, so that the node misses the leader's removal notification
	wantError(t, gone.failure(), ErrRemoved, "no longer lists node "+gone.ID())
	rest[0].propose("undisturbed")
}

func TestRemove_notSafe(t *testing.T) {
	t.Parallel()
	all := three(t)
	leader := leaderOf(t, all)
	rest := others(all, leader)
	rest[0].kill()
	eventually(t, "the dead node is noticed", func() bool { return !leader.live(rest[0].ID()) })
	err := leader.Remove(t.Context(), rest[1].ID(), false)
	wantError(t, err, ErrNotSafe, "needs 2 of 2 voters, but only 1 can be reached", "unreachable: "+rest[0].ID())
	must(t, leader.safeToRemove(rest[1].ID(), true, time.Now())) // force overrides the check
	leader.propose("still here")
	must(t, leader.Remove(t.Context(), rest[0].ID(), false)) // removing the dead node is safe
	leader.propose("by two")
	must(t, leader.Remove(t.Context(), rest[1].ID(), false))
	wantError(t, leader.Remove(t.Context(), leader.ID(), true), ErrNotSafe, "last voter")
	leader.propose("alone")
}

// holdPoll makes m wait for a poll of the member that never ends, as if the member's host had lost power.
func (m *member) holdPoll(id string) {
	m.t.Helper()
	eventually(m.t, "a poll of "+id+" begins", func() bool { return m.peers.begin(id, m.book.lookup(id)) == nil })
}

// A voter whose poll has not timed out yet must not count toward the majority that remains.
func TestRemove_voterJustDied(t *testing.T) {
	t.Parallel()
	all := three(t)
	leader := leaderOf(t, all)
	rest := others(all, leader)
	dead, healthy := rest[0], rest[1]
	leader.holdPoll(dead.ID())
	dead.kill()
	wantError(t, leader.CheckRemove(t.Context(), healthy.ID()), ErrNotSafe, dead.ID())
	wantError(t, leader.Remove(t.Context(), healthy.ID(), false), ErrNotSafe, dead.ID())
	wantError(t, leader.Leave(t.Context()), ErrNotSafe, dead.ID())
	leader.propose("still here")
}

// A new member that stops responding must not become a voter while its poll has not timed out yet.
func TestReadyToVote_silentMember(t *testing.T) {
	t.Parallel()
	a := single(t, "a")
	b := raft.Server{ID: "b", Suffrage: raft.Nonvoter}
	first := time.Now().Add(-2 * a.timing.Stabilize)
	ready := func(last time.Time) bool {
		n := &Node{timing: a.timing}
		n.raft.Store(a.raft.Load())
		for _, seen := range []time.Time{first, last} {
			n.peers.begin("b", "b:7946")
			n.peers.end("b", "b:7946", nodeStatus{Phase: disk.PhaseMember}, true, seen)
		}
		n.peers.begin("b", "b:7946")
		return n.readyToVote(b)
	}
	if !ready(time.Now()) {
		t.Error("a member that keeps responding is not promoted")
	}
	if ready(first) {
		t.Error("a member that responded only at first is promoted")
	}
}

func TestLeave(t *testing.T) {
	t.Parallel()
	all := three(t)
	leader := leaderOf(t, all)
	rest := others(all, leader)
	must(t, leader.Leave(t.Context()))
	wantError(t, leader.failure(), ErrRemoved, "asked to leave")
	must(t, leader.Stop(t.Context()))
	next := leaderOf(t, rest)
	next.propose("by two")
	follower := others(rest, next)[0]
	must(t, follower.Leave(t.Context()))
	wantError(t, follower.failure(), ErrRemoved)
	next.propose("alone")
	wantError(t, next.Leave(t.Context()), ErrNotSafe)
	next.propose("still alone")
}

func TestMembers_deadNodeDoesNotBlock(t *testing.T) {
	t.Parallel()
	all := three(t)
	leader := leaderOf(t, all)
	dead := others(all, leader)[0]
	changes := leader.Changes()
	dead.kill()
	eventually(t, "the dead node is shown", func() bool {
		members, s := leader.Members(), leader.Status()
		i := slices.IndexFunc(members, func(m Member) bool { return m.ID == dead.ID() })
		return members[i].Status != "alive" && members[i].API == dead.ID()+":9080" && !s.Healthy && s.LiveVoters == 2 && s.FailureTolerance == 0
	})
	// Listen on the dead node's address to check that Members and Status do not connect to it. Only Raft, gossip and
	// the status poll may do so.
	l, err := net.Listen("tcp", dead.Addr().String())
	must(t, err)
	accepted := make(chan int)
	go func() {
		n := 0
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			n++
			c.Close()
		}
		accepted <- n
	}()
	const looks = 2000
	for range looks {
		leader.Members()
		leader.Status()
	}
	l.Close()
	if n := <-accepted; n >= looks {
		t.Errorf("%d calls of Members and Status made %d connections to the dead node", looks, n)
	}
	select {
	case <-changes:
	case <-time.After(testTimeout):
		t.Error("no change was announced")
	}
	if got := leader.Live(); len(got) != 2 || slices.Contains(got, dead.ID()) {
		t.Errorf("Live() = %v", got)
	}
}

func TestMemberStatus(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		heard     gossip.Status
		live, met bool
		want      string
	}{
		{gossip.Alive, true, true, "alive"},
		{gossip.Dead, true, true, "alive"},
		{"", true, true, "alive"},
		{gossip.Left, true, true, "alive"},
		{gossip.Alive, false, true, "suspect"},
		{gossip.Alive, false, false, "alive"},
		{gossip.Suspect, false, true, "suspect"},
		{gossip.Dead, false, true, "dead"},
		{gossip.Left, false, true, "left"},
		{"", false, false, "dead"},
	} {
		if got := memberStatus(tc.heard, tc.live, tc.met); got != tc.want {
			t.Errorf("memberStatus(%q, %v, %v) = %q, want %q", tc.heard, tc.live, tc.met, got, tc.want)
		}
	}
}

func TestSetMeta_draining(t *testing.T) {
	t.Parallel()
	all := three(t)
	m := all[1].states.currentMeta()
	m.Draining = true
	must(t, all[1].SetMeta(m))
	eventually(t, "all see that b is draining", func() bool {
		for _, n := range all {
			for _, o := range n.Members() {
				if o.Draining != (o.ID == "b") {
					return false
				}
			}
		}
		return true
	})
}

// kvState is a grow-only set of strings.
type kvState struct {
	ch chan string
}

func (s kvState) MarshalBinary() ([]byte, error) { return nil, nil }
func (s kvState) Merge(b []byte) error {
	select {
	case s.ch <- string(b):
	default:
	}
	return nil
}

func TestAddState_beforeTheCluster(t *testing.T) {
	t.Parallel()
	a := prepare(t, testConfig(t, "a"))
	got := kvState{make(chan string, 100)}
	a.AddState("words", got)
	a.start()
	a.waitJoined()
	b := join(t, "b", a)
	send := b.AddState("words", kvState{make(chan string, 100)})
	send([]byte("nobody hears this"))
	waitVoters(t, []*member{a, b}, "a", "b")
	eventually(t, "a hears b", func() bool {
		send([]byte("hello"))
		select {
		case w := <-got.ch:
			return w == "hello"
		default:
			return false
		}
	})
}

// A membership change that is based on an outdated configuration must be rejected.
func TestChange_stalePrevious(t *testing.T) {
	t.Parallel()
	all := three(t)
	leader := leaderOf(t, all)
	prev := leader.store.ConfIndex()
	rest := others(all, leader)
	must(t, leader.Remove(t.Context(), rest[0].ID(), false))
	err := leader.changeConfiguration(t.Context(), func(r *raft.Raft, limit time.Duration) raft.Future {
		return r.RemoveServer(raft.ServerID(rest[1].ID()), prev, limit)
	})
	wantError(t, err, ErrBusy)
	if now := leader.store.ConfIndex(); now <= prev {
		t.Errorf("the index of the configuration went from %d to %d", prev, now)
	}
}

// A node that is removed before it notices that it has joined must stop instead of being added again. A full disk keeps
// the node from storing the log entry that adds it.
func TestRemove_whileJoining(t *testing.T) {
	t.Parallel()
	a := single(t, "a")
	a.propose("x")
	cfg := testConfig(t, "b")
	cfg.Join, cfg.Reserve, cfg.freeSpace = []string{a.Advertise()}, testReserve, (&fakeDisk{}).free
	b := start(t, cfg)
	eventually(t, "b is added", func() bool { return len(a.servers()) == 2 })
	b.kill()
	must(t, a.Remove(t.Context(), "b", false))
	b = b.again(func(cfg *Config) { cfg.Addr = testenv.Addr(t) }) // use a new address, so that the node misses the leader's removal notification
	wantError(t, b.failure(), ErrRemoved, "joining")
	if got := a.MemberIDs(); len(got) != 1 {
		t.Errorf("members = %v, want only a", got)
	}
}

func TestRemove_rightAfterADeath(t *testing.T) {
	t.Parallel()
	all := three(t)
	leader := leaderOf(t, all)
	rest := others(all, leader)
	rest[0].kill()
	leader.refreshPeers(t.Context()) // poll again, because the killed node may have answered the previous poll
	wantError(t, leader.CheckRemove(t.Context(), rest[1].ID()), ErrNotSafe, rest[0].ID())
}

func TestStop_whileJoining(t *testing.T) {
	t.Parallel()
	a := single(t, "a")
	for _, id := range []string{"b", "c", "d"} {
		cfg := testConfig(t, id)
		cfg.Join, cfg.NonVoter = []string{a.Advertise()}, true
		m := start(t, cfg)
		for begun := time.Now(); m.ClusterID() == "" && time.Since(begun) < testTimeout; {
			runtime.Gosched() // spin, so that the node is killed just as it starts Raft
		}
		m.kill()
		if r := m.raft.Load(); r != nil && r.State() != raft.Shutdown {
			t.Errorf("Raft of %s is %s after the stop", id, r.State())
		}
	}
}
