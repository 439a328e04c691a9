package disk

import (
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// A write is stalled only after the limit. It keeps its result, and the fault ends one pause later.
func TestRetry_stall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &guardedStore{pause: time.Second, closed: make(chan struct{})}
		taking := func(d time.Duration) *Fault {
			must(t, g.retry("write", 2*time.Second, func() error { time.Sleep(d); return nil }))
			return g.Fault()
		}
		if f := taking(1900 * time.Millisecond); f != nil {
			t.Errorf("after a slow write: %+v", f)
		}
		if f := taking(time.Minute); f == nil || f.Kind != Stalled || !strings.Contains(f.Err.Error(), "write did not return within 2s") {
			t.Errorf("after a stalled write: %+v", f)
		}
		if time.Sleep(2 * time.Second); g.Fault() != nil {
			t.Errorf("after the pause: %+v", g.Fault())
		}
	})
}

// lateFailure stores entries and then reports an error, like a failed fsync of the meta page.
type lateFailure struct {
	Backend
	fail func() error
}

func (b lateFailure) StoreLogs(logs []*raft.Log) error {
	return errors.Join(b.Backend.StoreLogs(logs), b.fail())
}

// openFailing opens a store in which the first write of entries calls first and fails.
func openFailing(t *testing.T, first func(path string)) (s *Store, opened *atomic.Int32, faults <-chan *Fault) {
	t.Helper()
	d, err := Open(t.TempDir(), "a")
	must(t, err)
	t.Cleanup(d.Close)
	opened, seen := new(atomic.Int32), make(chan *Fault, 8)
	s, err = OpenStore(StoreConfig{
		Dir: d, Retry: time.Millisecond, RaftLogger: hclog.NewNullLogger(), OnFault: func() { seen <- s.Fault() },
		Wrap: func(b Backend) Backend {
			if opened.Add(1) > 1 {
				return b
			}
			return lateFailure{b, func() error { first(d.File(raftDir, boltFile)); return syscall.EIO }}
		},
	})
	must(t, err)
	t.Cleanup(func() { s.Close() })
	return s, opened, seen
}

func TestWrite_repeatedOnReopenedFile(t *testing.T) {
	t.Parallel()
	s, opened, faults := openFailing(t, func(string) {})
	must(t, s.StoreLog(&raft.Log{Index: 1, Term: 1, Data: []byte("kept")}))
	if f := <-faults; f.Kind != Failing || !errors.Is(f.Err, syscall.EIO) || <-faults != nil {
		t.Errorf("fault = %+v, want a failing disk that recovers", f)
	}
	var l raft.Log
	if must(t, s.GetLog(1, &l)); string(l.Data) != "kept" || opened.Load() != 2 {
		t.Errorf("read %q after opening the file %d times, want 2", l.Data, opened.Load())
	}
}

// A store never resumes on a file that may lack its votes and entries.
func TestWrite_fileLost(t *testing.T) {
	t.Parallel()
	other := usedLog(t, 0)
	for name, lose := range map[string]func(path string){
		"deleted":   func(path string) { os.Remove(path) },
		"replaced":  func(path string) { os.Rename(other, path) },
		"truncated": func(path string) { os.Truncate(path, int64(2*os.Getpagesize())) },
		"emptied":   func(path string) { os.Truncate(path, 0) },
	} {
		s, _, faults := openFailing(t, lose)
		done := make(chan error)
		go func() { done <- s.StoreLog(&raft.Log{Index: 1, Term: 1}) }()
		<-faults
		if f := <-faults; f == nil || f.Kind != Damaged || !errors.Is(f.Err, ErrDamaged) {
			t.Errorf("%s: fault = %+v, want a damaged log", name, f)
		}
		if s.Release(); !errors.Is(<-done, ErrFailed) {
			t.Errorf("%s: the write succeeded", name)
		}
	}
}
