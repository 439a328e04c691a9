package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/internal/crashlog"
	"github.com/lbnode/lbnode/node/config"
	"github.com/lbnode/lbnode/state"
)

// Recovery holds the options of [Recover].
type Recovery struct {
	IgnoreAnswers bool               // recover even if a majority of the voters is reachable
	UpTo          uint64             // if not 0, discard the log entries after this index
	Applying      func(index uint64) // if not nil, called before each log entry is applied
}

// Recovered is the result of [Recover].
type Recovered struct {
	cluster.RecoveryResult
	ClusterID string // ID of the new cluster
	View      *state.View
	Discarded int // number of commands after Recovery.UpTo
}

// Recover turns the node in cfg.DataDir into the only member of a new cluster, after the old cluster has permanently
// lost its quorum or cannot apply its log. The new cluster starts with every log entry that the node has, up to r.UpTo.
// The node must not be running. Recover keeps a copy of the old data.
func Recover(cfg config.Config, r Recovery, log *slog.Logger) (out Recovered, err error) {
	type stop struct{ error } // FSM.Apply cannot return an error, so a fatal one unwinds as a panic
	defer func() {
		switch p := recover().(type) {
		case nil:
		case stop:
			err = fmt.Errorf("%w; nothing was changed", p.error)
		default:
			panic(p)
		}
	}()
	out.ClusterID = cluster.NewClusterID()
	f := fsm.NewFSM(fsm.Config{Logger: log, Fatal: func(err error) { panic(stop{err}) }})
	next := &fsm.Successor{FSM: f, ClusterID: out.ClusterID, UpTo: r.UpTo, Applying: r.Applying}
	out.RecoveryResult, err = cluster.Recover(cluster.Recovery{
		DataDir: cfg.DataDir, ClusterID: out.ClusterID, FSM: next,
		AfterRewrite:    func() error { return resetViewFiles(cfg, f.View()) },
		IgnoreReachable: r.IgnoreAnswers, Now: time.Now(), Logger: log,
	})
	out.View, out.Discarded = f.View(), next.Discarded
	return out, err
}

// CheckRejoin returns an error unless a leader accepts this node's cluster key before ctx is done.
func CheckRejoin(ctx context.Context, cfg config.Config) error {
	keys, err := readKeys(nil, cfg.ClusterKeyFile)
	if err != nil {
		return err
	}
	if err := cluster.AwaitLeader(ctx, cfg.DataDir, cfg.Join, keys); err != nil {
		return fmt.Errorf("cannot reach a leader: %w. Nothing was changed; --force skips this check", err)
	}
	return nil
}

// resetViewFiles saves the first view of a recovered cluster, and deletes the old cluster's previous view and its
// streak of crashes.
func resetViewFiles(cfg config.Config, v *state.View) error {
	file := fsm.ViewFile{Path: cfg.ViewFile()}
	for _, path := range []string{file.Previous().Path, filepath.Join(cfg.DataDir, crashlog.File)} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return file.Save(v)
}
