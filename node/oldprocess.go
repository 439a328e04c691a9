package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/internal/handover"
	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/state"
)

// This file covers the time after an upgrade, in which a replaced process finishes its connections.

const (
	// quietAfter is the time for which the old process may still start new requests after its engine begins to shut
	// down. It must exceed the engine's Limits.QuietTime, after which idle connections are closed.
	quietAfter = time.Second
	// idlePoll is how often the old process checks whether any keep-alive connections are left.
	idlePoll = 50 * time.Millisecond
	// bbbIdleGrace is how long the old process keeps the idle connections of BigBlueButton clients open.
	bbbIdleGrace = 300 * time.Millisecond
)

// finishRequests waits for the in-flight requests to finish, or until awaitLimit returns. It returns an error if the
// serving process has exited in the meantime. systemd would not notice that exit, and restarts the node only if this
// process fails.
func (n *Node) finishRequests(stop <-chan struct{}, next *handover.Successor) error {
	var background sync.WaitGroup
	defer background.Wait()
	done, end := context.WithCancel(context.Background())
	defer end()
	ctx, cancel := context.WithCancelCause(done)
	defer cancel(nil)
	quiet, becomeQuiet := context.WithCancel(done)
	defer becomeQuiet()
	background.Go(func() { memory.Release(done) })
	background.Go(func() { next.Finish(done, quiet, n.inFlightByBackend) })
	background.Go(func() {
		if reason := n.awaitLimit(done, stop, next); reason != nil {
			for id := range n.inFlightByBackend() {
				n.engine.CutOff(id) // unlike the engine's shutdown, this gives the clients and the access log the cause
			}
			cancel(reason)
		}
	})
	n.engine.BeginHandOver()
	n.handOverUDP(next)
	n.awaitKeepAlives(ctx, stop, next)
	n.opts.Before.Hurry()
	defer time.AfterFunc(quietAfter, becomeQuiet).Stop()
	// By then, no request is left to connect to a backend, and lookups would only overwrite the serving process's cache.
	defer time.AfterFunc(quietAfter+n.cfg.DrainTimeout, n.names.Close).Stop()
	if err := n.engine.HandOver(ctx); err != nil {
		n.log.Warn("the replaced process has aborted its remaining requests", "pid", os.Getpid(), "reason", context.Cause(ctx))
	}
	n.finishBBB(ctx)
	n.awaitOldProcesses(ctx)
	select {
	case <-next.Aborted():
	case <-next.Lost():
		return errors.New("the new process exited after the upgrade; see its log")
	default:
	}
	return nil
}

// awaitLimit waits until this replaced process must abort its requests, and returns the reason. It returns nil if ctx is
// done first.
func (n *Node) awaitLimit(ctx context.Context, stop <-chan struct{}, next *handover.Successor) error {
	limit, lost := time.After(n.cfg.UpgradeTimeout), next.Lost()
	var drained <-chan time.Time
	if !next.AdoptsProcesses { // that version would lose track of this process
		drained = time.After(n.cfg.DrainTimeout)
	}
	for {
		select {
		case <-stop:
			stop = nil
		case <-lost:
			lost = nil
		case <-drained:
			return errors.New("the drain timeout expired")
		case <-limit:
			return errors.New("the upgrade timeout expired")
		case <-next.Aborted():
			return fmt.Errorf("the node was stopped or downgraded, or has more than %d old processes", handover.MaxOldProcesses)
		case <-ctx.Done():
			return nil
		}
		if drained == nil {
			drained = time.After(n.cfg.DrainTimeout)
		}
	}
}

// awaitOldProcesses waits until the old processes have finished their requests, and ends them when ctx is done. systemd
// kills them as soon as the serving process exits.
func (n *Node) awaitOldProcesses(ctx context.Context) {
	if len(n.opts.Before.Processes()) == 0 {
		return
	}
	n.log.Info("waiting for the previous processes to finish their requests")
	select {
	case <-n.opts.Before.Finished():
	case <-ctx.Done():
		n.opts.Before.Abort()
	}
}

// idleGrace returns how long idle connections stay open during an upgrade or after a virtual IP has moved. The rest of
// the drain timeout is left for their last requests.
func (n *Node) idleGrace() time.Duration { return n.cfg.DrainTimeout * 4 / 5 }

// awaitKeepAlives waits until the handshakes have ended and every keep-alive connection has received a response with
// "Connection: close", including the connections of this process's predecessor. It gives up early if this process could
// no longer serve their requests, or if the wait would hold up a shutdown or a backend's drain.
func (n *Node) awaitKeepAlives(ctx context.Context, stop <-chan struct{}, next *handover.Successor) {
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
		case <-ctx.Done():
			return
		case <-next.Lost():
			return
		}
	}
}

// inFlightByBackend returns the number of in-flight requests for each backend that has any, including the requests of
// the old processes that this process keeps track of.
func (n *Node) inFlightByBackend() handover.Running {
	out := n.opts.Before.Running()
	for id, count := range n.proxy.Set().Busy() {
		out[id] += count
	}
	return out
}

// noteReplacements makes drains wait for the old processes' requests to the backends that were replaced between the views old
// and v. The proxy does the same for the requests of this process.
func (n *Node) noteReplacements(old, v *state.View) {
	if len(n.opts.Before.Processes()) == 0 {
		return
	}
	removed := map[string][]string{} // by address
	var added []*state.Backend
	for _, id := range v.Changed(old, state.KindBackend) {
		before, existed := old.Backend(id)
		b, exists := v.Backend(id)
		switch {
		case existed && !exists:
			address := dialAddress(before)
			removed[address] = append(removed[address], id)
		case exists && !existed:
			added = append(added, b)
		}
	}
	change := handover.Replacements{}
	for _, b := range added {
		change[b.ID] = removed[dialAddress(b)]
	}
	n.opts.Before.Replace(change)
}

// dialAddress returns a backend's address without its scheme and base path, if it has that form.
func dialAddress(b *state.Backend) string {
	if a, err := state.ParseAddress(b.Address); err == nil {
		return a.HostPort()
	}
	return b.Address
}

// traffic implements [drain.Traffic]. It includes the requests of the old processes after an upgrade.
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
