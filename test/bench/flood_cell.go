package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/internal/flood"
	"github.com/lbnode/lbnode/internal/traffic"
	"github.com/lbnode/lbnode/test/population"
)

// floodCell is one site with its own backends and clients, behind one column's proxy.
type floodCell struct {
	row     floodRow
	column  floodColumn
	host    string
	dir     string // scratch directory
	trouble time.Duration

	cluster    *controlCluster // shared by lbnode's cells, except with floodRow.lateNode
	siteID     string
	protection string   // the overload_protection that a late switch sets
	servers    []string // the addresses of the backends
	proxies    []netip.AddrPort
	backends   []*floodBackend
	children   []*child
	cleanup    []func()

	tally    flood.Tally
	stories  []string        // what happened to each visitor with a real browser or git
	backlogs []time.Duration // the first simulated backend's backlog at the end of each floodStep
}

// floodStep is the resolution of the timelines in the log.
const floodStep = 5 * time.Second

func (c *floodCell) String() string { return c.row.id + " " + c.column.name }

func (c *floodCell) stop() {
	for _, f := range slices.Backward(c.cleanup) {
		f()
	}
}

// start starts the backends and the proxy. The caller must call stop even if there is an error.
func (c *floodCell) start(ctx context.Context, l *controlLab) error {
	var servers []string
	switch {
	case c.row.server == cgit:
		addr, err := c.startForge(ctx)
		if err != nil {
			return err
		}
		servers = append(servers, addr)
	case c.row.server != "":
		addr, err := c.startServer(ctx, l)
		if err != nil {
			return err
		}
		servers = append(servers, addr)
	case c.row.twoBackends:
		c.backends = []*floodBackend{c.startBackend(), c.startBackend()}
	default:
		c.backends = []*floodBackend{c.startBackend()}
	}
	for _, b := range c.backends {
		servers = append(servers, b.addr())
	}
	c.servers = servers
	var err error
	if c.column.proxy == ours {
		err = c.expose(ctx, l, servers)
	} else {
		err = c.startPeer(l, servers)
	}
	for _, addr := range c.proxies {
		if err == nil {
			err = c.awaitSite(ctx, addr.String())
		}
	}
	if err != nil {
		return err
	}
	return c.suspendProtection(ctx)
}

// expose creates the site as `lbctl expose` does, without HTTPS.
func (c *floodCell) expose(ctx context.Context, l *controlLab, servers []string) error {
	if c.row.lateNode {
		own, err := l.startNodes(ctx, l.cfg.Node, 1)
		c.cleanup = append(c.cleanup, own.stop)
		if err != nil {
			return err
		}
		c.cluster = own
	}
	in := fields{"hosts": []string{c.host}, "backends": servers, "https": false}
	if c.column.protection != "" {
		in["pool"] = fields{"overload_protection": c.column.protection}
	}
	var out struct{ ID string }
	node := c.cluster.members[0]
	if err := node.do(ctx, http.MethodPost, "/expose", in, &out); err != nil {
		return err
	}
	c.siteID = out.ID
	c.cleanup = append(c.cleanup, func() {
		err := node.do(ctx, http.MethodDelete, "/expose/"+c.host, nil, nil)
		if err != nil && ctx.Err() == nil {
			fmt.Fprintf(l.log, "%s: the site was not removed: %v\n", c, err)
		}
	})
	for _, m := range c.cluster.members {
		c.proxies = append(c.proxies, netip.MustParseAddrPort(strings.TrimPrefix(m.proxy, "http://")))
	}
	if c.column.oneNode && !c.row.moves {
		c.proxies = c.proxies[:1]
	}
	return nil
}

// startPeer starts one HAProxy or nginx, as behind a virtual IP.
func (c *floodCell) startPeer(l *controlLab, servers []string) error {
	dir, ports, err := l.allocate(1)
	if err != nil {
		return err
	}
	s := site{HTTP: ports[0], Dir: dir, Servers: servers, Untuned: !c.column.tuned}
	s.Limit = c.peerLimit()
	c.proxies = []netip.AddrPort{netip.MustParseAddrPort(local(s.HTTP))}
	conf, err := s.render("flood-" + c.column.proxy + ".conf")
	if err != nil {
		return err
	}
	if c.column.proxy == "nginx" {
		return c.spawn(dir, nginxCommand(dir, conf))
	}
	return c.spawn(dir, []string{"haproxy", "-db", "-f", conf})
}

// peerLimit returns the concurrent requests that a tuned peer sends to a backend. nginx has no queue, so it must let
// requests wait at the backend, for about half of the visitors' patience.
func (c *floodCell) peerLimit() int {
	workers := cmp.Or(c.row.shape.workers, flood.Workers)
	switch {
	case c.row.shape.refuses:
		return workers
	case c.column.proxy == "haproxy":
		return 2 * workers
	case c.row.hasReaders():
		return 4 * workers
	default:
		return 16 * workers
	}
}

// spawn starts a process, which stops with the cell.
func (c *floodCell) spawn(dir string, argv []string) error {
	p, err := spawn(dir, filepath.Base(argv[0]), nil, argv...)
	if err != nil {
		return err
	}
	c.children = append(c.children, p)
	c.cleanup = append(c.cleanup, p.stop)
	return nil
}

// awaitSite waits until addr serves the site.
func (c *floodCell) awaitSite(ctx context.Context, addr string) error {
	err := poll(ctx, time.Minute, func(context.Context) error { return c.get(http.DefaultClient, addr, "/ready?ms=100") })
	if err == nil {
		return nil
	}
	for _, p := range c.children {
		err = fmt.Errorf("%w\n%s: %s", err, p.name, p.logTail())
	}
	return err
}

// play runs the row's clients through the calm and the trouble.
func (c *floodCell) play(ctx context.Context, seed uint64) error {
	clients := flood.Config{Host: c.host, Addrs: c.proxies, Groups: c.row.groups, Seed: seed, Duration: floodCalm + c.trouble, Observe: c.tally.Add}
	if c.row.moves {
		clients.MoveAt = floodCalm
	}
	var others sync.WaitGroup
	var errOnset, errDirect error
	if c.row.lateNode {
		others.Go(func() { errDirect = c.floodDirectly(ctx, clients) })
	}
	if c.row.onset != nil {
		others.Go(func() {
			if sleep(ctx, floodCalm) == nil {
				errOnset = c.row.onset(ctx, c)
			}
		})
	}
	if c.row.mixed {
		others.Go(func() { c.playMixed(ctx, clients) })
	}
	if len(c.backends) > 0 && !c.row.shape.shared {
		others.Go(func() { c.watchBacklog(ctx, clients.Duration) })
	}
	err := flood.Run(ctx, clients)
	others.Wait()
	for _, p := range c.children {
		if !p.running() {
			err = errors.Join(err, fmt.Errorf("%s has exited: %s", p.name, p.logTail()))
		}
	}
	return errors.Join(err, errOnset, errDirect)
}

// playMixed adds WebSockets, downloads, scanners and the other clients of the tests.
func (c *floodCell) playMixed(ctx context.Context, clients flood.Config) {
	cfg := traffic.Config{URL: "http://" + c.host, Groups: population.Mixed(), Seed: clients.Seed, Duration: clients.Duration, Source: population.Loopback}
	for _, addr := range c.proxies {
		cfg.Addrs = append(cfg.Addrs, addr.String())
	}
	cfg.Observe = func(r traffic.Result) {
		if r.Outcome != traffic.Left {
			c.tally.Add(flood.Result{At: r.Start, Served: r.Outcome == traffic.Served, Refused: flood.IsRefusal(r.Status)})
		}
	}
	traffic.Run(ctx, cfg)
}

func (c *floodCell) watchBacklog(ctx context.Context, length time.Duration) {
	for range length / floodStep {
		if sleep(ctx, floodStep) != nil {
			return
		}
		c.backlogs = append(c.backlogs, c.backends[0].Backlog())
	}
}
