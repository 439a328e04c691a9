package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/lbnode/lbnode/internal/handover"
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/internal/systemd"
)

const (
	// settingsWithin is for a new process to start and to read its settings.
	settingsWithin = 15 * time.Second
	// servingWithin is for it to read the data directory, which may have a long log, and to serve.
	servingWithin = 2 * time.Minute
	// answerFirst is for the answer to whoever ordered the upgrade by way of another node: it travels on a connection that ends.
	answerFirst  = 100 * time.Millisecond
	resignWithin = 5 * time.Second
	// quietAfter is when a process that hands over begins no request any more. Its engine closes what is idle after
	// Limits.QuietTime, which is less.
	quietAfter = time.Second
)

// itself is the program that this process runs, also when another one has taken its place on the disk.
const itself = "/proc/self/exe"

// prepareUpgrade starts what is now installed in the place of this program, and lets it take over if it can read the settings.
func (n *Node) prepareUpgrade(ctx context.Context) (version string, err error) {
	switch {
	case len(n.opts.Command) == 0:
		return "", errors.New("this process was not started as usual: restart it first")
	case os.Getpid() == 1:
		return "", errors.New("this node is the first process of a container, which ends with it: replace the container")
	case !n.upgrading.CompareAndSwap(false, true):
		return "", errors.New("an upgrade of this node is under way")
	}
	defer func() {
		if err != nil {
			n.upgrading.Store(false)
		}
	}()
	program, err := exec.LookPath(n.opts.Command[0])
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, settingsWithin)
	defer cancel()
	next, err := n.startSuccessor(ctx, program)
	if err != nil {
		return "", err
	}
	n.successor <- next
	return next.Version, nil
}

// startSuccessor starts a program with this process's arguments and listening sockets.
func (n *Node) startSuccessor(ctx context.Context, program string) (*handover.Successor, error) {
	sockets, err := n.engine.Sockets()
	if err != nil {
		return nil, err
	}
	if api, err := listen.Files(append([]*listen.Listener{n.apiAddr}, n.bbbListener.sockets...)); err == nil { // else they are closed, and free to be bound
		sockets = append(sockets, api...)
	}
	defer func() {
		for _, f := range sockets {
			f.Close()
		}
	}()
	return handover.Start(ctx, handover.Config{
		Program: program, Args: n.opts.Command, Sockets: sockets, Kept: n.opts.Given.Kept(), Sibling: systemd.Supervised(),
	})
}

// handOver lets another process take the place of this one, and ends when all requests have ended. On error nobody has taken it.
// If stop is closed by the time the new process serves, both shut down.
func (n *Node) handOver(stop <-chan struct{}, next *handover.Successor, stopLoops func()) (err error) {
	n.log.Info("a new process takes over", "version", next.Version, "pid", next.PID)
	begun := time.Now()
	<-time.After(answerFirst)
	n.moveVIPs()
	ctx, cancel := context.WithTimeout(context.Background(), resignWithin)
	defer cancel()
	n.endStreams(ctx)
	n.resign(ctx)
	n.closeAPI()
	stopLoops()
	n.loops.Wait()
	if err := n.cleanup.close(); err != nil {
		n.log.Warn("not all was closed well before another process takes over", "error", err)
	}
	take := func(next *handover.Successor) error {
		ctx, cancel := context.WithTimeout(context.Background(), servingWithin)
		defer cancel()
		return next.Take(ctx, n.running())
	}
	if err := take(next); err != nil {
		n.log.Error("the new version cannot take over; this one starts again", "version", next.Version, "error", err)
		ctx, cancel := context.WithTimeout(context.Background(), settingsWithin)
		defer cancel()
		if next, err = n.startSuccessor(ctx, itself); err != nil {
			return err
		}
		if err := take(next); err != nil {
			return err
		}
	}
	n.log.Info("the new process serves; this one finishes its requests", "version", next.Version, "pid", next.PID, "took", time.Since(begun).Round(time.Millisecond))
	select {
	case <-stop: // systemd accepts no new main process while it stops a service, and kills the rest when this one exits
		if err := next.Terminate(); err != nil {
			n.log.Warn("the new process could not be told to shut down", "error", err)
		}
		err = n.finish(next)
		<-next.Gone()
	default:
		n.tellSystemd(fmt.Sprintf("%s\n%s", systemd.MainPID(next.PID), systemd.Ready))
		err = n.finish(next)
	}
	if err != nil {
		return err
	}
	return n.path.close()
}

// awaitPredecessor waits until the process that this one replaced has finished its requests, or ctx ends. systemd kills that
// process as soon as this one exits.
func (n *Node) awaitPredecessor(ctx context.Context) {
	if n.opts.Before == nil {
		return
	}
	select {
	case <-n.opts.Before.Finished():
		return
	default:
	}
	n.log.Info("waiting for the previous process to finish its requests")
	select {
	case <-n.opts.Before.Finished():
	case <-ctx.Done():
	}
}

// moveVIPs lets other nodes have the virtual addresses, which end with the process that holds them, and serves who came by them.
func (n *Node) moveVIPs() {
	if !n.vips.Holds() {
		return
	}
	n.moving.Store(true)
	n.leaveVIPs()
	ctx, cancel := context.WithTimeout(context.Background(), n.cfg.DrainTimeout)
	defer cancel()
	n.vips.Finish(ctx)
}

// finish serves what has begun, for as long as a drain may take. It returns an error if next has exited meanwhile: systemd
// rejects a dead main process, and then restarts the node only if this one fails.
func (n *Node) finish(next *handover.Successor) error {
	ctx, cancel := context.WithTimeout(context.Background(), n.cfg.DrainTimeout)
	defer cancel()
	quiet, cancelQuiet := context.WithTimeout(context.Background(), quietAfter)
	defer cancelQuiet()
	done, end := context.WithCancel(context.Background())
	told := make(chan struct{})
	defer func() {
		end()
		<-told
	}()
	go func() {
		defer close(told)
		next.Finish(done, quiet, n.running, n.engine.CutOff)
	}()
	if err := n.engine.HandOver(ctx); err != nil {
		n.log.Warn("requests were cut off at the end of the drain timeout", "error", err)
	}
	n.finishBBB(ctx)
	n.awaitPredecessor(ctx)
	select {
	case <-next.Gone():
		return errors.New("the new process exited right after the upgrade; see its log")
	default:
		return nil
	}
}

// running counts what runs on the backends.
func (n *Node) running() handover.Running {
	out := handover.Running{}
	for b := range n.fsm.View().Backends() {
		if c := n.proxy.Set().InFlight(b.ID); c > 0 {
			out[b.ID] = c
		}
	}
	return out
}

// traffic is what runs on this node's backends, also in the process that this one has replaced.
type traffic struct{ n *Node }

// Applied implements drain.Traffic. As long as the process before may begin requests, they may be by an older state.
func (t traffic) Applied() uint64 {
	if !t.n.opts.Before.Quiet() {
		return 0
	}
	return t.n.proxy.Set().Applied()
}

// InFlight implements drain.Traffic.
func (t traffic) InFlight(backendID string) int64 {
	return t.n.proxy.Set().InFlight(backendID) + t.n.opts.Before.InFlight(backendID)
}
