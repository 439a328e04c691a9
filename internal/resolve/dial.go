package resolve

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/internal/fdlimit"
)

const (
	// fallbackDelay is how long a connection attempt runs before the next address is tried in parallel (RFC 8305 §5).
	fallbackDelay = 250 * time.Millisecond
	// penaltyTime is how long an address that failed to respond stays at the end of the dial order.
	penaltyTime = 10 * time.Second
	// lookupWait is how long a dial waits for a fresh lookup, either when only addresses saved by the previous process
	// are known or when all addresses have failed.
	lookupWait = 500 * time.Millisecond
)

// Dialer returns a dial function, suitable for http.Transport.DialContext, that connects with d but resolves names
// through r.
func (r *Resolver) Dialer(d *net.Dialer) func(ctx context.Context, network, address string) (net.Conn, error) {
	if r == nil {
		return d.DialContext
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if _, err := netip.ParseAddrPort(address); err == nil {
			return d.DialContext(ctx, network, address)
		}
		host, port, err := net.SplitHostPort(address)
		if err != nil || literal(host) {
			return d.DialContext(ctx, network, address) // let the dialer handle IP literals and report malformed addresses
		}
		r.mu.Lock()
		n := r.hold(host)
		r.mu.Unlock()
		defer func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.release(n)
		}()
		if err := r.await(ctx, n); err != nil {
			return nil, dialError(err)
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		c := race{r: r, n: n, port: port, ended: make(chan attempt), done: make(chan struct{}), dial: func(a netip.Addr) (net.Conn, error) {
			return d.DialContext(ctx, network, net.JoinHostPort(a.String(), port))
		}}
		defer close(c.done)
		return c.run(ctx)
	}
}

// dialError wraps a lookup error in the same way as package net.
func dialError(err error) error { return &net.OpError{Op: "dial", Net: "tcp", Err: err} }

// await waits until a name has addresses or its lookup has failed. Addresses saved by the previous process are used
// only if the lookup does not finish within lookupWait.
func (r *Resolver) await(ctx context.Context, n *name) error {
	r.mu.Lock()
	known, settled, err, done := len(n.addrs) > 0, n.settled, n.err, n.done
	left := lookupWait - time.Since(n.held)
	r.mu.Unlock()
	if known && (settled || left <= 0) {
		return nil
	}
	if settled {
		return err
	}
	var enough <-chan time.Time
	if known {
		t := time.NewTimer(left)
		defer t.Stop()
		enough = t.C
	}
	select {
	case <-enough:
		return nil
	case <-done:
	case <-ctx.Done():
		return &net.DNSError{Err: "lookup timed out", Name: n.host, IsTimeout: true}
	case <-r.ctx.Done():
		return net.ErrClosed
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(n.addrs) > 0 {
		return nil
	}
	return n.err
}

// endpoint is an IP address and port.
type endpoint struct {
	addr netip.Addr
	port string
}

// order returns the name's addresses in the order to try them: round robin, with recently unresponsive addresses last.
func (n *name) order(port string, now time.Time) []netip.Addr {
	out := make([]netip.Addr, 0, len(n.addrs))
	k := n.turn % max(len(n.addrs), 1)
	n.turn++
	out = append(append(out, n.addrs[k:]...), n.addrs[:k]...)
	for p, until := range n.silent {
		if !now.Before(until) {
			delete(n.silent, p)
		}
	}
	if len(n.silent) > 0 {
		slices.SortStableFunc(out, func(a, b netip.Addr) int {
			return n.silent[endpoint{a, port}].Compare(n.silent[endpoint{b, port}])
		})
	}
	return out
}

// race is a dial in progress. It tries the addresses in order, starting each attempt fallbackDelay after the previous
// one.
type race struct {
	r     *Resolver
	n     *name
	port  string
	dial  func(netip.Addr) (net.Conn, error)
	ended chan attempt
	done  chan struct{} // closed when the dial has returned

	todo    []netip.Addr
	begun   []netip.Addr
	running []attempt
	err     error // error from the first failed attempt, unless a later one says more
}

type attempt struct {
	addr  netip.Addr
	begun time.Time
	conn  net.Conn
	err   error
}

func (c *race) run(ctx context.Context) (net.Conn, error) {
	c.loadAddrs()
	start := fallbackDelay
	if end, ok := ctx.Deadline(); ok { // shorten the delay so that every address is tried before the deadline
		start = min(start, time.Until(end)/time.Duration(len(c.todo)+1))
	}
	t := time.NewTimer(start)
	defer t.Stop()
	var (
		fresh   <-chan struct{}
		renewed bool
	)
	for next := true; ; {
		if next && len(c.todo) == 0 && !renewed {
			renewed, fresh = true, c.r.refresh(c.n) // the name's addresses may have changed
		}
		if next && len(c.todo) > 0 {
			c.startAttempt()
			t.Reset(start)
		}
		next = false
		var gone <-chan struct{}
		if len(c.running) == 0 {
			if fresh == nil {
				return nil, c.err
			}
			gone = ctx.Done() // watch ctx only while no connection attempt is running; attempts watch it themselves
		}
		select {
		case a := <-c.ended:
			if c.finish(a) {
				return a.conn, nil
			}
			if next = true; len(c.running) == 0 {
				t.Reset(lookupWait)
			}
		case <-t.C:
			if next = true; len(c.running) == 0 {
				return nil, c.err
			}
		case <-fresh:
			fresh, next = nil, true
			c.loadAddrs()
		case <-gone:
			return nil, c.err
		}
	}
}

// loadAddrs sets c.todo to the name's addresses that have not been tried yet.
func (c *race) loadAddrs() {
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	if len(c.n.addrs) == 0 && c.err == nil { // the addresses expired after the dial started
		c.err = dialError(c.n.err)
	}
	c.todo = slices.DeleteFunc(c.n.order(c.port, time.Now()), func(a netip.Addr) bool { return slices.Contains(c.begun, a) })
}

func (c *race) startAttempt() {
	a := attempt{addr: c.todo[0], begun: time.Now()}
	c.todo = c.todo[1:]
	c.begun = append(c.begun, a.addr)
	c.running = append(c.running, a)
	go func() {
		a.conn, a.err = c.dial(a.addr)
		select {
		case c.ended <- a:
		case <-c.done:
			if a.conn != nil {
				a.conn.Close()
			}
		}
	}()
}

// finish records the result of an attempt and reports whether it succeeded. On success, attempts that started earlier
// and are still running are marked unresponsive.
func (c *race) finish(a attempt) bool {
	c.running = slices.DeleteFunc(c.running, func(x attempt) bool { return x.addr == a.addr })
	if a.err != nil {
		if saysMore(a.err, c.err) {
			c.err = a.err
		}
		if !errors.Is(a.err, context.Canceled) { // cancellation is not the address's fault
			c.r.markSilent(c.n, endpoint{a.addr, c.port}, true)
		}
		return false
	}
	c.r.markSilent(c.n, endpoint{a.addr, c.port}, false)
	for _, x := range c.running {
		if x.begun.Before(a.begun) {
			c.r.markSilent(c.n, endpoint{x.addr, c.port}, true)
		}
	}
	return true
}

// saysMore reports whether err explains a failed dial better than the error of an earlier address, which may be nil. A name
// often has an IPv6 address that the host cannot reach or on which the backend does not listen.
func saysMore(err, earlier error) bool {
	noRoute := errors.Is(earlier, syscall.EADDRNOTAVAIL) || errors.Is(earlier, syscall.ENETUNREACH)
	return earlier == nil || fdlimit.OutOfPorts(err) || noRoute && !fdlimit.OutOfPorts(earlier)
}

// markSilent records whether an endpoint is unresponsive.
func (r *Resolver) markSilent(n *name, p endpoint, silent bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !silent:
		delete(n.silent, p)
	case n.silent == nil:
		n.silent = map[endpoint]time.Time{p: time.Now().Add(penaltyTime)}
	default:
		n.silent[p] = time.Now().Add(penaltyTime)
	}
}
