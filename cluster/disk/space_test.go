package disk

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// fakeDisk is a file system whose free space is set by the test. The reserve file's size is subtracted from it.
type fakeDisk struct {
	left atomic.Int64
}

func (d *fakeDisk) free(dir string) (int64, error) {
	left := d.left.Load()
	if st, err := os.Stat(filepath.Join(dir, reserveFile)); err == nil {
		left -= st.Size()
	}
	return left, nil
}

const testReserve = 1 << 20

func testSpace(t *testing.T, d *fakeDisk) *Space {
	t.Helper()
	s := NewSpace(&Dir{path: t.TempDir()}, SpaceConfig{Reserve: testReserve, Free: d.free, Logger: discard(), OnChange: func() {}})
	s.Open()
	return s
}

func TestSpace(t *testing.T) {
	t.Parallel()
	const quarter = testReserve / 4
	for _, tc := range []struct {
		name  string
		left  int64 // free bytes on the disk before the reserve file is created
		need  int64
		full  bool // expected result of Full after Check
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
			d := &fakeDisk{}
			d.left.Store(10 * testReserve)
			s := testSpace(t, d)
			if s.Full() {
				t.Fatal("full with ten times the reserve free")
			}
			d.left.Store(tc.left)
			err := s.Check(tc.need)
			st, serr := os.Stat(s.path)
			if s.Full() != tc.full || errors.Is(err, ErrNoSpace) != tc.spent || (serr == nil) != tc.held {
				t.Errorf("full %v, error %v, reserve %v; want %v, spent %v, held %v", s.Full(), err, serr, tc.full, tc.spent, tc.held)
			}
			if serr == nil && st.Size() != testReserve {
				t.Errorf("the reserve has %d bytes", st.Size())
			}
			// The reserve file is recreated only when 1.5 times its size is free, so that it is not deleted and
			// recreated in a loop.
			d.left.Store(testReserve + testReserve/2 - 1)
			if err := s.Check(0); s.Full() != tc.full || err != nil {
				t.Errorf("with nearly enough: full %v, error %v", s.Full(), err)
			}
			d.left.Store(testReserve + testReserve/2)
			if err := s.Check(0); s.Full() || err != nil {
				t.Errorf("with enough: full %v, error %v", s.Full(), err)
			}
			if st, err := os.Stat(s.path); err != nil || st.Size() != testReserve {
				t.Errorf("the reserve was not taken back: %v", err)
			}
		})
	}
}

func TestSpace_open(t *testing.T) {
	t.Parallel()
	d := &fakeDisk{}
	d.left.Store(testReserve)
	s := testSpace(t, d)
	if !s.Full() {
		t.Error("not full at the start, with a reserve that leaves nothing")
	}
	d.left.Store(10 * testReserve)
	must(t, os.WriteFile(s.path, []byte("of another size"), 0o600))
	s.Open()
	if st, err := os.Stat(s.path); s.Full() || err != nil || st.Size() != testReserve {
		t.Errorf("another size: full %v, %v", s.Full(), err)
	}
	s.reserve = 0
	s.Open()
	if _, err := os.Stat(s.path); s.Full() || err == nil {
		t.Errorf("switched off: full %v, the file is still there", s.Full())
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

// TestRaftLog_room checks which writes are rejected on a full disk, and that rejected writes store nothing.
func TestRaftLog_room(t *testing.T) {
	t.Parallel()
	d := &fakeDisk{}
	d.left.Store(10 * testReserve)
	bolt, err := openBolt(filepath.Join(t.TempDir(), "raft.db"), readWrite)
	must(t, err)
	g := &guardedStore{inner: bolt, limit: time.Second, onFail: func(err error) error { t.Error(err); return err }, closed: make(chan struct{})}
	defer g.Close()
	log, err := newRaftLog(g, testSpace(t, d))
	must(t, err)
	next := uint64(1)
	store := func(size int, types ...raft.LogType) error {
		var logs []*raft.Log
		for i, typ := range types {
			logs = append(logs, &raft.Log{Index: next + uint64(i), Term: 1, Type: typ, Data: make([]byte, size)})
			if typ == raft.LogConfiguration {
				logs[i].Data = append(raft.EncodeConfiguration(raft.Configuration{}), logs[i].Data...)
			}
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
		if err := store(0, tc.types...); errors.Is(err, ErrNoSpace) != tc.spent || !tc.spent && err != nil {
			t.Errorf("%s: %v, want refused %v", tc.name, err, tc.spent)
		}
	}
	if err := log.DeleteRange(4, next-1); !errors.Is(err, ErrNoSpace) {
		t.Errorf("cut the end off: %v, want %v", err, ErrNoSpace)
	}
	must(t, g.SetUint64(keyTerm, 7)) // a full disk must not prevent storing terms and votes
	must(t, log.DeleteRange(1, 3))   // compaction still works

	// There is enough space to truncate the log, but not for the large entries that replace the truncated ones. Those
	// entries must be accepted anyway.
	d.left.Store(testReserve / 4)
	const large = testReserve / 4
	if err := store(large, raft.LogCommand); !errors.Is(err, ErrNoSpace) {
		t.Fatalf("a large command: %v, want %v", err, ErrNoSpace)
	}
	must(t, log.DeleteRange(5, next-1))
	next = 5
	must(t, store(large, raft.LogCommand, raft.LogCommand))
	if err := store(large, raft.LogCommand); !errors.Is(err, ErrNoSpace) {
		t.Errorf("the command behind them: %v, want %v", err, ErrNoSpace)
	}
}
