package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// A command is rejected until the one member that does not support it is upgraded. This holds while that member is
// down, and across leader changes and restarts. Commands that all members support still succeed.
func TestPropose_oldMember(t *testing.T) {
	t.Parallel()
	requires := func(cmd []byte) uint8 {
		if strings.HasPrefix(string(cmd), "new ") {
			return 2
		}
		return 1
	}
	made := func(id string, proto uint8, by ...*member) *member {
		cfg := testConfig(t, id)
		cfg.CommandProtocol, cfg.Meta.Proto = requires, [2]uint8{1, proto}
		for _, m := range by {
			cfg.Join = append(cfg.Join, m.Advertise())
		}
		return start(t, cfg)
	}
	a := made("a", 2)
	a.waitJoined()
	a.propose("new alone")
	b, c := made("b", 2, a), made("c", 1, a)
	all := []*member{a, b, c}
	waitVoters(t, all, "a", "b", "c")

	refused := func(m *member, cmd string) {
		t.Helper()
		var err error
		eventually(t, "there is a leader to refuse", func() bool {
			_, _, err = m.Propose(t.Context(), []byte(cmd))
			return !errors.Is(err, ErrNoLeader)
		})
		wantError(t, err, ErrOldMember, "protocol 2", "c (")
		for _, name := range []string{"a (", "b ("} {
			if strings.Contains(err.Error(), name) {
				t.Errorf("%q names a node that is new enough", err)
			}
		}
	}
	for _, m := range all {
		refused(m, "new by "+m.ID())
		m.propose("old by " + m.ID())
	}
	c.kill()
	refused(a, "new without c")
	// Restart both nodes, so that they know only what is on disk.
	a.kill()
	b.kill()
	a, b = a.again(nil), b.again(nil)
	refused(a, "new after a restart")
	a.propose("old after a restart")
	c = c.again(func(cfg *Config) { cfg.Meta.Proto = [2]uint8{1, 2} })
	eventually(t, "all are new", func() bool { return a.Understands(2) && b.Understands(2) && c.Understands(2) })
	c.propose("new in the end")
	all = []*member{a, b, c}
	sameState(t, all)
	for _, cmd := range a.fsm.list() {
		if strings.HasPrefix(cmd, "new ") && cmd != "new alone" && cmd != "new in the end" {
			t.Errorf("%q was committed", cmd)
		}
	}
}

// A newer follower must not forward a command to an older leader that does not support it.
func TestPropose_oldLeader(t *testing.T) {
	t.Parallel()
	old := testConfig(t, "a")
	old.Meta.Proto = [2]uint8{1, 1}
	a := start(t, old)
	a.waitJoined()
	cfg := testConfig(t, "b")
	cfg.Join, cfg.NonVoter = []string{a.Advertise()}, true // b cannot vote, so node a stays the leader
	cfg.CommandProtocol, cfg.Meta.Proto = func(cmd []byte) uint8 { return 1 + uint8(strings.Count(string(cmd), "new")) }, [2]uint8{1, 2}
	b := start(t, cfg)
	b.waitJoined()
	_, _, err := b.Propose(t.Context(), []byte("new for an old leader"))
	wantError(t, err, ErrOldMember, "protocol 2", "upgrade a")
	b.propose("as ever")
	sameState(t, []*member{a, b})
	if got := a.fsm.list(); slices.Contains(got, "new for an old leader") {
		t.Errorf("the old leader has committed what it does not understand: %q", got)
	}
}

// The cluster remembers the protocol version that a dead member last reported, even after the other nodes restart, so
// commands of that version are still accepted.
func TestPropose_newMemberDead(t *testing.T) {
	t.Parallel()
	made := func(id string, by ...*member) *member {
		cfg := testConfig(t, id)
		cfg.CommandProtocol, cfg.Meta.Proto = func([]byte) uint8 { return 2 }, [2]uint8{1, 2}
		for _, m := range by {
			cfg.Join = append(cfg.Join, m.Advertise())
		}
		return start(t, cfg)
	}
	a := made("a")
	a.waitJoined()
	b, c := made("b", a), made("c", a)
	waitVoters(t, []*member{a, b, c}, "a", "b", "c")
	eventually(t, "it is on every disk what c understands", func() bool {
		for _, m := range []*member{a, b} {
			onDisk := openAddressBook(m.dir.File(peersFile), m.ID(), m.Node.log)
			if onDisk.protocolOf("c") != 2 {
				return false
			}
		}
		return true
	})
	for _, m := range []*member{c, b, a} {
		m.kill()
	}
	a, b = a.again(nil), b.again(nil)
	a.propose("without c")
	b.propose("without c again")
}

// A node cannot join if the state requires a newer protocol than it supports. TestPropose_oldMember covers the case in
// which the old node is already a member.
func TestJoin_oldForTheState(t *testing.T) {
	t.Parallel()
	var needs atomic.Uint32
	cfg := testConfig(t, "a")
	cfg.SnapshotThreshold, cfg.TrailingLogs, cfg.Timing.SnapshotInterval = 8, 4, 10*time.Millisecond
	cfg.Meta.Proto, cfg.StateProtocol = [2]uint8{1, 2}, func() uint8 { return uint8(needs.Load()) }
	a := start(t, cfg)
	a.waitJoined()
	old := testConfig(t, "b")
	old.Join = []string{a.Advertise()}
	b := start(t, old)
	b.waitJoined()
	must(t, a.Remove(t.Context(), "b", false))

	needs.Store(2)
	for i := range 20 {
		a.propose(fmt.Sprint("new ", i))
	}
	eventually(t, "there is a snapshot", func() bool { return a.fsm.saved.Load() > 0 })
	late := testConfig(t, "c")
	late.Join = []string{a.Advertise()}
	c := start(t, late)
	wantError(t, c.failure(), ErrJoinRefused, "lbnode 1.0 supports command protocols up to 1", "requires 2", "upgrade node c")
	if c.fsm.list() != nil {
		t.Errorf("the refused node has %q", c.fsm.list())
	}
	c.kill()
	c = c.again(func(cfg *Config) { cfg.Meta.Proto = [2]uint8{1, 2} })
	c.waitJoined()
	sameState(t, []*member{a, c})
}

// The leader knows a new member's protocol version from its join request, before the first poll.
func TestJoin_recordsProtocol(t *testing.T) {
	t.Parallel()
	var leader atomic.Pointer[member]
	known := make(chan bool, 1)
	cfg := testConfig(t, "a")
	cfg.Meta.Proto = [2]uint8{1, 2}
	cfg.Added = func(context.Context, string) { known <- leader.Load().Understands(2) }
	cfg.Timing.Poll = time.Hour
	cfg.StateProtocol = func() uint8 { // imitate a poll round, which forgets non-members, at the start of each join request
		if a := leader.Load(); a != nil {
			a.pruneNonMembers(a.servers())
		}
		return 1
	}
	a := start(t, cfg)
	a.waitJoined()
	leader.Store(a)
	cfg = testConfig(t, "b")
	cfg.Join, cfg.Meta.Proto, cfg.NonVoter = []string{a.Advertise()}, [2]uint8{1, 2}, true
	start(t, cfg).waitJoined()
	if !<-known {
		t.Error("the leader takes the new member for an older version")
	}
}
