package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"
)

// Run serves until ctx is done, and then drains the node and stops it. If a component fails, Run stops the node and
// returns the error. Run may be called only once.
func (n *Node) Run(ctx context.Context) error {
	live, stopLoops := context.WithCancel(context.Background())
	defer stopLoops()
	if err := n.start(live); err != nil {
		stopLoops()
		n.loops.Wait()
		return errors.Join(err, n.close())
	}
	var failure error
	select {
	case <-ctx.Done():
		n.drain()
	case <-n.leave:
		n.drain()
		failure = n.leaveCluster()
	case next := <-n.successor:
		if failure = n.handOver(ctx.Done(), next, stopLoops); failure == nil {
			return nil
		}
	case failure = <-n.fatal:
	case failure = <-n.cluster.Failed():
	}
	stopLoops()
	if failure != nil {
		n.abandon()
		return failure
	}
	return n.finish()
}

// finish waits for the stopped loops and closes the node. Several components save a file when they stop, which never
// ends on a stalled disk, so each step has a time limit.
func (n *Node) finish() error {
	limit := abandonTimeout
	if n.diskFault() != nil {
		limit = time.Second
	}
	wait := func() error { n.loops.Wait(); return nil }
	return errors.Join(n.within(limit, "stop the background tasks", wait),
		n.within(2*abandonTimeout, "close the data directory", n.cleanup.close),
		n.within(limit+2*time.Second, "close the proxy", n.dataPath.close))
}

// within returns the result of a shutdown step. If the step takes longer than limit, it logs a warning and returns nil.
func (n *Node) within(limit time.Duration, step string, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-time.After(limit):
		n.log.Warn("a shutdown step timed out and was skipped; the disk may be stalled", "step", step, "limit", limit)
		return nil
	}
}

// abandonTimeout limits the shutdown of a failed node. A goroutine that is stuck, for example on an unresponsive disk,
// may never return, so the process exits without it.
const abandonTimeout = 5 * time.Second

// abandon closes as much of a failed node as it can within abandonTimeout.
func (n *Node) abandon() {
	closeAll := func() {
		_ = n.api.Close() // the API's goroutine exits only when the server is closed
		n.loops.Wait()
		if err := n.close(); err != nil {
			n.log.Debug("error while closing a failed node", "error", err)
		}
	}
	if !finishes(abandonTimeout, closeAll) {
		n.log.Warn("shutdown timed out; exiting without closing everything")
	}
}

func (n *Node) start(ctx context.Context) error {
	n.servePeers()
	if err := n.engine.Start(); err != nil {
		return err
	}
	saved := n.fsm.View()
	n.ports.Start(n.engine.FixedSockets(), saved)
	n.drainer.Start()
	if err := n.cluster.SetMeta(n.meta()); err != nil {
		return err
	}
	n.serveAPI()
	n.serveBBB(ctx)
	n.cleanup.push(func() error { return n.api.Close() })
	n.health.Start()
	n.startLoops(ctx)
	if err := n.cluster.Start(ctx); err != nil {
		n.api.Close()
		return err
	}
	n.opts.Before.Serving()
	n.journals.Start()
	n.cleanup.push(n.journals.Release)
	n.dataPath.push(n.journals.Close)
	n.loops.Go(func() { n.vips.Run(ctx) }) // not earlier, because a fallback process would inherit the same leases
	if err := n.adoptUDP(saved); err != nil {
		n.api.Close()
		return err
	}
	for _, unused := range n.opts.Given.Close() {
		n.log.Warn("ignoring an inherited listening socket, because no setting matches its address", "addr", unused.String())
	}
	n.log.Info("node is up", "node", n.ID(), "version", n.opts.Version, "proxy", joinAddrs(n.engine.Addrs()), "proxy_tls", joinAddrs(n.engine.TLSAddrs()),
		"api", n.apiAddr.Addr().String(), "cluster", n.ClusterAddr(), "dashboard", n.dashboardURL())
	return nil
}

// serveAPI serves the admin API on its TCP address and its Unix socket until the server is closed.
func (n *Node) serveAPI() {
	serve := func(what string, accept func() error) {
		n.loops.Go(func() {
			if err := accept(); !errors.Is(err, http.ErrServerClosed) {
				n.fail(fmt.Errorf("%s: %w", what, err))
			}
		})
	}
	serve("admin API", func() error {
		if n.apiTLS == nil {
			return n.api.Serve(n.apiAddr)
		}
		return n.api.ServeTLS(n.admin.TLSListener(n.apiAddr), "", "")
	})
	if n.socket != nil {
		serve("admin API socket", func() error { return n.api.Serve(n.socket) })
	}
}

func joinAddrs(addrs []net.Addr) string {
	s := make([]string, len(addrs))
	for i, a := range addrs {
		s[i] = a.String()
	}
	return strings.Join(s, ",")
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}
