package recording

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"time"
)

// Files stores the files of recordings. Its methods are safe for concurrent use and may block until their context is
// canceled. Names are relative to a recording and format, and must pass CheckName.
type Files interface {
	// Begin starts an upload of one format of a recording. Existing files remain until Commit.
	Begin(ctx context.Context, id, format string) (Upload, error)
	// Open returns a file, or an error that wraps fs.ErrNotExist.
	Open(ctx context.Context, id, format, name string) (File, error)
	// Remove removes all files of a recording. Missing files are not an error.
	Remove(ctx context.Context, id string) error
	// IDs returns the ID and last modification time of each recording that has files.
	IDs(ctx context.Context) (map[string]time.Time, error)
	// Shared reports whether every node sees the same files.
	Shared() bool
}

// Upload is an upload in progress for one format of a recording. The caller must call Close. An Upload is not safe for
// concurrent use.
type Upload interface {
	Put(ctx context.Context, name string, r io.Reader, size int64) error
	Commit(ctx context.Context) error
	// Close removes temporary files. Without a preceding Commit, it discards the upload.
	Close() error
}

// File is an open file.
type File interface {
	io.ReadSeekCloser
	Size() int64
	Changed() time.Time
}

const (
	maxName  = 512
	maxDepth = 16
)

// ErrName means that a file name is invalid or outside the recording's directory.
var ErrName = errors.New("invalid file name")

// CheckName returns the cleaned form of a file name. It returns an error that wraps ErrName if the name is absolute,
// hidden or too long, escapes its directory, or contains unsafe characters.
func CheckName(name string) (string, error) {
	clean := path.Clean(name)
	bad := clean == "." || path.IsAbs(clean) || len(clean) > maxName || strings.Count(clean, "/") >= maxDepth ||
		strings.ContainsAny(clean, "\\:") || strings.ContainsFunc(clean, func(r rune) bool { return r < ' ' || r == 0x7f })
	for part := range strings.SplitSeq(clean, "/") {
		bad = bad || strings.HasPrefix(part, ".")
	}
	if bad || !fs.ValidPath(clean) {
		return "", fmt.Errorf("%w: %.80q", ErrName, name)
	}
	return clean, nil
}

// ErrNoFiles means that this node has no storage for recordings.
var ErrNoFiles = errors.New("no storage for recordings is configured; set --recordings-dir or --recordings-bucket")

// NoFiles implements Files for a node without recording storage. The index can still contain recordings that are hosted
// elsewhere.
type NoFiles struct{}

// Begin implements [Files].
func (NoFiles) Begin(context.Context, string, string) (Upload, error) { return nil, ErrNoFiles }

// Open implements [Files].
func (NoFiles) Open(context.Context, string, string, string) (File, error) {
	return nil, fs.ErrNotExist
}

// Remove implements [Files].
func (NoFiles) Remove(context.Context, string) error { return nil }

// IDs implements [Files].
func (NoFiles) IDs(context.Context) (map[string]time.Time, error) { return nil, nil }

// Shared implements [Files].
func (NoFiles) Shared() bool { return false }
