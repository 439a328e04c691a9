//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd)

package disk

import (
	"errors"
	"os"
)

// errLocked says that another open file holds the lock.
var errLocked = errors.New("locked")

// tryLock leaves the exclusion to bbolt's own file lock on systems without flock.
func tryLock(*os.File) error { return nil }
