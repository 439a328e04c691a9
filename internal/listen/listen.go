// Package listen provides the TCP listeners on which a node accepts clients. It can bind to a virtual IP that another
// node currently holds, and can use sockets inherited from another process.
package listen

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
)

// Listener is a listening socket that may be shared with another process.
type Listener struct {
	*net.TCPListener
	shared atomic.Bool
}

// Share records that another process also accepts from the socket. When this process stops accepting, it leaves pending
// connections to the other process.
func (l *Listener) Share() { l.shared.Store(true) }

// Shared reports whether another process also has the socket.
func (l *Listener) Shared() bool { return l.shared.Load() }

// Config controls how listeners are created.
type Config struct {
	// Virtual, if not nil, reports whether an address is a virtual IP that this host may acquire later.
	Virtual func(netip.Addr) bool
	Given   *Sockets // inherited sockets, which are preferred over binding new ones
	Logger  *slog.Logger
}

// Listen returns the inherited sockets for addr, or binds a new socket if there are none. overlapping lists the
// caller's own sockets that would otherwise conflict with addr, as for [Config.ListenUDP].
func (c Config) Listen(addr string, overlapping ...Controller) ([]*Listener, error) {
	if given, err := c.Given.Take(addr); len(given) > 0 || err != nil {
		return given, err
	}
	ln, err := bindBeside(overlapping, func(shared bool) (*Listener, error) {
		if !shared {
			return c.Bind(addr, nil)
		}
		return c.Bind(addr, func(fd uintptr) error { return sharePort(fd, true) })
	})
	if err != nil {
		return nil, err
	}
	return []*Listener{ln}, nil
}

// Bind binds a new socket to addr. If prepare is not nil, it is called on the socket before binding. An address that is
// not on this host is an error unless it is a virtual IP.
func (c Config) Bind(addr string, prepare func(fd uintptr) error) (*Listener, error) {
	ln, err := bind(addr, prepare)
	if !errors.Is(err, syscall.EADDRNOTAVAIL) {
		return ln, err
	}
	at, parseErr := netip.ParseAddrPort(addr)
	if parseErr != nil || c.Virtual == nil || !c.Virtual(at.Addr().Unmap().WithZone("")) {
		return nil, fmt.Errorf("%w: no interface on this host has that address. To serve an address that is added later, listen on :%s", err, portOf(addr))
	}
	ln, err = bind(addr, func(fd uintptr) error {
		if prepare != nil {
			if err := prepare(fd); err != nil {
				return err
			}
		}
		return allowMissing(fd, at.Addr())
	})
	if err == nil && c.Logger != nil {
		c.Logger.Warn("listening on a virtual address that this node does not hold yet", "addr", addr)
	}
	return ln, err
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr) // addr has already been parsed successfully
	return port
}

func bind(addr string, prepare func(fd uintptr) error) (*Listener, error) {
	lc := net.ListenConfig{}
	lc.SetMultipathTCP(false) // Multipath TCP slows down every accept
	if prepare != nil {
		lc.Control = func(_, _ string, c syscall.RawConn) (err error) {
			if cerr := c.Control(func(fd uintptr) { err = prepare(fd) }); cerr != nil {
				return cerr
			}
			return err
		}
	}
	ln, err := lc.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &Listener{TCPListener: ln.(*net.TCPListener)}, nil
}
