package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/atomicfile"
)

// dataFormat is the version of the data directory's layout. Directories with a newer version are rejected.
const dataFormat = 1

// File names inside the data directory.
const (
	formatFile   = "FORMAT"
	identityFile = "identity.json"
	lockFile     = "lock"
	raftDir      = "raft"
	boltFile     = "raft.db"
)

// Dir is a locked data directory and the identity stored in it.
type Dir struct {
	path string
	lock *os.File

	mu sync.Mutex // serializes writes of the identity
	id atomic.Pointer[Identity]
}

// Open locks dir, checks its format and reads the identity. In an empty directory, it creates the format and identity
// files. want is the expected node ID. If want is empty, any ID is accepted, and a new node is named after the host. If
// Open rejects a directory, it has written nothing but the lock file.
func Open(dir, want string) (_ *Dir, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	lock, err := lockDir(filepath.Join(dir, lockFile))
	if err != nil {
		return nil, err
	}
	d := &Dir{path: dir, lock: lock}
	defer func() {
		if err != nil {
			d.Close()
		}
	}()
	if err := d.checkFormat(); err != nil {
		return nil, err
	}
	if err := d.load(want); err != nil {
		return nil, err
	}
	return d, nil
}

// OpenExisting is like [Open], but fails if the directory has no identity yet.
func OpenExisting(dir string) (*Dir, error) {
	for _, name := range []string{formatFile, identityFile} {
		if _, err := os.Stat((&Dir{path: dir}).File(name)); err != nil {
			return nil, fmt.Errorf("%s is not an lbnode data directory: %w", dir, err)
		}
	}
	return Open(dir, "")
}

// Path returns the path of the directory.
func (d *Dir) Path() string { return d.path }

// File returns the path of a file in the directory.
func (d *Dir) File(name ...string) string {
	return filepath.Join(append([]string{d.path}, name...)...)
}

// Close releases the lock.
func (d *Dir) Close() { _ = d.lock.Close() }

// checkFormat verifies the FORMAT file, or creates it if the directory has no state yet.
func (d *Dir) checkFormat() error {
	path := d.File(formatFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		for _, name := range []string{identityFile, filepath.Join(raftDir, boltFile)} {
			if _, err := os.Stat(d.File(name)); err == nil {
				return fmt.Errorf("%w: %s exists but %s is missing: restore the file from a copy, or %s",
					ErrForeign, d.File(name), path, d.rejoinAdvice())
			}
		}
		return WriteFile(path, fmt.Appendf(nil, "lbnode-data %d\n", dataFormat))
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	var v int
	if _, err := fmt.Sscanf(string(b), "lbnode-data %d\n", &v); err != nil {
		return fmt.Errorf("%w: %s does not contain %q, so this is not an lbnode data directory: choose another --data-dir", ErrForeign, path, "lbnode-data N")
	}
	if v > dataFormat {
		return fmt.Errorf("%w: %s has format %d, but this lbnode supports only up to %d: start the newer lbnode that wrote it", ErrForeign, path, v, dataFormat)
	}
	return nil
}

// WriteFile replaces a file atomically and durably.
func WriteFile(path string, data []byte) error {
	if err := atomicfile.WriteFile(path, data, atomicfile.Options{SyncDir: true}); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// lockDir locks the data directory. It waits up to one second in case the previous process is still exiting.
func lockDir(path string) (*os.File, error) {
	f, err := openLock(path)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	deadline := time.Now().Add(time.Second)
	for {
		err := tryLock(f)
		if err == nil {
			break
		}
		if !errors.Is(err, errLocked) {
			_ = f.Close()
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		if time.Now().After(deadline) {
			holder := make([]byte, 32)
			n, _ := f.ReadAt(holder, 0)
			_ = f.Close()
			return nil, fmt.Errorf("%w: another process holds %s (pid %s): stop it first, or give this node its own --data-dir",
				ErrInUse, path, strings.TrimSpace(string(holder[:n])))
		}
		time.Sleep(20 * time.Millisecond)
	}
	// The PID is only used in error messages, so write errors are ignored, and a stalled write is not awaited.
	written := make(chan struct{})
	go func() {
		defer close(written)
		_ = f.Truncate(0)
		_, _ = f.WriteAt(fmt.Appendf(nil, "%d\n", os.Getpid()), 0)
	}()
	select {
	case <-written:
	case <-time.After(100 * time.Millisecond):
	}
	return f, nil
}

// openLock opens the lock file, and does not modify the disk if the file exists. It prefers write access, which NFS
// requires for an exclusive lock.
func openLock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	}
	if err != nil {
		return os.Open(path)
	}
	return f, nil
}

// damaged returns an ErrDamaged error for a corrupt file, with instructions for the operator.
func (d *Dir) damaged(file string, err error) error {
	return fmt.Errorf("%w: %s: %w: %s (in a single-node cluster, start with an empty --data-dir and restore a backup instead)", ErrDamaged, file, err, d.rejoinAdvice())
}

// rejoinAdvice returns the instructions for recovering from a damaged data directory.
func (d *Dir) rejoinAdvice() string {
	return fmt.Sprintf("run lbnode rejoin --data-dir %s --join HOST:PORT with the node's usual flags to move the files aside and join again under a new --name", d.path)
}
