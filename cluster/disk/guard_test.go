package disk

import (
	"bytes"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestSeal(t *testing.T) {
	t.Parallel()
	l := &raft.Log{Index: 7, Term: 3, Type: raft.LogCommand, Data: []byte("data"), Extensions: []byte("ext")}
	s := seal(l)
	if string(l.Extensions) != "ext" {
		t.Fatal("seal changed the original")
	}
	for name, change := range map[string]func(*raft.Log){
		"index": func(l *raft.Log) { l.Index++ }, "term": func(l *raft.Log) { l.Term++ }, "type": func(l *raft.Log) { l.Type++ },
		"data": func(l *raft.Log) { l.Data = []byte("dbta") }, "extensions": func(l *raft.Log) { l.Extensions[6] ^= 1 },
		"no seal": func(l *raft.Log) { l.Extensions = nil }, "version": func(l *raft.Log) { l.Extensions[0]++ },
	} {
		c := *s
		c.Extensions = bytes.Clone(s.Extensions)
		change(&c)
		if err := unseal(&c); err == nil {
			t.Errorf("%s was changed: no error", name)
		}
	}
	if err := unseal(s); err != nil || string(s.Extensions) != "ext" {
		t.Errorf("unseal: %v, extensions %q", err, s.Extensions)
	}
}

// TestForget checks that the indexes of the latest configuration and command are updated when entries are deleted.
func TestForget(t *testing.T) {
	t.Parallel()
	bolt, err := openBolt(filepath.Join(t.TempDir(), "raft.db"), readWrite)
	must(t, err)
	g := &guardedStore{inner: bolt, limit: time.Second, onFail: func(err error) error { t.Error(err); return err }, closed: make(chan struct{})}
	defer g.Close()
	for i, typ := range []raft.LogType{
		raft.LogConfiguration, raft.LogCommand, raft.LogCommand, raft.LogConfiguration, raft.LogNoop, raft.LogBarrier,
		raft.LogCommand, raft.LogConfiguration, raft.LogCommand, raft.LogCommand, raft.LogBarrier,
	} {
		must(t, g.StoreLog(&raft.Log{Index: uint64(i) + 1, Term: 1, Type: typ, Data: raft.EncodeConfiguration(raft.Configuration{})}))
	}
	check := func(conf, last uint64) {
		t.Helper()
		if gotConf, gotLast := g.conf.Load().index(), g.last.Load(); gotConf != conf || gotLast != last {
			t.Fatalf("configuration at %d, last entry of interest at %d; want %d, %d", gotConf, gotLast, conf, last)
		}
	}
	check(8, 10)
	must(t, g.DeleteRange(10, 11)) // delete only entries that follow the latest configuration entry
	check(8, 9)
	must(t, g.DeleteRange(7, 9)) // delete the latest configuration entry too
	check(4, 4)
	g.trackSnapshot(&Membership{Index: 4})
	must(t, g.DeleteRange(1, 5)) // compact the log; the configuration remains in the snapshot
	check(4, 0)
	must(t, g.DeleteRange(6, 6))
	check(4, 0)
}
