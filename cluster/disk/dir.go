package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/internal/atomicfile"
)

// dataFormat is the version of the directory's layout. A newer one is refused.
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

	mu sync.Mutex
	id Identity
}

// Open locks dir, checks its format and reads the identity. In an empty directory it creates both.
// want is the expected node id. If it is empty, any id is accepted, and a new node is named after the host.
// In a directory that Open refuses, it writes only the lock file.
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
			return nil, fmt.Errorf("%s is no data directory of lbnode: %w", dir, err)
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

// checkFormat reads the marker, or writes it into a directory that has no state.
func (d *Dir) checkFormat() error {
	path := d.File(formatFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		for _, name := range []string{identityFile, filepath.Join(raftDir, boltFile)} {
			if _, err := os.Stat(d.File(name)); err == nil {
				return fmt.Errorf("%w: %s exists but %s is missing, so this is not a whole lbnode directory: put the file back from a copy, or %s",
					ErrForeign, d.File(name), path, d.cure())
			}
		}
		return WriteFile(path, fmt.Appendf(nil, "lbnode-data %d\n", dataFormat))
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	var v int
	if _, err := fmt.Sscanf(string(b), "lbnode-data %d\n", &v); err != nil {
		return fmt.Errorf("%w: %s does not say %q: this is not a directory of lbnode, choose another --data-dir", ErrForeign, path, "lbnode-data N")
	}
	if v > dataFormat {
		return fmt.Errorf("%w: %s has format %d and this lbnode knows up to %d: start the newer lbnode that wrote it", ErrForeign, path, v, dataFormat)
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

// lockDir takes the directory's lock, waiting up to a second for a process that
// is just going away.
func lockDir(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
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
	// The number only helps people; failing to write it fails nothing.
	_ = f.Truncate(0)
	_, _ = f.WriteAt(fmt.Appendf(nil, "%d\n", os.Getpid()), 0)
	return f, nil
}

// damaged makes the error for a file of d that cannot be trusted.
func (d *Dir) damaged(file string, err error) error {
	return fmt.Errorf("%w: %s: %w: %s (a lone node: start on an empty --data-dir and restore a backup)", ErrDamaged, file, err, d.cure())
}

// cure is the way out of a directory that cannot be trusted.
func (d *Dir) cure() string {
	return fmt.Sprintf("lbnode rejoin --data-dir %s --join HOST:PORT moves its files aside and joins again under a new --name", d.path)
}
