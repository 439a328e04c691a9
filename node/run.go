package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/lbnode/lbnode/internal/systemd"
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
	n.loops.Wait()
	return n.close()
}

// abandonTimeout limits the shutdown of a failed node. A goroutine that is stuck, for example on an unresponsive disk,
// may never return, so the process exits without it.
const abandonTimeout = 5 * time.Second

// abandon closes as much of a failed node as it can within abandonTimeout.
func (n *Node) abandon() {
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = n.api.Close() // the API's goroutine exits only when the server is closed
		n.loops.Wait()
		if err := n.close(); err != nil {
			n.log.Debug("error while closing a failed node", "error", err)
		}
	}()
	t := time.NewTimer(abandonTimeout)
	defer t.Stop()
	select {
	case <-done:
	case <-t.C:
		n.log.Warn("shutdown timed out; exiting without closing everything")
	}
}

func (n *Node) start(ctx context.Context) error {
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
		return n.api.ServeTLS(n.apiAddr, "", "")
	})
	if n.socket != nil {
		serve("admin API socket", func() error { return n.api.Serve(n.socket) })
	}
}

// apiGrace is how long a stopping node waits for in-flight admin API requests, so that clients learn the outcome of
// their writes. It also applies to connections that have not sent a request yet.
const apiGrace = 2 * time.Second

// drain stops the traffic without losing requests. The node first reports itself unready, asks clients to close their
// connections and hands over leadership. It closes its listeners last, because clients and upstream balancers need time
// to notice.
func (n *Node) drain() {
	n.log.Info("draining", "node", n.ID(), "timeout", n.cfg.DrainTimeout)
	n.notifySystemd(systemd.Stopping)
	told := n.drainer.Stop() // true if the node was already drained, so its clients have already been asked to leave
	begun := time.Now()
	n.announce()
	n.opts.Before.Hurry()
	n.leaveVIPs()
	n.engine.Drain()
	ctx, cancel := context.WithTimeout(context.Background(), n.cfg.DrainTimeout)
	defer cancel()
	n.endStreams(ctx)
	n.resign(ctx)
	if !told {
		<-time.After(n.cfg.DrainDelay - time.Since(begun))
	}
	n.zones.Leave()
	ctx, cancel = context.WithTimeout(context.Background(), n.cfg.DrainTimeout)
	defer cancel()
	if err := n.engine.Shutdown(ctx); err != nil {
		n.log.Warn("the drain timeout expired; aborted the remaining requests", "error", err)
	}
	n.awaitDelivery(ctx)
	n.awaitMovedUDP(ctx)
	n.stopUDP()
	n.finishBBB(ctx)
	n.awaitPredecessor(ctx)
	n.closeAPI()
}

// resign transfers leadership to another voter, if there is one.
func (n *Node) resign(ctx context.Context) {
	if n.cluster.IsLeader() && len(n.cluster.Voters()) > 1 {
		if err := n.cluster.Transfer(ctx, ""); err != nil {
			n.log.Warn("cannot transfer leadership; the other nodes will elect a leader", "error", err)
		}
	}
}

func (n *Node) closeAPI() {
	ctx, cancel := context.WithTimeout(context.Background(), apiGrace)
	defer cancel()
	if n.api.Shutdown(ctx) != nil {
		n.api.Close()
	}
}

// vipGrace limits how long a stopping node keeps serving while its virtual IPs move. A move normally takes a tenth of
// this time.
const vipGrace = 2 * time.Second

func (n *Node) leaveVIPs() {
	n.vipsLeaving.Store(true)
	ctx, cancel := context.WithTimeout(context.Background(), vipGrace)
	defer cancel()
	n.vips.Leave(ctx)
}

// endStreams closes the admin API's event streams, so that their clients reconnect to another node.
func (n *Node) endStreams(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	n.admin.EndStreams(ctx)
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
