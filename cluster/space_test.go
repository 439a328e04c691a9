package cluster

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// disk is a file system whose free space a test decides, less what the reserve takes.
type disk struct {
	left atomic.Int64
	dir  atomic.Pointer[string]
}

func (d *disk) free(dir string) (int64, error) {
	d.dir.Store(&dir)
	left := d.left.Load()
	if st, err := os.Stat(filepath.Join(dir, reserveFile)); err == nil {
		left -= st.Size()
	}
	return left, nil
}

const testReserve = 1 << 20

func testSpace(t *testing.T, d *disk) *space {
	t.Helper()
	dir := t.TempDir()
	s := &space{
		dir: dir, path: filepath.Join(dir, reserveFile), reserve: testReserve, free: d.free,
		log: discard(), onChange: func() {}, kick: make(chan struct{}, 1),
	}
	s.open()
	return s
}

func TestSpace(t *testing.T) {
	t.Parallel()
	const quarter = testReserve / 4
	for _, tc := range []struct {
		name  string
		left  int64 // in all, the reserve included
		need  int64
		full  bool // after check
		spent bool
		held  bool
	}{
		{"plenty", 10 * testReserve, 0, false, false, true},
		{"at the floor", testReserve + quarter, 0, false, false, true},
		{"below the floor", testReserve + quarter - 1, 0, true, false, false},
		{"a write would go below the floor", testReserve + quarter + 100, 200, true, false, false},
		{"the reserve is being used", quarter, 0, true, false, false},
		{"the reserve is used up", quarter/2 - 1, 0, true, true, false},
		{"too little for a large write", quarter, quarter, true, true, false},
		{"nothing left", 0, 0, true, true, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			d := &disk{}
			d.left.Store(10 * testReserve)
			s := testSpace(t, d)
			if s.full() {
				t.Fatal("full with ten times the reserve free")
			}
			d.left.Store(tc.left)
			err := s.check(tc.need)
			st, serr := os.Stat(s.path)
			if s.full() != tc.full || errors.Is(err, errSpent) != tc.spent || (serr == nil) != tc.held {
				t.Errorf("full %v, error %v, reserve %v; want %v, spent %v, held %v", s.full(), err, serr, tc.full, tc.spent, tc.held)
			}
			if serr == nil && st.Size() != testReserve {
				t.Errorf("the reserve has %d bytes", st.Size())
			}
			// Only with half of the reserve to spare is it taken back, so that it does not come and go.
			d.left.Store(testReserve + testReserve/2 - 1)
			if err := s.check(0); s.full() != tc.full || err != nil {
				t.Errorf("with nearly enough: full %v, error %v", s.full(), err)
			}
			d.left.Store(testReserve + testReserve/2)
			if err := s.check(0); s.full() || err != nil {
				t.Errorf("with enough: full %v, error %v", s.full(), err)
			}
			if st, err := os.Stat(s.path); err != nil || st.Size() != testReserve {
				t.Errorf("the reserve was not taken back: %v", err)
			}
		})
	}
}

func TestSpace_open(t *testing.T) {
	t.Parallel()
	d := &disk{}
	d.left.Store(testReserve)
	s := testSpace(t, d)
	if !s.full() {
		t.Error("not full at the start, with a reserve that leaves nothing")
	}
	d.left.Store(10 * testReserve)
	must(t, os.WriteFile(s.path, []byte("of another size"), 0o600))
	s.open()
	if st, err := os.Stat(s.path); s.full() || err != nil || st.Size() != testReserve {
		t.Errorf("another size: full %v, %v", s.full(), err)
	}
	s.reserve = 0
	s.open()
	if _, err := os.Stat(s.path); s.full() || err == nil {
		t.Errorf("switched off: full %v, the file is still there", s.full())
	}
}

func TestAllocate(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "f")
	for _, size := range []int64{1, 1 << 16, 100_000} {
		must(t, allocate(path, size))
		if st, err := os.Stat(path); err != nil || st.Size() != size {
			t.Errorf("allocate(%d): size %d, %v", size, st.Size(), err)
		}
	}
}

// withDisk makes a node whose disk the test fills.
func withDisk(t *testing.T, id string, by ...*member) (*member, *disk) {
	t.Helper()
	d := &disk{}
	d.left.Store(100 * testReserve)
	cfg := testConfig(t, id)
	cfg.Reserve, cfg.freeSpace = testReserve, d.free
	cfg.Essential = func(cmd []byte) bool { return strings.HasPrefix(string(cmd), "essential") }
	for _, m := range by {
		cfg.Join = append(cfg.Join, m.Advertise())
	}
	return start(t, cfg), d
}

// TestSpace_leader: a leader whose disk is full hands over; when all disks are full operators' changes are
// refused and the cluster's own are not; all of it ends by itself.
func TestSpace_leader(t *testing.T) {
	t.Parallel()
	a, da := withDisk(t, "a")
	a.waitJoined()
	b, db := withDisk(t, "b", a)
	c, dc := withDisk(t, "c", a)
	all, disks := []*member{a, b, c}, []*disk{da, db, dc}
	waitVoters(t, all, "a", "b", "c")
	leader := leaderOf(t, all)
	at := slices.Index(all, leader)

	const low = testReserve // less the floor: the reserve goes
	disks[at].left.Store(low)
	begun := time.Now()
	leader.propose("with the reserve given back")
	eventually(t, "another node leads", func() bool { return leaderOf(t, all) != leader })
	leader.propose("goes on elsewhere")
	t.Logf("another node led and took a change %v after the leader's disk was full", time.Since(begun).Round(time.Millisecond))
	for _, m := range all {
		eventually(t, m.ID()+" knows whose disk is full", func() bool {
			for _, seen := range m.Members() {
				if seen.StoreFull != (seen.ID == leader.ID()) {
					return false
				}
			}
			return true
		})
	}
	sameState(t, all) // a full follower still follows

	for _, d := range disks {
		d.left.Store(low)
	}
	eventually(t, "changes are refused", func() bool {
		_, _, err := leader.Propose(t.Context(), []byte("too much"))
		if err != nil && !errors.Is(err, ErrStoreFull) && !errors.Is(err, ErrNoLeader) {
			t.Fatalf("Propose: %v", err)
		}
		return errors.Is(err, ErrStoreFull)
	})
	for _, m := range all {
		eventually(t, m.ID()+" names the leader's disk", func() bool { // which may be another one in between
			_, _, err := m.Propose(t.Context(), []byte("refused"))
			return errors.Is(err, ErrStoreFull) && strings.Contains(err.Error(), "free space under "+leaderOf(t, all).cfg.DataDir) && strings.Contains(err.Error(), "by itself")
		})
	}
	leader.propose("essential")

	for _, d := range disks {
		d.left.Store(100 * testReserve)
	}
	eventually(t, "changes are taken again", func() bool {
		_, _, err := leader.Propose(t.Context(), []byte("again"))
		return err == nil
	})
	sameState(t, all)
	for _, m := range all {
		if m.fsm.has("refused") {
			t.Errorf("%s has a change that was refused", m.ID())
		}
		select {
		case err := <-m.Failed():
			t.Errorf("%s failed: %v", m.ID(), err)
		default:
		}
	}
}

// TestSpace_spentFollower: without any room a follower takes no entry, goes on living, and catches up later.
func TestSpace_spentFollower(t *testing.T) {
	t.Parallel()
	a, _ := withDisk(t, "a")
	a.waitJoined()
	b, _ := withDisk(t, "b", a)
	c, dc := withDisk(t, "c", a)
	all := []*member{a, b, c}
	waitVoters(t, all, "a", "b", "c")
	if leaderOf(t, all) == c {
		must(t, a.Transfer(t.Context(), "a"))
		leaderOf(t, all)
	}
	dc.left.Store(10)
	index := a.propose("without it")
	b.propose("nor this")
	before := c.raft.Load().LastIndex()
	if before >= index {
		t.Errorf("entry %d was written without room", index)
	}
	dc.left.Store(100 * testReserve)
	sameState(t, all)
	select {
	case err := <-c.Failed():
		t.Errorf("failed: %v", err)
	default:
	}
}

// spentCluster has three nodes, all of them without any room on their disks, and one that leads.
func spentCluster(t *testing.T) (all []*member, disks []*disk, leader *member) {
	t.Helper()
	a, da := withDisk(t, "a")
	a.waitJoined()
	b, db := withDisk(t, "b", a)
	c, dc := withDisk(t, "c", a)
	all, disks = []*member{a, b, c}, []*disk{da, db, dc}
	waitVoters(t, all, "a", "b", "c")
	leader = leaderOf(t, all)
	for _, d := range disks {
		d.left.Store(0)
	}
	return all, disks, leader
}

// refill gives all nodes room again, and waits until they have seen it.
func refill(t *testing.T, all []*member, disks []*disk) {
	t.Helper()
	for _, d := range disks {
		d.left.Store(100 * testReserve)
	}
	for _, m := range all {
		eventually(t, m.ID()+" has room again", func() bool { return !m.space.full() })
	}
}

// TestSpace_spentLeader: a command that finds no room is certainly not taken, also if the disk has filled up since
// the leader looked. There is still a leader, who says what is wrong.
func TestSpace_spentLeader(t *testing.T) {
	t.Parallel()
	all, disks, leader := spentCluster(t)
	if err := leader.apply(t.Context(), []byte("refused"))[0].err; !errors.Is(err, errNotTaken) {
		t.Fatalf("a command without room for it: %v, want %v", err, errNotTaken)
	}
	for _, m := range all {
		eventually(t, m.ID()+" says what is wrong", func() bool {
			_, _, err := m.Propose(t.Context(), []byte("refused"))
			if !errors.Is(err, ErrStoreFull) && !errors.Is(err, ErrNoLeader) {
				t.Fatalf("Propose: %v", err)
			}
			return errors.Is(err, ErrStoreFull)
		})
	}
	refill(t, all, disks)
	leader.propose("there is room again")
	sameState(t, all)
	if leader.fsm.has("refused") {
		t.Error("a command that was refused is there")
	}
}

// TestSpace_spentMembership: the membership can change without any room, and what Raft takes for the configuration is
// what the log has. Otherwise the leader would later throw out a member that the others still count on.
func TestSpace_spentMembership(t *testing.T) {
	t.Parallel()
	all, disks, leader := spentCluster(t)
	victim := others(all, leader)[0]
	rest := others(all, victim)
	agrees := func(m *member) bool {
		var l raft.Log
		must(t, m.store.log.GetLog(m.store.conf.Load(), &l))
		return slices.Equal(m.servers(), raft.DecodeConfiguration(l.Data).Servers)
	}
	eventually(t, "the member is removed", func() bool {
		err := leader.Remove(t.Context(), victim.ID(), false)
		for _, m := range rest {
			waitFor(t, slowdown*10*time.Second, m.ID()+" goes by the configuration in its log", func() bool { return agrees(m) })
		}
		return err == nil || errors.Is(err, ErrUnknownNode)
	})
	wantError(t, victim.failure(), ErrRemoved)
	refill(t, rest, disks)
	waitVoters(t, rest, rest[0].ID(), rest[1].ID())
	must(t, leader.Transfer(t.Context(), others(rest, leaderOf(t, rest))[0].ID()))
	leader.propose("there is room again")
	sameState(t, rest)
}

// TestRaftLog_room: what is refused without room, and that nothing of it is written.
func TestRaftLog_room(t *testing.T) {
	t.Parallel()
	d := &disk{}
	d.left.Store(10 * testReserve)
	bolt, err := openBolt(filepath.Join(t.TempDir(), "raft.db"), readWrite)
	must(t, err)
	g := &guardedStore{inner: bolt, limit: time.Second, onFail: func(err error) { t.Error(err) }, closed: make(chan struct{})}
	defer g.Close()
	log, err := newRaftLog(g, testSpace(t, d))
	must(t, err)
	next := uint64(1)
	store := func(size int, types ...raft.LogType) error {
		var logs []*raft.Log
		for i, typ := range types {
			logs = append(logs, &raft.Log{Index: next + uint64(i), Term: 1, Type: typ, Data: make([]byte, size)})
		}
		err := log.StoreLogs(logs)
		if err == nil {
			next += uint64(len(logs))
		}
		if last, lerr := log.LastIndex(); lerr != nil || last != next-1 {
			t.Fatalf("the log ends with %d after %v, %v; want %d", last, err, lerr, next-1)
		}
		if gerr := log.GetLog(next, new(raft.Log)); !errors.Is(gerr, raft.ErrLogNotFound) {
			t.Fatalf("an entry that was refused can be read: %v", gerr)
		}
		return err
	}
	for range 5 {
		must(t, store(0, raft.LogCommand))
	}
	d.left.Store(0)
	for _, tc := range []struct {
		name  string
		types []raft.LogType
		spent bool
	}{
		{"command", []raft.LogType{raft.LogCommand}, true},
		{"configuration and command", []raft.LogType{raft.LogConfiguration, raft.LogCommand}, true},
		{"barrier and command", []raft.LogType{raft.LogBarrier, raft.LogCommand}, true},
		{"configuration", []raft.LogType{raft.LogConfiguration}, false},
		{"first entry of a leader", []raft.LogType{raft.LogNoop}, false},
		{"barrier", []raft.LogType{raft.LogBarrier}, false},
	} {
		if err := store(0, tc.types...); errors.Is(err, errSpent) != tc.spent || !tc.spent && err != nil {
			t.Errorf("%s: %v, want refused %v", tc.name, err, tc.spent)
		}
	}
	if err := log.DeleteRange(4, next-1); !errors.Is(err, errSpent) {
		t.Errorf("cut the end off: %v, want %v", err, errSpent)
	}
	must(t, g.SetUint64(keyTerm, 7)) // votes go on
	must(t, log.DeleteRange(1, 3))   // compaction too

	// There is room to cut the end off, and not for the large entries that take its place: Raft counts on them.
	d.left.Store(testReserve / 4)
	const large = testReserve / 4
	if err := store(large, raft.LogCommand); !errors.Is(err, errSpent) {
		t.Fatalf("a large command: %v, want %v", err, errSpent)
	}
	must(t, log.DeleteRange(5, next-1))
	next = 5
	must(t, store(large, raft.LogCommand, raft.LogCommand))
	if err := store(large, raft.LogCommand); !errors.Is(err, errSpent) {
		t.Errorf("the command behind them: %v, want %v", err, errSpent)
	}
}

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }
