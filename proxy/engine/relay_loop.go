package engine

import (
	"context"
	"net/netip"
	"syscall"

	"github.com/lbnode/lbnode/proxy"
)

// dialingStreamKey is the context key of the [proxy.StreamConn] for which a goroutine dials a backend.
type dialingStreamKey struct{}

// rejectStreamLoop is a net.Dialer's ControlContext function. It fails if a stream's backend has resolved to an address of
// the stream itself. Checking after the connect would be too late, because the new connection would already be dialing.
func rejectStreamLoop(ctx context.Context, _, address string, _ syscall.RawConn) error {
	c, ok := ctx.Value(dialingStreamKey{}).(proxy.StreamConn)
	if !ok {
		return nil
	}
	if to, err := netip.ParseAddrPort(address); err == nil && c.LoopsBack(c.Local, to) {
		return proxy.ErrStreamLoop
	}
	return nil
}
