package journal

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// lastTen is a store that retains ten records.
type lastTen struct{ all, unsaved []string }

func (s *lastTen) Restore(r string) { s.all = append(s.all[max(len(s.all)-9, 0):], r) }

func (s *lastTen) add(r string) { s.Restore(r); s.unsaved = append(s.unsaved, r) }

func (s *lastTen) TakeNew() (out []string) { out, s.unsaved = s.unsaved, nil; return out }

func (s *lastTen) TakeAll() []string { s.unsaved = nil; return s.all }

func open(t *testing.T, path string, want ...string) (*File[string], *lastTen) {
	t.Helper()
	s := &lastTen{}
	f := New(path, s)
	if must(t, f.Sync()); !slices.Equal(s.all, want) {
		t.Fatalf("restored %q, want %q", s.all, want)
	}
	return f, s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestFile_twoProcesses(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	old, a := open(t, path)
	a.add("before")
	must(t, old.Sync())
	next, b := open(t, path, "before")
	b.add("new")
	must(t, next.Sync())
	a.add("late")
	must(t, old.Append())
	must(t, next.Sync())
	must(t, next.Sync())
	open(t, path, "before", "new", "late")
	if !slices.Equal(b.all, []string{"before", "new", "late"}) {
		t.Errorf("the new process has %q", b.all)
	}
}

func TestFile_damagedOrLost(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "dir")
	must(t, os.Mkdir(dir, 0o700))
	path := filepath.Join(dir, "log")
	must(t, os.WriteFile(path, []byte("\x00\xff\nx 17\nx \"kept\"\nx \"ha"), 0o600))
	f, s := open(t, path, "kept")
	s.add("next")
	must(t, f.Sync())
	open(t, path, "kept", "next")

	must(t, os.RemoveAll(dir))
	if s.add("unsaved"); f.Sync() == nil {
		t.Error("saving without a directory succeeded")
	}
	must(t, os.Mkdir(dir, 0o700))
	must(t, f.Sync())
	open(t, path, "kept", "next", "unsaved")
}

func TestFile_staysSmall(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	f, s := open(t, path)
	for i := range 100 {
		s.add(strings.Repeat("x", 30_000+i))
		must(t, f.Sync())
	}
	if info, _ := os.Stat(path); info.Size() > minRewrite+100_000 {
		t.Errorf("the file has %d bytes", info.Size())
	}
	open(t, path, s.all...)
}

// dated is a record that expires.
type dated struct {
	Name string
	End  time.Time
}

func (d dated) Expires() time.Time { return d.End }

func wantNames(t *testing.T, path, want string) {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	if got := strings.Join(regexp.MustCompile(`past|soon|later`).FindAllString(string(text), -1), " "); got != want {
		t.Errorf("%s has %q, want %q", filepath.Base(path), got, want)
	}
}

// Expired records leave a small file and its copy, even if the store still has them.
func TestFile_expires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		path, copied := filepath.Join(t.TempDir(), "log"), filepath.Join(t.TempDir(), "copy")
		lines, err := New(path, &list[dated]{}).encode([]dated{{"past", time.Now().Add(-day)}, {"soon", time.Now().Add(day)}, {"later", time.Now().Add(3 * day)}})
		must(t, err)
		must(t, os.WriteFile(path, lines, 0o600))
		must(t, os.WriteFile(copied, lines, 0o600))
		f := New(path, &list[dated]{})
		for _, want := range []string{"soon later", "later", ""} {
			must(t, f.Sync())
			wantNames(t, path, want)
			must(t, Prune[dated](copied))
			wantNames(t, copied, want)
			time.Sleep(2 * day)
		}
	})
}
