package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/status/degraded"
)

// viewFileInterval is the minimum time between two writes of the file that caches the replicated state on disk.
const viewFileInterval = time.Second

func (n *Node) viewFile() fsm.ViewFile { return fsm.ViewFile{Path: n.cfg.ViewFile()} }

func (n *Node) buildState() error {
	n.watchBugs()
	if n.opts.Command != nil { // in-process tests must not tune the GC
		b, _ := briefingOf(n.opts.Before)
		memory.LimitStart(n.opts.Before.Memory() + *cmp.Or(b.OtherMemory, new(int64)))
	}
	view, err := n.loadView()
	if err != nil {
		return err
	}
	n.fsm = fsm.NewFSM(fsm.Config{Fatal: n.fail, Logger: n.log})
	n.fsm.Seed(view)
	if n.bugs.crashes >= crashesToSuspend && view.ClusterID != "" { // without a view, there would be nothing to serve
		n.fsm.Suspend(fmt.Errorf("%w %d times in a row", degraded.ErrCrashed, n.bugs.crashes))
	}
	return nil
}

// loadView returns the view to serve until Raft provides a newer one. The view files are only copies, so a node whose
// files are damaged starts with an empty view.
func (n *Node) loadView() (*state.View, error) {
	if n.bugs.crashes > crashesToSuspend { // the node has crashed although it applied nothing, so the saved view may be the cause
		if v := n.loadPreviousView(); v.Index > 0 {
			return v, nil
		}
	}
	v, err := n.viewFile().Load()
	switch {
	case errors.Is(err, state.ErrNewerSnapshot): // a newer version also wrote the Raft store
		return nil, err
	case err != nil:
		v = n.loadPreviousView()
		n.log.Warn("cannot read the saved state; starting from an older copy or the log, and catching up from there", "index", v.Index, "error", err)
	default:
		n.savedGen = v.ConfigGen
	}
	return v, nil
}

// loadPreviousView returns the last view of the previous configuration, or an empty view.
func (n *Node) loadPreviousView() *state.View {
	v, err := n.viewFile().Previous().Load()
	if err != nil {
		n.log.Warn("cannot read the previous copy of the state", "error", err)
		return state.NewView()
	}
	return v
}

// compileSavedView gives the proxy its first table. A view that another version has saved may not compile. An upgrade
// then fails, so that the old version continues. Any other start falls back to the previous view, or to no routes, so
// that the API is there to delete the cause.
func (n *Node) compileSavedView() error {
	err := n.compile(n.fsm.View())
	if err == nil || n.opts.Before != nil {
		return err
	}
	n.savedGen = 0
	if n.proxy.Update(n.loadPreviousView()) == nil {
		return nil
	}
	return n.proxy.Update(state.NewView())
}

// saveViews keeps the newest view that compiled in the view file, so that a restarted node can always serve it.
func (n *Node) saveViews(ctx context.Context) {
	if n.bugs.crashes >= crashesToSuspend && n.fsm.Suspension() != nil { // keep both files as they are
		return
	}
	n.viewFile().Follow(ctx, fsm.Following{
		View: n.compiledView, Interval: viewFileInterval, ConfigGen: n.savedGen,
		Report: func(err error) { n.log.Error("cannot save the current state to disk", "error", err) },
	})
}

// compiledView returns the newest view whose configuration has compiled.
func (n *Node) compiledView() *state.View {
	served := n.proxy.InEffect()
	if v := n.fsm.View(); v.ConfigGen == served.ConfigGen && n.bugs.uncompiled.Load() == nil {
		return v // the proxy stops following the log slightly before the last save
	}
	return served
}
