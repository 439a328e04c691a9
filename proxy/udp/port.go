package udp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/lbnode/lbnode/proxy/route"
)

const (
	maxDatagram = 64 << 10
	// socketBuffer is the receive buffer that each port requests, to absorb bursts. The kernel may grant less.
	socketBuffer = 4 << 20
	// readRetry is the delay after a failed read from a port.
	readRetry = 100 * time.Millisecond
)

// port is a socket that receives datagrams from clients.
type port struct {
	server *Server
	conn   *net.UDPConn
	addr   netip.AddrPort
	ctx    context.Context // canceled when the port is closed
	cancel context.CancelFunc
	routes atomic.Pointer[portRoutes]
	flows  map[flowKey]*flow // guarded by Server.mu
}

// portRoutes caches the streams of one port for a routing table.
type portRoutes struct {
	table   *route.Table
	streams []*route.Stream // in order of precedence
	addrs   []netip.Addr    // the local address of each stream; the zero Addr matches all addresses
}

func newPort(s *Server, conn *net.UDPConn) (*port, error) {
	p := &port{server: s, conn: conn, addr: conn.LocalAddr().(*net.UDPAddr).AddrPort(), flows: map[flowKey]*flow{}}
	var err error
	switch ip := p.addr.Addr(); {
	case !ip.IsUnspecified():
	case ip.Is4():
		err = ipv4.NewPacketConn(conn).SetControlMessage(ipv4.FlagDst, true)
	default:
		err = ipv6.NewPacketConn(conn).SetControlMessage(ipv6.FlagDst, true)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the destination address of datagrams (%w); set the stream's address", err)
	}
	_ = conn.SetReadBuffer(socketBuffer) // ignore the error, because the default buffer size is sufficient
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p, nil
}

func (p *port) close() {
	p.cancel()
	p.conn.Close()
}

// readLoop queues the datagrams of clients until the port is closed or the server shuts down.
func (p *port) readLoop() {
	buf, oob := make([]byte, maxDatagram), make([]byte, 128)
	for failing := false; ; {
		n, oobn, _, client, err := p.conn.ReadMsgUDPAddrPort(buf, oob)
		switch {
		case errors.Is(err, net.ErrClosed), errors.Is(err, os.ErrDeadlineExceeded):
			return
		case err != nil:
			if !failing {
				p.server.cfg.Logger.Warn("cannot read from a UDP port; retrying", "addr", p.addr.String(), "error", err)
			}
			time.Sleep(readRetry)
		default:
			if local := p.destination(oob[:oobn]); local.IsValid() && !local.IsMulticast() {
				p.dispatch(flowKey{netip.AddrPortFrom(client.Addr().Unmap(), client.Port()), local}, buf[:n])
			}
		}
		failing = err != nil
	}
}

// destination returns the local address that a datagram was sent to, given its control messages. It returns the zero
// Addr if the address is unknown.
func (p *port) destination(oob []byte) netip.Addr {
	var dst net.IP
	switch ip := p.addr.Addr(); {
	case !ip.IsUnspecified():
		return ip.Unmap()
	case ip.Is4():
		if m := new(ipv4.ControlMessage); m.Parse(oob) == nil {
			dst = m.Dst
		}
	default:
		if m := new(ipv6.ControlMessage); m.Parse(oob) == nil {
			dst = m.Dst
		}
	}
	ip, _ := netip.AddrFromSlice(dst)
	return ip.Unmap()
}

// sourceControl returns the control message that makes a datagram leave from the address local. Without it, a socket
// on all addresses would use the address of the outgoing interface, and the client would discard the response.
func (p *port) sourceControl(local netip.Addr) []byte {
	switch {
	case !p.addr.Addr().IsUnspecified():
		return nil
	case local.Is4():
		return (&ipv4.ControlMessage{Src: local.AsSlice()}).Marshal()
	}
	return (&ipv6.ControlMessage{Src: local.AsSlice()}).Marshal()
}

// match routes a flow with the current routing table. It returns nil if no stream has the flow's local address.
func (p *port) match(k flowKey) *route.StreamMatch {
	t := p.server.cfg.Proxy.Table()
	if t == nil {
		return nil
	}
	r := p.routes.Load()
	if r == nil || r.table != t {
		r = &portRoutes{table: t, streams: t.UDPStreams(p.addr.Port())}
		for _, s := range r.streams {
			r.addrs = append(r.addrs, s.Spec.IP())
		}
		p.routes.Store(r)
	}
	for i, addr := range r.addrs {
		if !addr.IsValid() || addr == k.local {
			return t.MatchClient(r.streams[i], k.client.Addr().WithZone(""))
		}
	}
	return nil
}
