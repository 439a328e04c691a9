// Package files serves the directories of routes from the node's disk.
//
// [Compile] turns a route into a [Directory]. [Server.Respond] returns a [Response], which yields an HTTP/1.1 message as a
// backend would. Only its Read method waits for the disk, so the engine calls that on another goroutine.
//
// Every request resolves the symbolic links of its path again, so a deployment can swap a link at any time. The resolved
// path must be below one of [Config.Dirs], and outside [Config.Private]. The file is opened one directory at a time, so
// that a link that changes in between cannot lead elsewhere.
package files

import (
	"cmp"
	"context"
	"log/slog"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/state"
)

// Timeout is the longest time that a request waits for one read from the disk.
const Timeout = 15 * time.Second

// A file system call occupies a thread until the disk responds, so the number of concurrent calls is limited.
const (
	maxCalls        = 256
	maxCallsPerRoot = 16 // lower, so that a stalled directory leaves threads for the others
)

// Config configures a Server.
type Config struct {
	Dirs    []string // the directories below which files may be served
	Private []string // the files and directories that are never served
	Logger  *slog.Logger
}

// Server serves files. It is safe for concurrent use.
type Server struct {
	cfg   Config
	calls chan struct{}
	tags  tagCache

	policy     atomic.Pointer[policy]
	refreshing sync.Mutex

	mu        sync.Mutex
	rootCalls map[string]chan struct{}
	records   map[recordKey]*record
}

// New returns a Server. It does not access the disk.
func New(cfg Config) *Server {
	return &Server{cfg: cfg, calls: make(chan struct{}, maxCalls), rootCalls: map[string]chan struct{}{}, records: map[recordKey]*record{}}
}

// Directory holds the compiled files action of a route.
type Directory struct {
	Root      string
	key       recordKey
	index     []string
	fallback  string
	extension string // without a dot
	prefix    string // decoded, and without a final slash
	byRegex   bool   // the route rewrites paths with a regular expression

	addsCacheControl bool // the route adds its own Cache-Control header
	addsEncoding     bool // and its own Content-Encoding header
}

// Compile returns the directory that a route serves, or nil if it serves none.
func Compile(r *state.RouteSpec) *Directory {
	if !r.ServesFiles() {
		return nil
	}
	decoded, _ := url.PathUnescape(r.FilesPrefix()) // a prefix with an invalid escape is used as it is
	return &Directory{
		Root: r.Files.Root, key: keyOf(&r.Files), index: r.Files.IndexFiles(), fallback: r.Files.Fallback, extension: r.Files.Extension,
		prefix: strings.TrimRight(cmp.Or(decoded, r.FilesPrefix()), "/"), byRegex: r.Rewrite.Regex != "",
		addsCacheControl: addsHeader(r.ResponseHeaders, "Cache-Control"),
		addsEncoding:     addsHeader(r.ResponseHeaders, "Content-Encoding"),
	}
}

// HasFallback reports whether the directory has a page for paths that do not exist.
func (d *Directory) HasFallback() bool { return d.fallback != "" }

func addsHeader(ops state.HeaderOps, name string) bool {
	for added := range ops.Add {
		if strings.EqualFold(added, name) {
			return true
		}
	}
	return false
}

// useDisk calls f once the limits allow another call for root. It returns an error if ctx ends before that.
func (s *Server) useDisk(ctx context.Context, root string, f func()) error {
	for _, calls := range [...]chan struct{}{s.callsOf(root), s.calls} {
		select {
		case calls <- struct{}{}:
			defer func() { <-calls }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	f()
	return nil
}

func (s *Server) callsOf(root string) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := s.rootCalls[root]
	if calls == nil {
		calls = make(chan struct{}, maxCallsPerRoot)
		s.rootCalls[root] = calls
	}
	return calls
}
