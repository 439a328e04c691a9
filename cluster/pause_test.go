package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/cluster/transport"
)

// badDisk makes every write of a node's log, term and vote call a function first.
type badDisk struct{ before atomic.Pointer[func() error] }

func (d *badDisk) set(f func() error) { d.before.Store(&f) }
func (d *badDisk) repair()            { d.before.Store(nil) }
func (d *badDisk) fail()              { d.set(func() error { return syscall.EIO }) }

// stall blocks writes until repair is called.
func (d *badDisk) stall() {
	d.set(func() error {
		for d.before.Load() != nil {
			time.Sleep(5 * time.Millisecond)
		}
		return nil
	})
}

type badBackend struct {
	disk.Backend
	*badDisk
}

func (b badBackend) write(f func() error) error {
	if before := b.before.Load(); before != nil {
		if err := (*before)(); err != nil {
			return err
		}
	}
	return f()
}

func (b badBackend) StoreLogs(logs []*raft.Log) error {
	return b.write(func() error { return b.Backend.StoreLogs(logs) })
}

func (b badBackend) Set(k, v []byte) error {
	return b.write(func() error { return b.Backend.Set(k, v) })
}

func (b badBackend) SetUint64(k []byte, v uint64) error {
	return b.write(func() error { return b.Backend.SetUint64(k, v) })
}

func startOn(t *testing.T, cfg Config, d *badDisk) *member {
	t.Helper()
	m := &member{t: t, cfg: cfg, fsm: &listFSM{}, log: &logBuffer{}}
	cfg.FSM, cfg.Logger = m.fsm, slog.New(slog.NewTextHandler(m.log, nil))
	var err error
	m.Node, err = newNode(cfg, func(s disk.Backend) disk.Backend { return badBackend{s, d} })
	must(t, err)
	t.Cleanup(func() { d.repair(); m.kill() })
	m.start()
	return m
}

// threeOnBadDisks starts three voters with the production limit for stalls.
func threeOnBadDisks(t *testing.T) (all []*member, disks map[*member]*badDisk) {
	t.Helper()
	disks = map[*member]*badDisk{}
	for _, id := range []string{"a", "b", "c"} {
		cfg, d := testConfig(t, id), new(badDisk)
		if cfg.Timing.StoreStall = DefaultTiming().StoreStall; len(all) > 0 {
			cfg.Join = []string{all[0].Advertise()}
		}
		m := startOn(t, cfg, d)
		m.waitJoined()
		all, disks[m] = append(all, m), d
	}
	waitVoters(t, all, "a", "b", "c")
	all[0].propose("before")
	return all, disks
}

// wantInTouch checks that m, whose disk has a fault, still knows the voters and exchanges RPCs with peer.
func wantInTouch(t *testing.T, m, peer *member, voters ...string) {
	t.Helper()
	eventually(t, m.ID()+" knows the voters", func() bool {
		_, sets := m.VoterSet()
		return len(sets) == 1 && slices.Equal(sets[0], voters) && slices.Equal(m.MemberIDs(), voters)
	})
	for _, pair := range [][2]*member{{m, peer}, {peer, m}} {
		pair[1].Handle("ping", func(context.Context, transport.Peer, []byte) ([]byte, error) { return nil, nil })
		eventually(t, "a call arrives", func() bool {
			_, err := pair[0].Call(t.Context(), pair[1].ID(), "ping", nil)
			return err == nil && slices.Contains(pair[0].Live(), pair[1].ID())
		})
	}
	if len(m.Failed()) > 0 {
		t.Fatalf("%s failed: %v", m.ID(), m.failure())
	}
}

var diskFaults = map[disk.FaultKind]func(*badDisk){disk.Stalled: (*badDisk).stall, disk.Failing: (*badDisk).fail}

func TestDiskFault_leader(t *testing.T) {
	t.Parallel()
	for kind, inject := range diskFaults {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			t.Parallel()
			all, disks := threeOnBadDisks(t)
			leader := leaderOf(t, all)
			rest, term := others(all, leader), <-leader.LeaderTerms()
			inject(disks[leader])
			_, _, err := leader.Propose(t.Context(), []byte("in doubt"))
			wantError(t, err, ErrOutcomeUnknown)
			eventually(t, "the term has ended", func() bool { return term.Ctx.Err() != nil })
			leaderOf(t, rest).propose("by the others")
			wantInTouch(t, leader, rest[0], "a", "b", "c")

			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			_, _, err = leader.Propose(ctx, []byte("rejected"))
			if !errors.Is(err, ErrNoLeader) || leader.DiskFault().Kind != kind {
				t.Errorf("Propose = %v with the fault %+v", err, leader.DiskFault())
			}
			wantError(t, rest[0].Transfer(t.Context(), leader.ID()), ErrNotSafe)
			wantError(t, rest[0].CheckRemove(t.Context(), rest[1].ID()), ErrNotSafe)

			disks[leader].repair()
			leader.propose("after")
			if sameState(t, all); !leader.fsm.has("by the others") || leader.fsm.has("rejected") {
				t.Errorf("state = %q", leader.fsm.list())
			}
		})
	}
}

func TestDiskFault_allNodes(t *testing.T) {
	t.Parallel()
	for kind, inject := range diskFaults {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			t.Parallel()
			all, disks := threeOnBadDisks(t)
			leader := leaderOf(t, all)
			for _, d := range disks {
				inject(d)
			}
			_, _, err := leader.Propose(t.Context(), []byte("in doubt"))
			wantError(t, err, ErrOutcomeUnknown)
			wantInTouch(t, all[0], all[1], "a", "b", "c")
			for _, d := range disks {
				d.repair()
			}
			leader.propose("after")
			if sameState(t, all); !leader.fsm.has("before") {
				t.Errorf("state = %q", leader.fsm.list())
			}
		})
	}
}

// A node starts and stops on a bad disk, and joins Raft once the disk works.
func TestDiskFault_startAndStop(t *testing.T) {
	t.Parallel()
	for kind, inject := range diskFaults {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			t.Parallel()
			all, _ := threeOnBadDisks(t)
			c, d := all[2], new(badDisk)
			must(t, c.Stop(t.Context()))
			inject(d)
			c = startOn(t, c.cfg, d)
			eventually(t, "the fault is reported", c.paused)
			wantInTouch(t, c, all[0], "a", "b", "c")
			d.repair()
			c.propose("after")

			inject(d)
			all[0].proposeUntil("not stored on c")
			eventually(t, "the fault is reported again", c.paused)
			must(t, c.Stop(t.Context()))
		})
	}
}

// A leader that fails to store a membership change does not act on it before it is stored.
func TestDiskFault_configuration(t *testing.T) {
	t.Parallel()
	all, disks := threeOnBadDisks(t)
	leader := leaderOf(t, all)
	rest := others(all, leader)
	disks[leader].fail()
	removed := make(chan error, 1)
	go func() { removed <- leader.Remove(t.Context(), rest[0].ID(), false) }()
	leaderOf(t, rest).propose("by the others")
	wantInTouch(t, leader, rest[0], "a", "b", "c")
	disks[leader].repair()
	wantError(t, <-removed, ErrOutcomeUnknown)
	leader.propose("after")
	waitVoters(t, all, "a", "b", "c")
	wantInTouch(t, leader, rest[0], "a", "b", "c")
	sameState(t, all)
}

// A panic in bbolt leaves its state unknown, so the node stays out of Raft.
func TestDiskFault_panic(t *testing.T) {
	t.Parallel()
	all, disks := threeOnBadDisks(t)
	leader := leaderOf(t, all)
	disks[leader].set(func() error { panic("page 7 already freed") })
	_, _, err := leader.Propose(t.Context(), []byte("in doubt"))
	wantError(t, err, ErrOutcomeUnknown)
	leaderOf(t, others(all, leader)).propose("by the others")
	wantError(t, leader.DiskFault().Err, ErrDamagedStore, "page 7 already freed")
	must(t, leader.Stop(t.Context()))
}

// A node with a damaged log follows membership changes, but does not vote.
func TestDiskFault_damagedLog(t *testing.T) {
	t.Parallel()
	for _, copied := range []bool{true, false} {
		t.Run(fmt.Sprint("copy of the members: ", copied), func(t *testing.T) {
			t.Parallel()
			all := three(t)
			a, b, c := all[0], all[1], all[2]
			c.kill()
			must(t, os.Truncate(c.dir.File(raftDir, boltFile), 5000))
			if !copied { // as in a data directory of version 0.3.0
				must(t, c.dir.Update(func(id *disk.Identity) { id.Members = nil }))
			}
			c.cfg.Addr = c.Addr().String()
			c = prepare(t, c.cfg)
			if _, sets := c.VoterSet(); copied != (fmt.Sprint(sets) == "[[a b c]]") || !copied && sets != nil {
				t.Errorf("voters before the start = %v", sets)
			}
			c.start()
			wantInTouch(t, c, a, "a", "b", "c")
			d := join(t, "d", a)
			wantInTouch(t, c, d, "a", "b", "c", "d")

			b.kill() // a, c and d are a majority, but c must not count
			eventually(t, "the leader steps down", func() bool { return !a.IsLeader() && !d.IsLeader() })
			if c.raft.Load() != nil {
				t.Error("Raft runs on the damaged log")
			}
		})
	}
}

// An election succeeds although its writes take longer than the election timeout and the RPC timeout.
func TestElection_slowDisks(t *testing.T) {
	t.Parallel()
	all, disks := threeOnBadDisks(t)
	leader := leaderOf(t, all)
	sameState(t, all)
	for _, d := range disks {
		d.set(func() error { time.Sleep(time.Second); return nil }) // two fsyncs of 500 ms
	}
	leader.kill()
	next := leaderOf(t, others(all, leader))
	eventually(t, "the timeout is short again", func() bool {
		return next.raft.Load().ReloadableConfig().ElectionTimeout == next.timing.Election
	})
}
