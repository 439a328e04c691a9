package fsm

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/internal/outcome"
	"github.com/lbnode/lbnode/state"
)

// panicOnInfo is a log handler that panics when FSM.apply logs an entry that it may ignore.
type panicOnInfo struct{ slog.Handler }

func (panicOnInfo) Enabled(_ context.Context, l slog.Level) bool { return l == slog.LevelInfo }

func (panicOnInfo) Handle(context.Context, slog.Record) error { panic("bug") }

// ignorableEntry turns an encoded command into one that a future version has marked as safe to skip.
func ignorableEntry(b []byte) []byte {
	b[1], b[2] = b[1]|0x80, 99
	table := crc32.MakeTable(crc32.Castagnoli)
	binary.BigEndian.PutUint32(b[4:], crc32.Update(crc32.Checksum(b[:4], table), table, b[8:]))
	return b
}

func TestFSM_suspendsAtAPanic(t *testing.T) {
	t.Parallel()
	f := NewFSM(Config{Logger: slog.New(panicOnInfo{slog.DiscardHandler}), Fatal: func(err error) { t.Errorf("fatal: %v", err) }})
	var logs []*raft.Log
	for i, id := range []string{"a", "b", "poison", "c"} {
		data, err := state.Encode(putBackend(id, 1))
		if err != nil {
			t.Fatal(err)
		}
		logs = append(logs, &raft.Log{Index: uint64(i + 1), Term: 1, Data: data})
	}
	logs[2].Data = ignorableEntry(logs[2].Data)
	f.Prepare(logs)
	if f.Suspension() != nil {
		t.Fatal("an entry that is not committed has suspended the FSM")
	}
	responses := append(f.ApplyBatch(logs), f.Apply(&raft.Log{Index: 5, Term: 1, Data: logs[3].Data}))
	for i, r := range responses {
		if _, refused := r.(*Suspension); refused != (i >= 2) || r == nil {
			t.Errorf("response to entry %d: %v", i+1, r)
		}
	}
	newer := *f.View()
	newer.Index = 9
	var snapshot bytes.Buffer
	if err := errors.Join(state.WriteSnapshot(&snapshot, &newer), f.Restore(io.NopCloser(&snapshot))); err != nil {
		t.Error(err)
	}
	if limit, stopped := f.AppliedLimit(); !stopped || limit != 2 || f.View().Index != 2 || f.View().Len(state.KindBackend) != 2 {
		t.Errorf("applied up to %d, view at %d; want both at 2", limit, f.View().Index)
	}
	_, snapshotErr := f.Snapshot()
	_, doErr := NewStore(f, nil, time.Now).Do(t.Context(), putBackend("d", 1))
	for _, err := range []error{snapshotErr, doErr, f.Wait(t.Context(), 3)} {
		if !errors.Is(err, outcome.ErrSuspended) {
			t.Errorf("error = %v, want ErrSuspended", err)
		}
	}
}

func TestViewFile_keepsThePreviousConfiguration(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, s := newStore(t)
		file := ViewFile{Path: filepath.Join(t.TempDir(), "view")}
		if err := os.WriteFile(file.Path, []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
		go file.Follow(t.Context(), Following{View: s.View, Interval: time.Second, Report: func(err error) { t.Error(err) }})
		for i, step := range []struct{ configGen, wantPrevious uint64 }{{1, 0}, {1, 0}, {3, 2}, {3, 2}, {5, 4}} {
			v := *s.View()
			v.Index, v.ConfigGen = uint64(i+1), step.configGen
			f.Seed(&v)
			<-time.After(2 * time.Second)
			synctest.Wait()
			if previous, err := file.Previous().Load(); err != nil || previous.Index != step.wantPrevious {
				t.Fatalf("after entry %d: previous = %v, %v; want index %d", v.Index, previous, err, step.wantPrevious)
			}
		}
	})
}

// BenchmarkTry measures what the trial before the proposal adds to a write.
func BenchmarkTry(b *testing.B) {
	f := NewFSM(Config{Logger: slog.New(slog.DiscardHandler)})
	for i := range uint64(1000) {
		f.Apply(&raft.Log{Index: i + 1, Term: 1, Data: encodedBackend(b, fmt.Sprint("b", i))})
	}
	data := encodedBackend(b, "new")
	for b.Loop() {
		if err := f.try(data); err != nil {
			b.Fatal(err)
		}
	}
}

func encodedBackend(b *testing.B, id string) []byte {
	data, err := state.Encode(putBackend(id, 1))
	if err != nil {
		b.Fatal(err)
	}
	return data
}
