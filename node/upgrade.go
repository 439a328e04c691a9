package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/lbnode/lbnode/internal/handover"
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/internal/systemd"
	"github.com/lbnode/lbnode/state"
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
	// quietAfter is the time for which the old process may still start new requests after its engine begins to shut
	// down. It must exceed the engine's Limits.QuietTime, after which idle connections are closed.
	quietAfter = time.Second
	// idlePoll is how often the old process checks whether any keep-alive connections are left.
	idlePoll = 50 * time.Millisecond
	// bbbIdleGrace is how long the old process keeps the idle connections of BigBlueButton clients open.
	bbbIdleGrace = 300 * time.Millisecond
)

// ownExecutable is the path of the running executable, even if the file on disk has been replaced.
const ownExecutable = "/proc/self/exe"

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
	program, err := exec.LookPath(n.opts.Command[0])
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, successorStartTimeout)
	defer cancel()
	next, err := n.startSuccessor(ctx, program)
	if err != nil {
		return "", err
	}
	n.successor <- next
	return next.Version, nil
}

// startSuccessor starts program with this process's arguments and listening sockets.
func (n *Node) startSuccessor(ctx context.Context, program string) (*handover.Successor, error) {
	sockets, err := n.engine.Sockets()
	if err != nil {
		return nil, err
	}
	if api, err := listen.Files(append([]*listen.Listener{n.apiAddr}, n.bbbListener.sockets...)); err == nil { // on error the sockets are already closed, and the new process binds them itself
		sockets = append(sockets, api...)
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
	})
}

// handOver transfers the node to the new process, and returns when this process has finished its requests. An error
// means that no process is left to serve. If the stop channel has been closed by the time the new process is serving,
// both processes shut down.
func (n *Node) handOver(stop <-chan struct{}, next *handover.Successor, stopLoops func()) (err error) {
	n.log.Info("handing over to a new process", "version", next.Version, "pid", next.PID)
	begun := time.Now()
	<-time.After(handoverDelay)
	vips := n.handOverVIPs(next)
	n.stopHTTP3()
	ctx, cancel := context.WithTimeout(context.Background(), resignTimeout)
	defer cancel()
	n.endStreams(ctx)
	n.resign(ctx)
	n.closeAPI()
	stopLoops()
	n.loops.Wait()
	if err := n.cleanup.close(); err != nil {
		n.log.Warn("error while releasing resources for the new process", "error", err)
	}
	take := func(next *handover.Successor) error {
		ctx, cancel := context.WithTimeout(context.Background(), successorServeTimeout)
		defer cancel()
		return next.Take(ctx, n.inFlightByBackend(), vips)
	}
	if err := take(next); err != nil {
		n.log.Error("the new version failed to take over; restarting the current version", "version", next.Version, "error", err)
		ctx, cancel := context.WithTimeout(context.Background(), successorStartTimeout)
		defer cancel()
		if next, err = n.startSuccessor(ctx, ownExecutable); err != nil {
			return err
		}
		if err := take(next); err != nil {
			return err
		}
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

// awaitPredecessor waits until the previous process has finished its requests or ctx is done. systemd kills the
// previous process as soon as this process exits.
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

// finishRequests waits for the in-flight requests to finish, for at most the drain timeout. It returns an error if the
// new process, next, has exited in the meantime. systemd would not notice that exit, and restarts the node only if this
// process fails.
func (n *Node) finishRequests(stop <-chan struct{}, next *handover.Successor) error {
	ctx, cancel := context.WithTimeout(context.Background(), n.cfg.DrainTimeout)
	defer cancel()
	quiet, becomeQuiet := context.WithCancel(context.Background())
	defer becomeQuiet()
	done, end := context.WithCancel(context.Background())
	told := make(chan struct{})
	defer func() {
		end()
		<-told
	}()
	go func() {
		defer close(told)
		next.Finish(done, quiet, n.inFlightByBackend, n.cutOffForSuccessor)
	}()
	n.engine.BeginHandOver()
	n.handOverUDP(next)
	n.awaitKeepAlives(stop, next)
	n.opts.Before.Hurry()
	defer time.AfterFunc(quietAfter, becomeQuiet).Stop()
	if err := n.engine.HandOver(ctx); err != nil {
		n.log.Warn("the drain timeout expired; aborted the remaining requests", "error", err)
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

// idleGrace returns how long idle connections stay open during an upgrade or after a virtual IP has moved. The rest of
// the drain timeout is left for their last requests.
func (n *Node) idleGrace() time.Duration { return n.cfg.DrainTimeout * 4 / 5 }

// awaitKeepAlives waits until every keep-alive connection has received a response with "Connection: close", including
// the connections of this process's predecessor. It gives up early if this process could no longer serve their
// requests, or if the wait would hold up a shutdown or a backend's drain.
func (n *Node) awaitKeepAlives(stop <-chan struct{}, next *handover.Successor) {
	servesBBB := slices.ContainsFunc(slices.Collect(n.fsm.View().Pools()), (*state.Pool).IsBBB)
	begun := time.Now()
	timeout := time.After(min(n.idleGrace(), n.proxy.Set().LeaseLeft()-quietAfter))
	for !next.Hurried() && (n.engine.ExpectsRequests() || !n.opts.Before.Quiet()) {
		select {
		case <-time.After(idlePoll):
			// This process has left the cluster and can no longer serve BigBlueButton API calls, so make those clients
			// reconnect.
			if servesBBB && time.Since(begun) > bbbIdleGrace {
				n.engine.CloseHandlerClients()
			}
		case <-timeout:
			return
		case <-stop:
			return
		case <-next.Gone():
			return
		}
	}
}

// inFlightByBackend returns the number of in-flight requests for each backend that has any.
func (n *Node) inFlightByBackend() handover.Running {
	out := handover.Running{}
	for b := range n.fsm.View().Backends() {
		if c := n.proxy.Set().InFlight(b.ID); c > 0 {
			out[b.ID] = c
		}
	}
	return out
}

// traffic implements [drain.Traffic]. It includes the requests of the previous process during an upgrade.
type traffic struct{ n *Node }

// Applied returns the log index of the configuration that the proxy uses. During an upgrade, it returns 0 while the
// previous process can still start requests, because that process may use an older configuration.
func (t traffic) Applied() uint64 {
	if !t.n.opts.Before.Quiet() {
		return 0
	}
	return t.n.proxy.Set().Applied()
}

func (t traffic) InFlight(backendID string) int64 {
	return t.n.proxy.Set().InFlight(backendID) + t.n.opts.Before.InFlight(backendID)
}

// awaitedTraffic is the [drain.Traffic] that is used while an operator is waiting for a backend to drain.
type awaitedTraffic struct{ traffic }

// Applied is like traffic.Applied, but also tells the previous process to close its idle client connections, whose next
// requests could still reach the backend.
func (t awaitedTraffic) Applied() uint64 {
	t.n.opts.Before.Hurry()
	return t.traffic.Applied()
}
