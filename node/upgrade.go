package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/lbnode/lbnode/internal/atomicfile"
	"github.com/lbnode/lbnode/internal/handover"
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/internal/systemd"
	"github.com/lbnode/lbnode/status"
	"github.com/lbnode/lbnode/status/degraded"
)

const (
	// successorStartTimeout is how long a new process has to start and validate its settings.
	successorStartTimeout = 15 * time.Second
	// successorServeTimeout is how long a new process has to load the data directory, which may hold a long log, and start
	// serving.
	successorServeTimeout = 2 * time.Minute
	// handoverDelay delays the handover so that the response to a forwarded upgrade command is sent before the cluster
	// connections close.
	handoverDelay = 100 * time.Millisecond
	resignTimeout = 5 * time.Second
	// diskProbeTimeout is how long the data directory may take to store a file before an upgrade.
	diskProbeTimeout = 3 * time.Second
	// loopsTimeout limits how long a handover waits for the background goroutines, one of which may hang on the disk.
	loopsTimeout = 3 * time.Second
	// retakeDelay is the pause between attempts to start a process after both the new and the current version have failed.
	retakeDelay = 2 * time.Second
)

// lastUnbriefedProtocol is the command protocol of version 0.3.0, the last version that ignores the briefing.
const lastUnbriefedProtocol = 5

// ownExecutable is the path of the running executable, even if the file on disk has been replaced.
const ownExecutable = "/proc/self/exe"

// buildUpgrades registers the conditions that upgrades and reloads can cause. It must run after the components have read
// their files.
func (n *Node) buildUpgrades() error {
	n.opts.Files.Settle()
	n.settings = &degraded.SettingsFile{
		Node: n.ID(), InUse: n.cfg, Load: n.opts.LoadSettings, Log: n.log, Hangup: make(chan struct{}, 1), Rejected: make(chan struct{}, 1),
	}
	b, _ := briefingOf(n.opts.Before)
	n.proxy.Set().InheritLimits(b.Limits)
	if b.Failure != "" {
		wake(n.reloads) // use the certificates and tokens on disk again, if they are valid
	}
	failed := status.Condition{
		Since: n.startedAt,
		Text:  "kept its previous version and settings, because " + b.Failure,
		Fix:   "correct the problem before the node restarts, and run `lbctl node reload " + n.ID() + "`",
	}
	n.conditions.Watch(status.ReloadFailed, func() (status.Condition, bool) { return failed, b.Failure != "" })
	n.conditions.Watch(status.SettingsNotApplied, n.settings.Check)
	n.conditions.Watch(status.JoinIgnored, n.checkJoinIgnored)
	degraded.WatchOldProcesses(&n.conditions, n.opts.Before, n.ports)
	return nil
}

// prepareUpgrade starts the lbnode binary that is now installed. If the new process accepts the settings,
// prepareUpgrade schedules the handover and returns the new version.
func (n *Node) prepareUpgrade(ctx context.Context) (version string, err error) {
	switch {
	case len(n.opts.Command) == 0:
		return "", errors.New("this process does not support an in-place upgrade because of how it was started; restart it instead")
	case os.Getpid() == 1:
		return "", errors.New("this node is the first process (PID 1) of a container, which would stop with it; replace the container instead")
	case !n.upgrading.CompareAndSwap(false, true):
		return "", errors.New("an upgrade of this node is already in progress")
	}
	defer func() {
		if err != nil {
			n.upgrading.Store(false)
		}
	}()
	if diskStalls(n.cfg.DataDir) {
		return "", fmt.Errorf("the disk of %s did not respond within %s, so a new process could not load the data; try again when the disk has recovered", n.cfg.DataDir, diskProbeTimeout)
	}
	if err := memory.CheckSuccessor(n.memory.last(), n.engine.Crowded()); err != nil {
		return "", err
	}
	b := n.brief()
	resumePorts := n.ports.Pause()
	next, err := n.startSuccessor(ctx, n.opts.Command[0], b)
	if err == nil && !next.AdoptsProcesses { // version 0.3.0 or earlier, which does not check the protocol itself
		if err = b.checkProtocol(lastUnbriefedProtocol); err != nil {
			next.Stop()
		}
	}
	if err != nil {
		resumePorts()
		n.log.Warn("rejected an upgrade or reload; nothing was changed", "error", err)
		wake(n.settings.Rejected)
		return "", err
	}
	n.successor <- next
	return next.Version, nil
}

// diskStalls reports whether writing a file in dir hangs. A write that fails is no stall.
func diskStalls(dir string) bool {
	return !finishes(diskProbeTimeout, func() {
		if path := filepath.Join(dir, "upgrade.probe"); atomicfile.WriteFile(path, []byte("\n"), atomicfile.Options{}) == nil {
			_ = os.Remove(path) // the next probe replaces a file that is left over
		}
	})
}

// finishes calls f, and reports whether it has returned within the timeout.
func finishes(timeout time.Duration, f func()) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
		return true
	case <-time.After(timeout):
		return false
	}
}

// startSuccessor starts program with this process's arguments and listening sockets.
func (n *Node) startSuccessor(ctx context.Context, program string, b briefing) (*handover.Successor, error) {
	ctx, cancel := context.WithTimeout(ctx, successorStartTimeout)
	defer cancel()
	program, err := exec.LookPath(program)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(b)
	if err != nil {
		return nil, err
	}
	sockets, err := n.engine.Sockets()
	if err != nil {
		return nil, err
	}
	if admin, err := listen.Files(append([]*listen.Listener{n.apiAddr}, n.bbbListener.sockets...)); err == nil { // on error the sockets are already closed, and the new process binds them itself
		sockets = append(sockets, admin...)
	}
	defer func() {
		for _, f := range sockets {
			f.Close()
		}
	}()
	udpSockets, err := n.udp.Sockets()
	if err != nil {
		return nil, err
	}
	sockets = append(sockets, udpSockets...)
	return handover.Start(ctx, handover.Config{
		Program: program, Args: n.opts.Command, Sockets: sockets, Kept: n.opts.Given.Kept(), Sibling: systemd.Supervised(),
		Version: n.opts.Version, Briefing: text, Obey: n.obey,
	})
}

// handOver transfers the node to the new process, and returns when this process has finished its requests. An error
// means that no process is left to serve. If the stop channel has been closed by the time the new process is serving,
// both processes shut down.
func (n *Node) handOver(stop <-chan struct{}, next *handover.Successor, stopLoops func()) (err error) {
	n.log.Info("handing over to a new process", "version", next.Version, "pid", next.PID)
	begun := time.Now()
	<-time.After(handoverDelay)
	b := n.brief()
	vips := n.release(next, stopLoops)
	if err := n.take(next, vips); err != nil {
		if next, err = n.fallBack(stop, b, vips, err); err != nil {
			ctx, cancel := context.WithTimeout(context.Background(), n.cfg.DrainTimeout)
			defer cancel()
			n.opts.Before.Hurry()
			err = errors.Join(err, n.engine.Shutdown(ctx))
			n.awaitOldProcesses(ctx)
			return err
		}
	}
	if err := n.opts.Before.PassOn(next); err != nil {
		n.log.Warn("cannot pass the older processes on to the new process; this process keeps running until they have finished", "error", err)
	}
	n.log.Info("the new process has taken over; this process is finishing its remaining requests", "version", next.Version, "pid", next.PID, "took", time.Since(begun).Round(time.Millisecond))
	select {
	case <-stop: // systemd is stopping the service, so terminate the new process as well
		if err := next.Terminate(); err != nil {
			n.log.Warn("cannot signal the new process to shut down", "error", err)
		}
		err = n.finishRequests(stop, next)
		<-next.Gone()
	default:
		n.notifySystemd(fmt.Sprintf("%s\n%s", systemd.MainPID(next.PID), systemd.Ready))
		err = n.finishRequests(stop, next)
	}
	if err != nil {
		return err
	}
	return n.dataPath.close()
}

// release stops everything but the data path, and frees the resources that only one process can hold. It returns the
// description of the virtual IPs that stay on this host.
func (n *Node) release(next *handover.Successor, stopLoops func()) (vips []byte) {
	ctx, cancel := context.WithTimeout(context.Background(), resignTimeout)
	defer cancel()
	n.resign(ctx)
	n.keepOrMoveVIPs(next)
	n.yieldHTTP3(next)
	n.endStreams(context.Background())
	n.closeAPI()
	n.stopVIPs()
	stopLoops()
	if !finishes(loopsTimeout, n.loops.Wait) {
		n.log.Warn("some background tasks have not stopped; handing over without them")
	}
	if err := n.cleanup.close(); err != nil {
		n.log.Warn("error while releasing resources for the new process", "error", err)
	}
	return n.bequeathVIPs() // last, because another holder needs this node's vote while a third node is down
}

// take lets next take over, and waits until it is serving.
func (n *Node) take(next *handover.Successor, vips []byte) error {
	ctx, cancel := context.WithTimeout(context.Background(), successorServeTimeout)
	defer cancel()
	return next.Take(ctx, n.inFlightByBackend(), vips)
}

// fallBack finds a process to take over after the successor has failed to. It starts this process's binary with the
// settings and file contents that this process uses. If that fails too, this process keeps serving traffic, and
// alternates between that and the installed binary with the files on disk, which the operator may have corrected.
// fallBack returns an error only if the stop channel is closed.
func (n *Node) fallBack(stop <-chan struct{}, b briefing, vips []byte, failure error) (*handover.Successor, error) {
	n.log.Error("the new process failed to take over; restoring the current version and settings", "error", failure)
	restore := b
	restore.Failure, restore.Files = failure.Error(), n.opts.Files.Accepted()
	for attempt := 0; ; attempt++ {
		program, given := ownExecutable, restore
		if attempt%2 == 1 {
			program, given = n.opts.Command[0], b
		}
		next, err := n.startSuccessor(context.Background(), program, given)
		if err == nil {
			if err = n.take(next, vips); err == nil {
				return next, nil
			}
		}
		n.log.Error("no process can take over; serving traffic with the last configuration, outside the cluster, and retrying", "error", err)
		select {
		case <-stop:
			return nil, err
		case <-time.After(retakeDelay):
		}
	}
}
