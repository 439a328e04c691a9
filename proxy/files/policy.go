package files

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	policyLifetime = 2 * time.Second
	// maxPrivateFiles limits how many files of one private directory are also recognized under other names.
	maxPrivateFiles = 1000

	openFlags = os.O_RDONLY | syscall.O_NONBLOCK | syscall.O_NOCTTY // opening a FIFO would block
)

var (
	errOutside  = errors.New("the path leads outside the node's files-dirs")
	errPrivate  = errors.New("the path leads to the node's own data, settings or keys")
	errSpecial  = errors.New("the path is neither a regular file nor a directory")
	errLinkLoop = errors.New("the path has too many symbolic links")

	errUndecided = errors.New("the path must be resolved before it is opened")
)

// policy holds the paths of a Config as they were on the disk at one time. It is immutable.
type policy struct {
	loaded  time.Time
	dirs    []string // without links
	private []string // with and without links
	secrets []secret // the files in private, for recognizing hard links and bind mounts
}

type secret struct {
	path string
	info fs.FileInfo
}

// currentPolicy returns a recent policy. While one request refreshes it, the others use the previous one.
func (s *Server) currentPolicy() *policy {
	p := s.policy.Load()
	switch {
	case p == nil:
		s.refreshing.Lock()
	case time.Since(p.loaded) < policyLifetime || !s.refreshing.TryLock():
		return p
	}
	defer s.refreshing.Unlock()
	if s.policy.Load() == p {
		s.policy.Store(loadPolicy(s.cfg))
	}
	return s.policy.Load()
}

func loadPolicy(cfg Config) *policy {
	p := &policy{}
	for _, dir := range cfg.Dirs {
		p.dirs = append(p.dirs, resolveExisting(dir))
	}
	for _, path := range cfg.Private {
		p.addPrivate(resolveExisting(path))
	}
	p.loaded = time.Now()
	return p
}

// resolveExisting returns an absolute path in which the links are resolved as far as the path exists.
func resolveExisting(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolveExisting(parent), filepath.Base(path))
	}
	return path
}

// addPrivate adds a resolved path, the files below it, and the targets of the links below it.
func (p *policy) addPrivate(root string) {
	if p.isPrivate(root) {
		return
	}
	p.private = append(p.private, root)
	limit := len(p.secrets) + maxPrivateFiles
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error { // the function returns no error
		switch {
		case len(p.secrets) >= limit:
			return fs.SkipAll
		case err != nil: // the entry is still protected by its path
		case entry.Type() == fs.ModeSymlink:
			p.addPrivate(resolveExisting(path))
		case entry.Type().IsRegular():
			if info, err := entry.Info(); err == nil {
				p.secrets = append(p.secrets, secret{path, info})
			}
		}
		return nil
	})
}

// within reports whether the clean path is dir or lies below it.
func within(dir, path string) bool {
	rest, ok := strings.CutPrefix(path, dir)
	return ok && (rest == "" || os.IsPathSeparator(rest[0]) || os.IsPathSeparator(dir[len(dir)-1]))
}

func (p *policy) isPrivate(path string) bool {
	return slices.ContainsFunc(p.private, func(dir string) bool { return within(dir, path) })
}

// isSecret reports whether an open file is one of the private files.
func (p *policy) isSecret(info fs.FileInfo) bool {
	return slices.ContainsFunc(p.secrets, func(s secret) bool {
		if !os.SameFile(s.info, info) {
			return false
		}
		now, err := os.Stat(s.path) // another file may have got the inode of a deleted one
		return err == nil && os.SameFile(now, info)
	})
}

// file is an open regular file or directory.
type file struct {
	*os.File
	info     fs.FileInfo
	name     string // the path as requested, which determines the type
	resolved string

	isFallback bool // the file stands in for one that is missing
}

// open opens the regular file or directory at an absolute path, if the policy allows it.
func (p *policy) open(path string) (*file, error) {
	f, resolved, err := p.openByWalking(path)
	if errors.Is(err, errUndecided) {
		f, resolved, err = p.openByResolving(path)
	}
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	switch {
	case err != nil:
	case !info.Mode().IsRegular() && !info.IsDir():
		err = errSpecial
	case p.isSecret(info):
		err = errPrivate
	default:
		return &file{File: f, info: info, name: path, resolved: resolved}, nil
	}
	f.Close()
	return nil, err
}

// openByResolving opens path if it leads to an allowed place. resolved is the path without links.
func (p *policy) openByResolving(path string) (f *os.File, resolved string, err error) {
	resolved, err = filepath.EvalSymlinks(path)
	if err != nil {
		_, isPathError := errors.AsType[*fs.PathError](err)
		if !isPathError && !errors.Is(err, syscall.ENOTDIR) {
			err = errLinkLoop
		}
		return nil, "", err
	}
	base, err := p.baseOf(resolved)
	if err != nil {
		return nil, "", err
	}
	root, err := os.OpenRoot(base)
	if err != nil {
		return nil, "", err
	}
	defer root.Close()
	name := "." + string(filepath.Separator) + resolved[len(base):]
	f, err = root.OpenFile(filepath.Clean(name), openFlags, 0)
	if errors.Is(err, syscall.ENXIO) { // a socket
		return nil, "", errSpecial
	}
	return f, resolved, err
}

// baseOf returns the directory to which the opening of a resolved path is confined. That is the allowed directory, or if it
// contains something private, the highest directory on the way that does not.
func (p *policy) baseOf(path string) (string, error) {
	i := slices.IndexFunc(p.dirs, func(dir string) bool { return within(dir, path) })
	if i < 0 {
		return "", errOutside
	}
	if p.isPrivate(path) {
		return "", errPrivate
	}
	base := p.dirs[i]
	containsPrivate := func(private string) bool { return within(base, private) }
	for base != path && slices.ContainsFunc(p.private, containsPrivate) {
		next := strings.IndexByte(path[len(base)+1:], filepath.Separator)
		if next < 0 {
			break
		}
		base = path[:len(base)+1+next]
	}
	return base, nil
}
