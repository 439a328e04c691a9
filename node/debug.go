package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/cluster/peer"
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/internal/crashlog"
)

// debugMethod asks a node for its diagnostics. The request is the length of the CPU profile.
const debugMethod peer.Method[time.Duration, api.NodeDebug] = "debug"

const (
	debugTimeout = 4 * time.Second // how long to wait for a node after its CPU profile should have ended
	maxCrashLog  = 1 << 20         // bytes of the last crash report to include
)

// buildDebug lets the other nodes ask for this node's diagnostics, and returns the function that collects those of all nodes.
func (n *Node) buildDebug() func(context.Context, time.Duration) api.Debug {
	debugMethod.Serve(n.cluster, func(ctx context.Context, _ string, cpu time.Duration) (api.NodeDebug, error) {
		return n.diagnostics(ctx, cpu), nil
	})
	return func(ctx context.Context, cpu time.Duration) api.Debug {
		own := make(chan api.NodeDebug, 1)
		go func() {
			defer close(own)
			contain.Run(n.log, "diagnostics", func() { own <- n.diagnostics(ctx, cpu) })
		}()
		others, silent := debugMethod.All(ctx, n.cluster, cpu, otherMembers, cpu+debugTimeout)
		out := api.Debug{Nodes: slices.Collect(maps.Values(others)), Missing: silent.Reasons()}
		if d, ok := <-own; ok {
			out.Nodes = append(out.Nodes, d)
		} else {
			out.Missing = append(out.Missing, api.MissingNode{Node: n.ID(), Reason: "collecting the diagnostics failed; see the node's log"})
		}
		slices.SortFunc(out.Nodes, func(a, b api.NodeDebug) int { return strings.Compare(a.Node, b.Node) })
		return out
	}
}

// diagnostics returns this node's part of a bug report. It takes as long as cpu, or until ctx is done.
func (n *Node) diagnostics(ctx context.Context, cpu time.Duration) api.NodeDebug {
	out := api.NodeDebug{Node: n.ID(), Time: time.Now().UTC()}
	out.Version = fmt.Sprintf("%s (%s %s/%s)", n.opts.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
	add := func(name string, write func(io.Writer) error) {
		var b bytes.Buffer
		if err := write(&b); err != nil {
			out.Files = append(out.Files, api.DebugFile{Name: name, Error: err.Error()})
		} else if b.Len() > 0 {
			out.Files = append(out.Files, api.DebugFile{Name: name, Data: b.Bytes()})
		}
	}
	add("settings.txt", n.cfg.WriteRedacted)
	if q := n.opts.LogQueue; q != nil {
		add("lbnode.log", q.WriteRecent)
	}
	add(crashlog.LastFile, n.writeLastCrash)
	add("goroutines.txt", func(w io.Writer) error { return pprof.Lookup("goroutine").WriteTo(w, 1) })
	add("heap.pprof", func(w io.Writer) error { return pprof.Lookup("heap").WriteTo(w, 0) })
	if cpu > 0 {
		add("cpu.pprof", func(w io.Writer) error { return profileCPU(ctx, w, cpu) })
	}
	return out
}

func (n *Node) writeLastCrash(w io.Writer) error {
	f, err := os.Open(filepath.Join(n.cfg.DataDir, crashlog.LastFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(w, io.LimitReader(f, maxCrashLog))
	return err
}

func profileCPU(ctx context.Context, w io.Writer, d time.Duration) error {
	if err := pprof.StartCPUProfile(w); err != nil {
		return err
	}
	defer pprof.StopCPUProfile()
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
