package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lbnode/lbnode/cluster/disk"
)

// Timeouts for the steps of Stop. Their sum is below the stop timeout of common init systems.
const (
	handOverTimeout = 3 * time.Second
	drainTimeout    = time.Second
	leaveTimeout    = time.Second
	shutdownTimeout = 5 * time.Second
)

// Stop shuts the node down without removing it from the cluster. It transfers leadership if possible, lets in-flight
// proposals finish, and then closes Raft, gossip, the cluster port and the store. Each step has a timeout, and the
// graceful steps are cut short when ctx is done. Later calls wait for the first call and return the same error.
func (n *Node) Stop(ctx context.Context) error { return n.stop(ctx, true) }

func (n *Node) stop(ctx context.Context, graceful bool) error {
	n.stopOnce.Do(func() {
		defer close(n.stopDone)
		n.stopErr = n.doStop(ctx, graceful)
	})
	<-n.stopDone
	return n.stopErr
}

func (n *Node) doStop(ctx context.Context, graceful bool) error {
	n.stopping.Store(true)
	if graceful {
		n.stopGracefully(ctx)
	}
	n.raftChanged.notify()
	// The order of the shutdown steps matters. Calls that are blocked on a failed store may be released only after the
	// node is disconnected. Raft's leadership notifications must be received until Raft has stopped. Goroutines must
	// exit before the resources they use are closed.
	n.fence()
	n.lifeMu.Lock()
	n.closed = true
	n.lifeMu.Unlock()
	n.cancel()
	n.fence() // Raft may have started before the cancellation
	n.store.Release()
	var errs []error
	if !graceful {
		errs = append(errs, n.mux.Close())
	}
	// Wait for a join attempt in progress, which could otherwise start Raft and gossip on a closed store.
	n.awaitStop(func() {
		n.joinMu.Lock()
		defer n.joinMu.Unlock()
		n.fence()
	})
	down := n.shutdownRaft()
	if !down && !n.paused() {
		errs = append(errs, errors.New("raft did not stop in time"))
	}
	close(n.lead.raftDone)
	n.lead.close()
	if g := n.gossip.Load(); g != nil {
		if err := g.Close(); err != nil {
			errs = append(errs, fmt.Errorf("close gossip: %w", err))
		}
	}
	if graceful {
		errs = append(errs, n.mux.Close())
	}
	if !n.awaitStop(n.wg.Wait) && !n.paused() {
		errs = append(errs, errors.New("goroutines did not stop in time"))
	}
	// Leave the store open if Raft may still be using it. Closing it could block on a hung disk, and the process is
	// about to exit anyway.
	if down {
		errs = append(errs, n.closeStore())
	}
	n.closeDir()
	return errors.Join(errs...)
}

// stopGracefully transfers leadership, waits for in-flight Raft calls and leaves gossip.
func (n *Node) stopGracefully(ctx context.Context) {
	if n.IsLeader() {
		tctx, cancel := context.WithTimeout(ctx, handOverTimeout)
		if err := n.transferAsLeader(tctx, ""); err != nil && !errors.Is(err, ErrNotSafe) {
			n.log.Warn("failed to transfer leadership", "error", err)
		}
		cancel()
	}
	n.calls.wait(ctx, drainTimeout)
	if g := n.gossip.Load(); g != nil && !n.halted() {
		gctx, cancel := context.WithTimeout(ctx, leaveTimeout)
		if err := g.Leave(gctx); err != nil {
			n.log.Debug("failed to leave gossip", "error", err)
		}
		cancel()
	}
}

// shutdownRaft stops Raft and reports whether all its goroutines exited in time.
func (n *Node) shutdownRaft() bool {
	r := n.raft.Load()
	if r == nil {
		return true
	}
	f := r.Shutdown()
	down := n.awaitStop(func() { _ = f.Error() })
	// Wait only briefly, because Raft never completes the futures of entries that it had not yet passed to the state
	// machine.
	n.calls.wait(context.Background(), 100*time.Millisecond)
	return down
}

// awaitStop runs f and reports whether it finished in time. It gives up early if the disk is stalled, because nothing
// can interrupt a goroutine that is in a system call.
func (n *Node) awaitStop(f func()) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	for deadline := time.Now().Add(shutdownTimeout); time.Now().Before(deadline); {
		select {
		case <-done:
			return true
		case <-time.After(250 * time.Millisecond):
		}
		if fault := n.store.Fault(); fault != nil && fault.Kind == disk.Stalled {
			break
		}
	}
	return false
}

// closeStore closes the Raft store if it was opened.
func (n *Node) closeStore() error {
	if n.store == nil {
		return nil
	}
	if err := n.store.Close(); err != nil {
		return fmt.Errorf("close raft store: %w", err)
	}
	return nil
}

func (n *Node) closeDir() {
	if n.dir != nil {
		n.dir.Close()
	}
}

// runWithTimeout runs f and reports whether it finished before limit elapsed or ctx was done.
func runWithTimeout(ctx context.Context, limit time.Duration, f func()) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	t := time.NewTimer(limit)
	defer t.Stop()
	select {
	case <-done:
		return true
	case <-t.C:
	case <-ctx.Done():
	}
	select {
	case <-done:
		return true
	default:
		return false
	}
}
