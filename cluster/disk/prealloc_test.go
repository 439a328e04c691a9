package disk

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

func TestPreallocated_staysAheadOfTheLog(t *testing.T) {
	t.Parallel()
	const entries = 20 * preallocEvery
	for name, c := range map[string]struct {
		free  int64
		ahead bool
	}{"room": {1 << 30, true}, "little room": {2 << 20, false}} {
		path := filepath.Join(t.TempDir(), boltFile)
		bolt, err := openBolt(path, readWrite)
		must(t, err)
		disk := &Space{reserve: 2 << 20}
		disk.left.Store(c.free)
		p, err := newPreallocated(bolt, path, disk, slog.New(slog.DiscardHandler))
		must(t, err)
		data, ahead := bytes.Repeat([]byte("x"), 500), true
		for i := range uint64(entries) {
			must(t, p.StoreLogs([]*raft.Log{{Index: i + 1, Term: 1, Data: data}}))
			unused := unusedBytes(t, p.file)
			if ahead = ahead && (i < preallocEvery || unused > preallocBytes/2); unused > 2*preallocBytes {
				t.Fatalf("%s: %d bytes are unused after %d entries", name, unused, i+1)
			}
		}
		if must(t, p.Close()); ahead != c.ahead {
			t.Errorf("%s: the file stays ahead = %v, want %v", name, ahead, c.ahead)
		}
		must(t, checkBolt(path))
		bolt, err = openBolt(path, readOnly)
		must(t, err)
		for i := range uint64(entries) {
			var l raft.Log
			if err := bolt.GetLog(i+1, &l); err != nil || !bytes.Equal(l.Data, data) {
				t.Fatalf("%s: entry %d is not what was stored: %v", name, i+1, err)
			}
		}
		must(t, bolt.Close())
	}
}

func TestOpenStore_preallocatesTheLog(t *testing.T) {
	t.Parallel()
	f, err := os.Open(usedLog(t, preallocEvery))
	must(t, err)
	defer f.Close()
	if got := unusedBytes(t, f); got < preallocBytes/2 {
		t.Errorf("%d bytes of the log's file are unused, want at least %d", got, preallocBytes/2)
	}
}

func unusedBytes(t *testing.T, f *os.File) int64 {
	t.Helper()
	st, err := f.Stat()
	must(t, err)
	meta, err := readBoltMeta(f, st.Size())
	must(t, err)
	return meta.unused(st.Size())
}
