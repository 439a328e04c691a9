package files

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// This file opens ordinary paths without looking up each directory twice. It does not use openat2, because the packaged
// unit's RestrictSUIDSGID blocks that call, and because it would enter directories that the node may not list.

// maxWalks limits the attempts for one path. Each symbolic link takes another attempt.
const maxWalks = 4

// openByWalking is a shortcut for [policy.openByResolving]. It returns the same result, or errUndecided.
func (p *policy) openByWalking(path string) (f *os.File, resolved string, err error) {
	for range maxWalks {
		base, err := p.baseOf(path)
		isOrdinary := err == nil && isClean(path) && len(path) < syscall.PathMax
		if !isOrdinary || !isResolved(filepath.Dir(base)) {
			break
		}
		fd, reached, err := openWithoutLinks(base, path)
		if err == nil {
			return os.NewFile(uintptr(fd), path), path, nil
		}
		if errors.Is(err, syscall.ENOENT) {
			return nil, "", &fs.PathError{Op: "open", Path: reached, Err: err}
		}
		target, err := os.Readlink(reached)
		if err != nil || !isClean(target) { // the meaning of "a/.." and "a/" depends on what a is
			break
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(filepath.Dir(reached), target)
		}
		path = filepath.Join(target, path[len(reached):])
	}
	return nil, "", errUndecided
}

func isClean(path string) bool { return path == filepath.Clean(path) }

// isResolved reports whether path exists and contains no symbolic link.
func isResolved(path string) bool {
	resolved, err := filepath.EvalSymlinks(path)
	return err == nil && resolved == path
}

// openWithoutLinks opens base, and then each further element of the clean path, relative to the previous one. It fails
// at a symbolic link, so it cannot leave base. reached is the prefix of path that it tried last.
func openWithoutLinks(base, path string) (fd int, reached string, err error) {
	const (
		asDirectory = syscall.O_NOFOLLOW | syscall.O_CLOEXEC | syscall.O_DIRECTORY
		asFile      = syscall.O_NOFOLLOW | syscall.O_CLOEXEC | openFlags
	)
	dir, err := syscall.Open(base, asDirectory, 0)
	reached = base
	rest := strings.TrimPrefix(path[len(base):], "/")
	for err == nil {
		name, below, isDirectory := strings.Cut(rest, "/")
		if !isDirectory {
			fd, err = descend(dir, cmp.Or(name, "."), asFile)
			return fd, path, err
		}
		dir, err = descend(dir, name, asDirectory)
		reached = path[:len(path)-len(rest)+len(name)]
		rest = below
	}
	return -1, reached, err
}

// descend opens an entry of dir, and closes dir.
func descend(dir int, name string, flags int) (int, error) {
	fd, err := syscall.Openat(dir, name, flags, 0)
	_ = syscall.Close(dir) // nothing was written
	return fd, err
}
