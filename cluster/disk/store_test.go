package disk

import (
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

// usedLog stores commands one by one in a new data directory, and returns the path of the closed log.
func usedLog(t *testing.T, commands uint64) string {
	t.Helper()
	d, err := Open(t.TempDir(), "a")
	must(t, err)
	defer d.Close()
	s, err := OpenStore(StoreConfig{Dir: d, OnFail: func(err error) { panic(err) }, RaftLogger: hclog.NewNullLogger()})
	must(t, err)
	for i := range commands {
		must(t, s.Log.StoreLog(&raft.Log{Index: i + 1, Term: 1, Data: make([]byte, 100)}))
	}
	must(t, s.Close())
	return d.File(raftDir, boltFile)
}

func TestOpenBolt_inUse(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "raft.db")
	s, err := openBolt(path, readWrite)
	must(t, err)
	defer s.Close()
	_, err = openBolt(path, readWrite)
	if !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), "another process holds "+path) {
		t.Errorf("second open: %v, want %v and the path", err, ErrInUse)
	}
}

func TestOpen_defaultsToHostName(t *testing.T) {
	t.Parallel()
	d, err := Open(t.TempDir(), "")
	must(t, err)
	defer d.Close()
	if want, err := HostID(); err != nil || d.Identity().NodeID != want {
		t.Errorf("node id = %q, want %q (%v)", d.Identity().NodeID, want, err)
	}
}
