//go:build !linux

package engine

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy/ports"
)

// On systems without epoll, all connections use package netpoll, so no sock has a descriptor and no event loop has a
// listener. The functions in this file are stubs.

const (
	hasEpoll     = false
	socketEvents = 0
	msgMore      = 0
	msgPeek      = 0
)

// event mirrors syscall.EpollEvent. Fd holds the connection's slot index, and Pad holds the slot's generation number.
type event struct {
	Events  uint32
	Fd, Pad int32
}

type epoll struct{}

func (*epoll) wake()      {}
func (*epoll) resetWake() {}

type ring struct{}

func newRing(ringOps) (*ring, error) { return nil, errors.ErrUnsupported }
func (*ring) run([]socketCall) int   { return 0 }

func (*Engine) listen(string) error { return errors.ErrUnsupported }

func (*Engine) acceptOnLoop([]*listen.Listener, ports.Socket) error { return errors.ErrUnsupported }

func (*poller) openEpoll(func() (*ring, error)) error        { return errors.ErrUnsupported }
func (*poller) addSlot(int32, slot, uint32) (int32, error)   { return 0, errors.ErrUnsupported }
func (*loop) dupListeners() []*os.File                       { return nil }
func (*epoll) poll(bool, *timerWheel, int64) ([]event, bool) { return nil, false }
func (*poller) closeEpoll()                                  {}
func (*listener) accept()                                    {}
func (*loop) stopAccepting()                                 {}
func (*loop) closeListenersOf(*binding)                      {}
func (*loop) closeListeners()                                {}

func dup(net.Conn) (int32, error)                      { return -1, errors.ErrUnsupported }
func dialFD(netip.AddrPort) (int32, error)             { return -1, errors.ErrUnsupported }
func recv(int32, []byte, uintptr) (int, syscall.Errno) { return 0, syscall.EBADF }
func send(int32, []byte, uintptr) (int, syscall.Errno) { return 0, syscall.EBADF }
func connectError(int32, uint32) syscall.Errno         { return syscall.EBADF }
func socketAddrs(int32) (peer, local netip.AddrPort)   { return }
func closeFD(int32)                                    {}
func shutdownWrite(int32)                              {}
func resetOnClose(int32)                               {}
func probePeer(int32)                                  {}
func (*epoll) pinThread(func() bool)                   {}
