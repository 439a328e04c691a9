package node

import (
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
	f := localStateFile{filepath.Join(t.TempDir(), "marks.json")}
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
	if err := (localStateFile{filepath.Join(t.TempDir(), "no", "marks.json")}).save(want); err == nil {
		t.Error("a file in a directory that is not there was saved")
	}
	if err := os.WriteFile(f.path, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := f.load(); err == nil || !strings.Contains(err.Error(), "marks.json") {
		t.Errorf("half a file = %v", err)
	}
}
