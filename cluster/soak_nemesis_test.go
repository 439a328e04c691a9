package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/test/testenv"
)

// TestSoak_memberships changes the membership under overlapping faults, which are repaired only at the end of each
// round.
func TestSoak_memberships(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	length, seed := soakLength(t)
	m := &nemesis{rng: rand.New(rand.NewPCG(seed, 99)), doomed: map[string]bool{}}
	soak(t, length, seed, []soakFault{{"a history of memberships", m.history}})
}

// nemesis injects random sequences of faults. It is used only by the test's goroutine.
type nemesis struct {
	*soakCluster
	rng    *rand.Rand
	joined int
	doomed map[string]bool // members whose removal was requested
	down   []*soakNode
	calls  sync.WaitGroup
	gone   sync.Map // members whose removal was acknowledged
}

func (m *nemesis) history(c *soakCluster, hold func()) {
	m.soakCluster = c
	m.agree()
	steps := []func() string{
		m.join, m.join, m.removeOne, m.removeOne, m.removeWhenFull, m.fill, m.killOne, m.killOne, m.restart, m.restart, m.restart, m.cut, m.mend, m.transfer,
	}
	var told []string
	if m.rng.IntN(3) == 0 {
		told = append(told, m.wipe()) // wipe a node's data first, while a majority of the voters is still healthy
	}
	for len(told) < 10 {
		if m.reap(); len(m.alive()) == 0 {
			m.restart()
		}
		if what := steps[m.rng.IntN(len(steps))](); what != "" {
			told = append(told, what)
			sleep(m.t.Context(), time.Duration(m.rng.IntN(1<<(4+m.rng.IntN(7))))*time.Millisecond)
		}
	}
	m.t.Log(strings.Join(told, "; "))
	hold()
	m.calls.Wait()
	m.mend()
	for len(m.down) > 0 {
		m.restart()
	}
	for m.agree(); len(m.pick().Voters()) < 3; m.agree() {
		m.add(func(*Config) {})
	}
}

// pick returns a random running node. It picks the leader at least half of the time.
func (m *nemesis) pick() *soakNode {
	all := m.alive()
	n, lead := all[m.rng.IntN(len(all))], m.rng.IntN(2) == 0
	if i := slices.IndexFunc(all, (*soakNode).IsLeader); lead && i >= 0 {
		return all[i]
	}
	return n
}

// seeds returns the addresses of all nodes, including stopped ones.
func (m *nemesis) seeds() []string {
	addrs := m.addrs()
	for _, n := range m.down {
		addrs = append(addrs, n.Advertise())
	}
	return addrs
}

func (m *nemesis) add(change func(*Config)) string {
	m.joined++
	return m.start(fmt.Sprintf("n%d", m.joined), func(cfg *Config) { cfg.Join = m.seeds(); change(cfg) }).ID()
}

func (m *nemesis) join() string {
	if len(m.seeds()) >= 6 {
		return ""
	}
	return "join " + m.add(func(cfg *Config) { cfg.NonVoter = m.rng.IntN(5) == 0 })
}

// call runs f in the background, so that later faults are injected while f is still running.
func (m *nemesis) call(f func(context.Context)) {
	m.calls.Go(func() {
		ctx, cancel := context.WithTimeout(m.t.Context(), slowdown*2*time.Second)
		defer cancel()
		f(ctx)
	})
}

func (m *nemesis) removeOne() string {
	by := m.pick()
	ids := by.MemberIDs()
	if len(ids) < 3 {
		return ""
	}
	id := ids[m.rng.IntN(len(ids))]
	m.doomed[id] = true
	m.call(func(ctx context.Context) {
		if by.Remove(ctx, id, false) == nil {
			m.gone.Store(id, true)
		}
	})
	return "remove " + id
}

func (m *nemesis) removeWhenFull() string {
	for _, n := range m.alive() {
		m.diskOf(n.ID()).left.Store(0)
	}
	return strings.TrimSuffix("fill all, "+m.removeOne(), ", ")
}

func (m *nemesis) fill() string {
	id := m.pick().ID()
	m.diskOf(id).left.Store(int64(m.rng.IntN(2)) * testReserve) // randomly leave the disk with no free space or just enough for the reserve file
	return "fill " + id
}

func (m *nemesis) killOne() string {
	n := m.pick()
	n.kill()
	m.down = append(m.down, n)
	return "kill " + n.ID()
}

func (m *nemesis) restart() string {
	if len(m.down) == 0 {
		return ""
	}
	n := m.down[0]
	m.down = m.down[1:]
	if n.dir.Identity().Phase == disk.PhaseRemoved {
		m.ended(n, ErrRemoved)
		return m.restart()
	}
	n.cfg.Join = m.seeds()
	m.again(n)
	return "restart " + n.ID()
}

// wipe resets a random member's data directory and restarts it under a new ID, as the "lbnode rejoin" command does.
func (m *nemesis) wipe() string {
	n := m.pick()
	m.drop(n)
	out, err := Rejoin(RejoinConfig{DataDir: n.cfg.DataDir, Force: true, Now: time.Now()})
	must(m.t, err)
	cfg := n.cfg
	cfg.NodeID, cfg.Join = out.New, m.seeds()
	m.run(cfg)
	return "replace " + out.Old
}

func (m *nemesis) cut() string {
	id := m.pick().ID()
	m.net.split([]string{id}, slices.DeleteFunc(idsOf(m.alive()), func(other string) bool { return other == id }))
	return "cut off " + id
}

func (m *nemesis) mend() string {
	m.net.heal()
	for _, d := range m.disks.Range {
		d.(*fakeDisk).left.Store(100 * testReserve)
	}
	return "mend links and disks"
}

func (m *nemesis) transfer() string {
	by := m.pick()
	m.call(func(ctx context.Context) { _ = by.Transfer(ctx, "") })
	return "transfer"
}

// reap stops the nodes that have reported a fatal error.
func (m *nemesis) reap() {
	for _, n := range m.alive() {
		select {
		case err := <-n.Failed():
			m.ended(n, err)
		default:
		}
	}
}

func (m *nemesis) ended(n *soakNode, err error) {
	if !errors.Is(err, ErrRemoved) || !m.doomed[n.ID()] {
		m.t.Errorf("%s has ended: %v", n.ID(), err)
	}
	m.drop(n)
}

// agree waits until all nodes agree on the membership.
func (m *nemesis) agree() {
	for begun := time.Now(); ; sleep(m.t.Context(), 20*time.Millisecond) {
		m.reap()
		err := m.disagreement()
		if err == nil {
			return
		}
		if time.Since(begun) > testTimeout {
			for _, n := range m.alive() {
				m.t.Logf("%s, %s: %+v, members %v, joining: %v", n.ID(), n.dir.Identity().Phase, n.Status(), n.servers(), n.JoinError())
			}
			m.t.Fatal(err)
		}
	}
}

// disagreement returns an error unless every node's Raft configuration, on disk and in memory, is committed and lists
// exactly the running nodes, each with the voting role that it asked for.
func (m *nemesis) disagreement() error {
	var want []raft.Server
	for _, n := range m.alive() {
		s := raft.Server{ID: raft.ServerID(n.ID()), Address: raft.ServerAddress(n.Advertise())}
		if n.cfg.NonVoter {
			s.Suffrage = raft.Nonvoter
		}
		want = append(want, s)
	}
	same := func(got []raft.Server) bool {
		return len(got) == len(want) && !slices.ContainsFunc(got, func(s raft.Server) bool { return !slices.Contains(want, s) })
	}
	for _, n := range m.alive() {
		if !n.isJoined.Load() || !n.Status().Healthy {
			return fmt.Errorf("%s is in no healthy cluster", n.ID())
		}
		index, stored, err := n.storedMembers()
		_, gone := m.gone.Load(n.ID())
		switch {
		case err != nil:
			return fmt.Errorf("%s: %w", n.ID(), err)
		case gone:
			return fmt.Errorf("%s runs although it was removed", n.ID())
		case !same(stored) || !same(n.servers()):
			return fmt.Errorf("%s has stored %v and goes by %v, want %v", n.ID(), stored, n.servers(), want)
		case index != n.Node.store.ConfIndex() || index > n.Status().CommitIndex:
			return fmt.Errorf("%s has its members in entry %d, takes it for %d, and has committed %d", n.ID(), index, n.Node.store.ConfIndex(), n.Status().CommitIndex)
		}
	}
	return nil
}

// storedMembers reads the newest configuration from the node's log and snapshots, as a restart would.
func (n *soakNode) storedMembers() (index uint64, servers []raft.Server, err error) {
	snaps, err := n.Node.store.Snapshots.List()
	if err != nil {
		return 0, nil, err
	}
	var covered uint64
	if len(snaps) > 0 {
		covered, index, servers = snaps[0].Index, snaps[0].ConfigurationIndex, snaps[0].Configuration.Servers
	}
	i, err := n.Node.store.LastIndex()
	for ; err == nil && i > covered; i-- {
		var l raft.Log
		if err = n.Node.store.GetLog(i, &l); err == nil && l.Type == raft.LogConfiguration {
			return i, raft.DecodeConfiguration(l.Data).Servers, nil
		}
	}
	return index, servers, err
}
