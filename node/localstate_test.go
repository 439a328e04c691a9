package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/cluster/fence"
	"github.com/lbnode/lbnode/state"
)

func TestMarksFile(t *testing.T) {
	t.Parallel()
	f := localStateFile{path: filepath.Join(t.TempDir(), "marks.json")}
	if m, err := f.load(); err != nil || m != (localState{}) {
		t.Errorf("without a file: %+v, %v", m, err)
	}
	want := localState{Drained: true, Fence: fence.Ack{Index: 7, After: state.Duration(5 * time.Second)}}
	if err := f.save(want); err != nil {
		t.Fatal(err)
	}
	if m, err := f.load(); err != nil || m != want {
		t.Errorf("load = %+v, %v, want %+v", m, err, want)
	}
	if left, _ := filepath.Glob(filepath.Join(filepath.Dir(f.path), ".*.tmp")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	if err := (&localStateFile{path: filepath.Join(t.TempDir(), "no", "marks.json")}).save(want); err == nil {
		t.Error("a file in a directory that is not there was saved")
	}
	if err := os.WriteFile(f.path, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := f.load(); err == nil || !strings.Contains(err.Error(), "marks.json") {
		t.Errorf("half a file = %v", err)
	}
}

// A node starts with a damaged file. A change that cannot be saved takes effect, and is saved when the disk recovers.
func TestSetLocal_badDisk(t *testing.T) {
	t.Parallel()
	n := &Node{log: slog.New(slog.DiscardHandler)}
	n.cfg.DataDir = t.TempDir()
	if err := os.Mkdir(n.cfg.MarksFile(), 0o700); err != nil { // can be neither read nor replaced
		t.Fatal(err)
	}
	if err := n.loadLocalState(); err != nil || n.local != (localState{LongestLease: assumedLease}) {
		t.Fatalf("loadLocalState = %v with %+v", err, n.local)
	}
	defer n.close()
	drain := func(m *localState) { m.Drained = true }
	for range 2 {
		if err := n.setLocal(drain); err == nil {
			t.Error("setLocal reports an unsaved change as saved")
		}
	}
	if err := os.Remove(n.cfg.MarksFile()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the change on disk", func() bool { m, _ := n.localFile.load(); return m.Drained && n.setLocal(drain) == nil })
}
