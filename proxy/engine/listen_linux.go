package engine

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"

	"github.com/lbnode/lbnode/internal/graceful"
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy/connlimit"
	"github.com/lbnode/lbnode/proxy/ports"
)

// With epoll, the loops accept plaintext connections themselves. Each address in Config.Addrs has one socket per loop.
// For ports that are opened later, see listen_spread_linux.go. TLS ports are served by [Engine.acceptLoop].

// listen gives each loop a listening socket for addr, using inherited sockets if there are any. With port 0, all loops
// share the same free port.
func (e *Engine) listen(addr string) error {
	lc := e.listenConfig()
	sockets, err := lc.Given.Take(addr)
	defer func() {
		for _, ln := range sockets {
			ln.Close()
		}
	}()
	if len(sockets) == 0 && err == nil {
		sockets, err = e.bindAll(lc, addr)
	}
	if err != nil {
		return fmt.Errorf("engine: listen on %s: %w", addr, err)
	}
	b := e.addBinding(sockets[0].Addr(), nil, ports.Socket{Protocol: ports.HTTP, Fixed: true})
	for i := range max(len(sockets), len(e.loops)) {
		ln := sockets[i%len(sockets)]
		fd, err := dupSocket(ln)
		if err != nil {
			return err
		}
		if err := e.loops[i%len(e.loops)].addListener(b, fd, ln.Shared()); err != nil {
			return err
		}
	}
	return nil
}

// bindAll binds one socket for each loop.
func (e *Engine) bindAll(lc listen.Config, addr string) (sockets []*listen.Listener, err error) {
	for i := range e.loops {
		var prepare func(fd uintptr) error
		if i > 0 {
			addr, lc.Logger, prepare = sockets[0].Addr().String(), nil, setReusePort // any warning was already logged for the first socket
		}
		ln, err := lc.Bind(addr, prepare)
		if err != nil {
			return sockets, err
		}
		sockets = append(sockets, ln)
		if i > 0 {
			continue
		}
		// Set SO_REUSEPORT only after the first bind. Otherwise, two processes of the same user could silently share
		// the address.
		rc, err := ln.SyscallConn()
		if err != nil {
			return sockets, err
		}
		if cerr := rc.Control(func(fd uintptr) { err = setReusePort(fd) }); cerr != nil || err != nil {
			return sockets, errors.Join(cerr, err)
		}
	}
	return sockets, nil
}

// setReusePort sets SO_REUSEPORT on a socket.
func setReusePort(fd uintptr) error {
	return os.NewSyscallError("setsockopt", syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, soReusePort, 1))
}

// dupListeners duplicates the loop's listening sockets.
func (l *loop) dupListeners() (files []*os.File) {
	for _, ln := range l.listeners {
		fd, _, errno := syscall.RawSyscall(syscall.SYS_FCNTL, uintptr(ln.fd), syscall.F_DUPFD_CLOEXEC, 0)
		if errno == 0 { // skip the socket on error; other sockets listen on the same address
			files = append(files, os.NewFile(fd, "listener"))
		}
	}
	return files
}

// addListener registers a listening socket with the loop, which takes ownership of fd.
func (l *loop) addListener(b *binding, fd int32, shared bool) error {
	ln := &listener{loop: l, binding: b, fd: fd, shared: shared}
	ln.retry.fire = ln.accept
	idx, err := l.addSlot(fd, slot{listener: ln}, evIn|epollET)
	if err != nil {
		closeFD(fd)
		return err
	}
	ln.idx = idx
	l.listeners = append(l.listeners, ln)
	ln.accept() // accept connections that arrived before the registration
	return nil
}

// acceptBudget is the number of connections that a loop accepts before it serves its other sockets.
const acceptBudget = 64

// accept accepts pending connections. If more than acceptBudget are pending, it continues in the loop's next iteration.
func (ln *listener) accept() {
	if !ln.posted && ln.acceptSome() {
		ln.posted = ln.loop.post(func() {
			ln.posted = false
			ln.accept()
		})
	}
}

// acceptSome accepts up to acceptBudget connections, and reports whether more may be pending.
func (ln *listener) acceptSome() bool {
	if ln.fd < 0 {
		return false
	}
	l := ln.loop
	var sa syscall.RawSockaddrAny
	for range acceptBudget {
		fd, e := accept(ln.fd, &sa)
		switch {
		case e == syscall.EAGAIN:
			return false
		case e == syscall.EINTR || e == syscall.ECONNABORTED:
			continue
		case e != 0:
			l.engine.logAcceptError(e)
			l.arm(&ln.retry, acceptRetry)
			return false
		}
		noDelay(fd)
		a := l.engine.arrive(ln.binding, addrPort(&sa).Addr())
		client := a.limitKey()
		v := l.engine.tryAcquire(client)
		if v == connlimit.Full && l.closeIdlest() {
			v = l.engine.tryAcquire(client)
		}
		switch {
		case v == connlimit.Full && ln.awaitFreeSlot(fd, a):
		case !l.engine.countAdmission(v):
			closeFD(fd)
		default:
			ln.serve(fd, a)
		}
	}
	return true
}

// maxWaitingClients limits how many new connections may wait at the connection limit for an idle connection to be
// evicted.
const maxWaitingClients = 64

// awaitFreeSlot admits a new client at the connection limit. It does so on a separate goroutine, because it may have to
// evict an idle client from another loop. It returns false if too many clients are already waiting.
func (ln *listener) awaitFreeSlot(fd int32, a arrival) bool {
	l := ln.loop
	e, client := l.engine, a.limitKey()
	if e.waitingClients.Add(1) > maxWaitingClients {
		e.waitingClients.Add(-1)
		return false
	}
	e.wg.Go(func() {
		defer e.waitingClients.Add(-1)
		if !e.admit(client) {
			closeFD(fd)
			return
		}
		if !l.post(func() { ln.serve(fd, a) }) {
			closeFD(fd)
			e.releaseConn(client)
		}
	})
	return true
}

// stopAccepting refuses new connections, but lets TCP handshakes in progress complete.
func (l *loop) stopAccepting() {
	l.listeners = slices.DeleteFunc(l.listeners, func(ln *listener) bool {
		if !ln.shared && graceful.StopAcceptingFD(int(ln.fd)) == nil {
			return false
		}
		ln.close()
		return true
	})
}

func (l *loop) closeListeners() {
	for _, ln := range l.listeners {
		ln.close()
	}
	l.listeners = nil
}

// close closes the listening socket. Unless another process shares the socket, it first accepts the connections in the
// backlog.
func (ln *listener) close() {
	l := ln.loop
	for !ln.shared && ln.acceptSome() {
	}
	l.timers.drop(&ln.retry)
	epollDel(l.ep.fd, ln.fd) // closing does not deregister a socket that another process still has open
	closeFD(ln.fd)
	ln.fd = -1
	l.freeSlot(ln.idx)
}
