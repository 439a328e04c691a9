package recording

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/lbnode/lbnode/bbb/ids"
	"github.com/lbnode/lbnode/state"
)

func TestSweep(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.uploaded(recordID)
	w.uploaded(another)
	if _, err := w.m.Do(t.Context(), state.BBB(state.BBBOp{DeleteRecordings: &state.DeleteRecordings{IDs: []string{another}}})); err != nil {
		t.Fatal(err)
	}
	if _, err := w.files.Begin(t.Context(), "x", "y"); err != nil { // start an upload and never finish it
		t.Fatal(err)
	}
	for _, tc := range []struct {
		later time.Duration
		left  int
	}{{0, 3}, {2 * time.Hour, 1}} {
		w.now = w.now.Add(tc.later)
		if err := w.s.Sweep(t.Context()); err != nil {
			t.Fatal(err)
		}
		if ids, err := w.files.IDs(t.Context()); err != nil || len(ids) != tc.left {
			t.Errorf("after %s: %v, %v, want %d left", tc.later, ids, err, tc.left)
		}
	}
}

// A watcher skips views, so several changes can lie between two calls.
func TestRemoveDeleted(t *testing.T) {
	t.Parallel()
	imported := func(w *world, id string) {
		if _, err := w.s.ImportXML(w.t.Context(), []byte(document(id, ids.Encode("uni-key", "room"))), ImportOptions{}); err != nil {
			w.t.Fatal(err)
		}
	}
	for name, tc := range map[string]struct {
		change func(*world)
		left   []string
	}{
		"deleted":                    {func(w *world) { w.unindex(recordID) }, nil},
		"deleted as another arrives": {func(w *world) { w.unindex(recordID); imported(w, another) }, nil},
		"uploaded and deleted":       {func(w *world) { w.uploaded(another); w.unindex(another) }, []string{recordID}},
		"deleted and uploaded again": {func(w *world) { w.unindex(recordID); w.uploaded(recordID) }, []string{recordID}},
		"changed":                    {func(w *world) { w.call("uni", "publishRecordings", "publish=false&recordID="+recordID) }, []string{recordID}},
		"another cluster's state": {func(w *world) {
			w.m.view = state.NewView()
			w.m.view.ClusterID = "other"
		}, []string{recordID}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.uploaded(recordID)
			w.s.RemoveDeleted(t.Context())
			tc.change(w)
			w.s.RemoveDeleted(t.Context())
			w.wantFiles(tc.left...)
		})
	}
}

// A node can see a deletion after it has stored the files of a later upload.
func TestRemoveDeleted_behind(t *testing.T) {
	t.Parallel()
	for name, leads := range map[string]bool{"catches up": true, "no leader": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.uploaded(recordID)
			latest := w.m.view
			w.unindex(recordID)
			w.s.cfg.CatchUp = func(context.Context) error {
				if !leads {
					return state.ErrNoLeader
				}
				w.m.view = latest
				return nil
			}
			w.s.RemoveDeleted(t.Context())
			w.wantFiles(recordID)
		})
	}
}

// hookedStore calls before ahead of each command.
type hookedStore struct {
	Store
	before func()
}

func (s hookedStore) Do(ctx context.Context, c state.Command) (state.Result, error) {
	s.before()
	return s.Store.Do(ctx, c)
}

// A watcher can see a deletion when the next upload has stored its files, but is not in the index yet.
func TestRemoveDeleted_duringUpload(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.uploaded(recordID)
	w.unindex(recordID)
	removed := make(chan struct{})
	w.s.cfg.Store = hookedStore{w.m, func() {
		go func() {
			w.s.RemoveDeleted(t.Context())
			close(removed)
		}()
		select {
		case <-removed:
		case <-time.After(100 * time.Millisecond):
		}
	}}
	w.uploaded(recordID)
	<-removed
	w.wantFiles(recordID)
}

// unindex deletes a recording as another node does.
func (w *world) unindex(id string) {
	w.t.Helper()
	if _, err := w.m.Do(w.t.Context(), state.BBB(state.BBBOp{DeleteRecordings: &state.DeleteRecordings{IDs: []string{id}}})); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) wantFiles(ids ...string) {
	w.t.Helper()
	files, err := w.files.IDs(w.t.Context())
	if left := slices.Sorted(maps.Keys(files)); err != nil || !slices.Equal(left, ids) {
		w.t.Errorf("files of %v, %v, want %v", left, err, ids)
	}
}
