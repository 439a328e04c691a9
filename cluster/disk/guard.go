package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Backend is the part of raft-boltdb that a [Store] uses.
type Backend interface {
	raft.LogStore
	raft.StableStore
	Close() error
}

// guardedStore wraps the bbolt store so that Raft never sees a disk error. Raft panics on some errors, and after others
// it assumes that nothing was written, although a failed fsync may still have committed.
//
// A failed write is repeated on the reopened file until it succeeds, so to Raft it is just a slow write. Every write is
// idempotent. A failed read means that the log is damaged, and blocks all callers until Release or Close.
//
// guardedStore also adds a checksum to each log entry and verifies it on every read, because bbolt does not checksum
// data.
type guardedStore struct {
	open   func() (Backend, error)
	limit  time.Duration     // a write that takes longer is stalled
	pause  time.Duration     // time between two attempts of a write; 0 makes the first error final
	onFail func(error) error // called once, when the store becomes unusable; returns the error for the Fault
	onConf func() error      // called before a write that changed the latest configuration returns; may be nil

	writeMu sync.Mutex   // held during each attempt to write; guards suspect
	suspect bool         // the last write failed, so the file must be reopened
	innerMu sync.RWMutex // changing inner requires both locks
	inner   Backend      // nil while the file is closed

	faults   faults
	failed   atomic.Bool // the store is unusable
	failOnce sync.Once
	closed   chan struct{}

	last     atomic.Uint64              // log index of the last entry that is a command or a Raft configuration
	conf     atomic.Pointer[Membership] // the latest Raft configuration
	snapConf atomic.Pointer[Membership] // the Raft configuration in the newest snapshot
	confMu   sync.Mutex                 // serializes changes to conf and snapConf
}

// errNotFound is the error text by which Raft recognizes a missing key in a StableStore.
const errNotFound = "not found"

// errCorrupt marks a write error that a retry cannot fix.
var errCorrupt = errors.New("the log is unusable")

// slowFactor multiplies the stall limit for operations that write much data, such as a compaction.
const slowFactor = 5

// Fault returns the most severe current fault, or nil if the disk works. It does not block.
func (g *guardedStore) Fault() *Fault { return g.faults.worst.Load() }

// trip marks the store as unusable, and blocks until Release or Close is called.
func (g *guardedStore) trip(err error) error {
	g.failOnce.Do(func() { g.markDamaged(g.onFail(err)) })
	return g.park()
}

func (g *guardedStore) markDamaged(err error) {
	g.failed.Store(true)
	g.faults.set(new(operation), Damaged, err)
}

// park blocks the caller until Release or Close is called.
func (g *guardedStore) park() error {
	<-g.closed
	return ErrFailed
}

// wait waits for the next attempt. It returns false if Release or Close is called first.
func (g *guardedStore) wait() bool {
	select {
	case <-time.After(g.pause):
		return true
	case <-g.closed:
		return false
	}
}

// read calls f, and waits first if the file is closed. It returns "not found" errors to the caller.
func (g *guardedStore) read(op string, f func(Backend) error) error {
	for !g.failed.Load() {
		g.innerMu.RLock()
		b, err := g.inner, error(nil)
		if b != nil {
			err = protect(func() error { return f(b) })
		}
		g.innerMu.RUnlock()
		switch {
		case b == nil:
			if !g.wait() {
				return ErrFailed
			}
		case err == nil, errors.Is(err, raft.ErrLogNotFound), err.Error() == errNotFound:
			return err
		default:
			return g.trip(fmt.Errorf("%s: %w", op, err))
		}
	}
	return g.park()
}

// retry calls f until it succeeds, and reports a fault while f is stalled or failing. Its only error is ErrFailed, after
// Release or Close.
func (g *guardedStore) retry(name string, limit time.Duration, f func() error) error {
	op := &operation{name}
	for again := false; !g.failed.Load(); again = true {
		stop := g.watch(op, limit)
		err := f()
		switch stalled := stop(); {
		case err == nil:
			if stalled || again {
				g.clearLater(op)
			}
			return nil
		case g.pause == 0, errors.Is(err, errCorrupt):
			return g.trip(fmt.Errorf("%s: %w", name, err))
		}
		g.faults.set(op, Failing, fmt.Errorf("%s: %w", name, err))
		if !g.wait() {
			return ErrFailed
		}
	}
	return g.park()
}

func (g *guardedStore) watch(op *operation, limit time.Duration) (stop func() bool) {
	return watch(limit, func() { g.faults.set(op, Stalled, fmt.Errorf("%s did not return within %v", op.name, limit)) })
}

// clearLater ends an operation's fault after a pause. Without the pause, a leader whose writes all take slightly longer
// than the limit would never be silent for long enough to be replaced.
func (g *guardedStore) clearLater(op *operation) {
	time.AfterFunc(g.pause, func() { g.faults.clear(op) })
}

// watchSlow calls f once, and reports a fault while f is stalled.
func (g *guardedStore) watchSlow(name string, f func()) {
	op := &operation{name}
	stop := g.watch(op, slowFactor*g.limit)
	if f(); stop() {
		g.clearLater(op)
	}
}

// write calls f with the open file until f succeeds.
func (g *guardedStore) write(op string, limit time.Duration, f func(Backend) error) error {
	return g.retry(op, limit, func() error {
		g.writeMu.Lock()
		defer g.writeMu.Unlock()
		err := protect(func() error {
			if err := g.ensureOpen(); err != nil {
				return err
			}
			return f(g.inner)
		})
		g.suspect = err != nil
		return err
	})
}

// ensureOpen opens the file if it is closed, and reopens it after a failed write. The caller must hold writeMu.
func (g *guardedStore) ensureOpen() error {
	if g.inner != nil && !g.suspect {
		return nil
	}
	select {
	case <-g.closed:
		return ErrFailed
	default:
	}
	if g.failed.Load() {
		return errCorrupt
	}
	if old := g.swap(nil); old != nil {
		if err := old.Close(); err != nil {
			return err
		}
	}
	b, err := g.open()
	g.swap(b)
	return err
}

func (g *guardedStore) swap(b Backend) (old Backend) {
	g.innerMu.Lock()
	defer g.innerMu.Unlock()
	old, g.inner = g.inner, b
	return old
}

// protect runs f and converts a panic to an error. This includes a memory fault from accessing a mapped page beyond the
// end of the file.
func protect(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: bbolt panicked: %v", errCorrupt, p)
		}
	}()
	return f()
}

// Release unblocks the calls that are blocked because the store has failed. Close the connections to other nodes first,
// so that the unblocked goroutines cannot send anything.
func (g *guardedStore) Release() {
	select {
	case <-g.closed:
	default:
		close(g.closed)
	}
}

// Close closes the file. The file stays open if a write is stalled or the store is damaged, because bbolt may still hold
// its locks.
func (g *guardedStore) Close() error {
	g.Release()
	if g.failed.Load() || !g.writeMu.TryLock() {
		return nil
	}
	defer g.writeMu.Unlock()
	if b := g.swap(nil); b != nil {
		return b.Close()
	}
	return nil
}

// FirstIndex implements raft.LogStore.
func (g *guardedStore) FirstIndex() (i uint64, err error) {
	err = g.read("read first index", func(b Backend) (err error) { i, err = b.FirstIndex(); return err })
	return i, err
}

// LastIndex implements raft.LogStore.
func (g *guardedStore) LastIndex() (i uint64, err error) {
	err = g.read("read last index", func(b Backend) (err error) { i, err = b.LastIndex(); return err })
	return i, err
}

// GetLog implements raft.LogStore.
func (g *guardedStore) GetLog(index uint64, l *raft.Log) error {
	return g.read("read log entry", func(b Backend) error {
		if err := b.GetLog(index, l); err != nil {
			return err
		}
		if err := unseal(l); err != nil {
			return fmt.Errorf("entry %d: %w", index, err)
		}
		return nil
	})
}

// StoreLog implements raft.LogStore.
func (g *guardedStore) StoreLog(l *raft.Log) error { return g.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (g *guardedStore) StoreLogs(logs []*raft.Log) error {
	sealed := make([]*raft.Log, len(logs))
	for i, l := range logs {
		sealed[i] = seal(l)
	}
	if err := g.write("store log entries", g.limit, func(b Backend) error { return b.StoreLogs(sealed) }); err != nil {
		return err
	}
	before := g.conf.Load()
	for _, l := range logs {
		g.trackEntry(l)
	}
	return g.reportConf(before)
}

// reportConf calls onConf if the latest configuration is no longer before.
func (g *guardedStore) reportConf(before *Membership) error {
	if g.onConf == nil || g.conf.Load() == before {
		return nil
	}
	return g.onConf()
}

// DeleteRange implements raft.LogStore. It has a longer timeout than other writes, because compaction deletes thousands
// of entries at once.
func (g *guardedStore) DeleteRange(lo, hi uint64) error {
	if err := g.write("delete log entries", slowFactor*g.limit, func(b Backend) error { return b.DeleteRange(lo, hi) }); err != nil {
		return err
	}
	before := g.conf.Load()
	if err := g.trackDeletion(lo, hi); err != nil {
		return err
	}
	return g.reportConf(before)
}

// Set implements raft.StableStore.
func (g *guardedStore) Set(key, val []byte) error {
	return g.setStable(key, func(b Backend) error { return b.Set(key, val) })
}

// SetUint64 implements raft.StableStore.
func (g *guardedStore) SetUint64(key []byte, val uint64) error {
	return g.setStable(key, func(b Backend) error { return b.SetUint64(key, val) })
}

// setStable performs a raft.StableStore write. After Release, it returns nil even if the write has failed, because Raft
// panics if it cannot store its term. Hiding the error is safe because the node is already disconnected.
func (g *guardedStore) setStable(key []byte, f func(Backend) error) error {
	if err := g.write("store "+string(key), g.limit, f); !errors.Is(err, ErrFailed) {
		return err
	}
	return nil
}

// Get implements raft.StableStore.
func (g *guardedStore) Get(key []byte) (val []byte, err error) {
	err = g.read("read "+string(key), func(b Backend) (err error) { val, err = b.Get(key); return err })
	return val, err
}

// GetUint64 implements raft.StableStore.
func (g *guardedStore) GetUint64(key []byte) (val uint64, err error) {
	err = g.read("read "+string(key), func(b Backend) (err error) { val, err = b.GetUint64(key); return err })
	return val, err
}

// On disk, the Extensions field of each log entry starts with a seal: a version byte and a CRC-32C of the entry's
// index, term, type, data and original extensions.
const (
	sealVersion = 1
	sealSize    = 5
)

// seal returns a copy of l with a checksum added. It does not modify l, which Raft also sends to the followers.
func seal(l *raft.Log) *raft.Log {
	c := *l
	c.Extensions = make([]byte, sealSize, sealSize+len(l.Extensions))
	c.Extensions[0] = sealVersion
	binary.BigEndian.PutUint32(c.Extensions[1:], logSum(l))
	c.Extensions = append(c.Extensions, l.Extensions...)
	return &c
}

// unseal verifies and removes the checksum that seal added.
func unseal(l *raft.Log) error {
	if len(l.Extensions) < sealSize || l.Extensions[0] != sealVersion {
		return errors.New("no checksum")
	}
	want := binary.BigEndian.Uint32(l.Extensions[1:])
	if l.Extensions = l.Extensions[sealSize:]; len(l.Extensions) == 0 {
		l.Extensions = nil
	}
	if got := logSum(l); got != want {
		return fmt.Errorf("checksum is %08x, want %08x", got, want)
	}
	return nil
}

func logSum(l *raft.Log) uint32 {
	var head [17]byte
	binary.BigEndian.PutUint64(head[:], l.Index)
	binary.BigEndian.PutUint64(head[8:], l.Term)
	head[16] = byte(l.Type)
	table := crc32.MakeTable(crc32.Castagnoli)
	sum := crc32.Update(0, table, head[:])
	sum = crc32.Update(sum, table, l.Data)
	return crc32.Update(sum, table, l.Extensions)
}
