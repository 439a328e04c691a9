package files

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// randomTree has directories, files, FIFOs, sockets and links. They share a few names, so most random paths lead somewhere.
type randomTree struct {
	*host
	random *rand.Rand
}

func (r randomTree) pick(from ...string) string { return from[r.random.IntN(len(from))] }

// name returns a relative path of up to depth elements. Some paths are not clean.
func (r randomTree) name(depth int) string {
	parts := make([]string, 1+r.random.IntN(depth))
	for i := range parts {
		parts[i] = r.pick("a", "b", "c")
		if r.random.IntN(6) == 0 {
			parts[i] = r.pick("..", "..", ".", "a/", "missing")
		}
	}
	return strings.Join(parts, "/")
}

// fill creates the entries of dir.
func (r randomTree) fill(dir string, depth int) {
	for _, name := range []string{"a", "b", "c"} {
		path := filepath.Join(dir, name)
		if depth < 1+r.random.IntN(4) {
			r.must(os.Mkdir(path, 0o700))
			r.fill(path, depth+1)
			r.mayRestrict(path)
			continue
		}
		switch r.pick("file", "file", "link", "link", "link", "FIFO", "socket") {
		case "file":
			r.must(os.WriteFile(path, nil, 0o600))
			r.mayRestrict(path)
		case "link":
			r.must(os.Symlink(r.pick("", "../", r.dir+"/")+r.name(3), path))
		case "FIFO":
			r.must(syscall.Mkfifo(path, 0o600))
		case "socket":
			r.must(syscall.Mknod(path, syscall.S_IFSOCK|0o600, 0))
		}
	}
}

// mayRestrict sometimes takes away the permission to read path, or to enter it.
func (r randomTree) mayRestrict(path string) {
	if r.random.IntN(10) == 0 {
		modes := []fs.FileMode{0, 0o300, 0o600}
		r.must(os.Chmod(path, modes[r.random.IntN(len(modes))]))
		r.t.Cleanup(func() { r.must(os.Chmod(path, 0o700)) })
	}
}

// policy returns a policy whose paths may contain links, as if the disk had changed since it was loaded.
func (r randomTree) policy() *policy {
	return &policy{
		dirs:    []string{r.path(r.name(3)), r.pick("/", r.dir, r.path("a"), r.path("b"))},
		private: []string{r.path(r.name(5))},
	}
}

// obeyPermissions makes file permissions apply to the test's goroutine, even if it runs as root.
func obeyPermissions(t *testing.T) {
	const nobody = 65534
	runtime.LockOSThread() // the thread ends with the test
	if err := syscall.Setfsuid(nobody); err != nil {
		t.Fatal(err)
	}
}

// compareOpens fails the test if walking and resolving disagree about path. It returns the kind of result.
func (h *host) compareOpens(p *policy, path string) string {
	got, gotPath, gotErr := p.openByWalking(path)
	if errors.Is(gotErr, errUndecided) {
		return "undecided"
	}
	want, wantPath, wantErr := p.openByResolving(path)
	if errors.Is(gotErr, fs.ErrNotExist) && errors.Is(wantErr, fs.ErrNotExist) {
		return "missing"
	}
	if gotErr != nil || wantErr != nil || gotPath != wantPath {
		h.t.Fatalf("walking %s within %q except %q = %q, %v; want %q, %v", path, p.dirs, p.private, gotPath, gotErr, wantPath, wantErr)
	}
	defer got.Close()
	defer want.Close()
	gotInfo, err := got.Stat()
	h.must(err)
	wantInfo, err := want.Stat()
	h.must(err)
	if !os.SameFile(gotInfo, wantInfo) {
		h.t.Fatalf("walking %s opens another file than %s", path, wantPath)
	}
	if gotPath != path {
		return "linked"
	}
	return "direct"
}

func TestPolicy_walkingAgreesWithResolving(t *testing.T) {
	t.Parallel()
	obeyPermissions(t)
	random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	results := map[string]int{}
	for range 30 {
		tree := randomTree{newHost(t, nil), random}
		tree.dir = resolveExisting(tree.path("1/2/3/4/5/6/7/8")) // ".." must not lead to the files of other tests
		tree.must(os.MkdirAll(tree.dir, 0o700))
		tree.fill(tree.dir, 0)
		for range 1000 {
			results[tree.compareOpens(tree.policy(), tree.dir+"/"+tree.name(5))]++
		}
	}
	t.Log(results)
	for _, kind := range []string{"direct", "linked", "missing", "undecided"} {
		if results[kind] == 0 {
			t.Errorf("no path is %s", kind)
		}
	}
}

func TestPolicy_walkingAgreesOnLongPaths(t *testing.T) {
	t.Parallel()
	h := newHost(t, nil)
	h.dir = resolveExisting(h.dir)
	root, err := os.OpenRoot(h.dir)
	h.must(err)
	defer root.Close()
	deep := strings.Repeat(strings.Repeat("d", 99)+"/", (syscall.PathMax-len(h.dir))/100-1)
	for _, length := range []int{syscall.PathMax - 1, syscall.PathMax} {
		name := deep + strings.Repeat("e", length-len(h.dir+"/"+deep))
		h.must(root.MkdirAll(name, 0o700))
		h.compareOpens(&policy{dirs: []string{h.dir}}, h.path(name))
	}
}

func TestServer_closesItsDescriptors(t *testing.T) {
	t.Parallel()
	h := newHost(t, map[string]string{"srv/app/1/dir/a": "a", "srv/app/current": "-> 1", "srv/app/loop": "-> loop"})
	h.want(app, "/current/dir/a", 200, "a")
	for _, path := range []string{"/current/dir/b", "/current/gone/a", "/current/dir/a/b", "/loop"} {
		h.want(app, path, 404, "")
	}
	descriptors, err := filepath.Glob("/proc/self/fd/*")
	h.must(err)
	for _, fd := range descriptors {
		if path, err := os.Readlink(fd); err == nil && within(resolveExisting(h.dir), path) {
			t.Errorf("%s is still open", path)
		}
	}
}
