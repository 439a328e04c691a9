package udp

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/lbnode/lbnode/proxy/route"
)

const (
	maxDatagram = 64 << 10
	maxControl  = 128 // bytes for the control messages of one datagram
	// socketBuffer is the size of the receive and send buffers that each port requests, to absorb bursts. The kernel may grant less.
	socketBuffer = 4 << 20
	// readRetry is the delay after a failed read from a port.
	readRetry = 100 * time.Millisecond
)

// handler receives a datagram with its control messages and its sender, or a read error. A socket makes one call at a
// time. The handler must not retain the slices.
type handler func(datagram, oob []byte, from netip.AddrPort, err error)

// remoteAddr returns the address that conn is connected to, or the zero value if conn is not connected.
func remoteAddr(conn *net.UDPConn) netip.AddrPort {
	addr, _ := conn.RemoteAddr().(*net.UDPAddr)
	return addr.AddrPort()
}

// port is a socket that receives datagrams from clients.
type port struct {
	server  *Server
	socket  *socket
	addr    netip.AddrPort
	ctx     context.Context // canceled when the port is closed
	cancel  context.CancelFunc
	stop    sync.Once
	routes  atomic.Pointer[portRoutes]
	flows   map[flowKey]*flow // shared by all ports with the same number; guarded by Server.mu
	failing bool              // the last read failed
}

// portRoutes caches the streams of one port for a routing table.
type portRoutes struct {
	table   *route.Table
	streams []*route.Stream // in order of precedence
	addrs   []netip.Addr    // the local address of each stream; the zero Addr matches all addresses
}

// newPort starts reading from conn, unless the server is paused. It takes ownership of conn, even if it returns an
// error. The caller must hold s.mu.
func newPort(s *Server, conn *net.UDPConn, flows map[flowKey]*flow) (*port, error) {
	p := &port{server: s, addr: conn.LocalAddr().(*net.UDPAddr).AddrPort(), flows: flows}
	var err error
	switch ip := p.addr.Addr(); {
	case !ip.IsUnspecified():
	case ip.Is4():
		err = ipv4.NewPacketConn(conn).SetControlMessage(ipv4.FlagDst, true)
	default:
		err = ipv6.NewPacketConn(conn).SetControlMessage(ipv6.FlagDst, true)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot read the destination address of datagrams (%w); set the stream's address", err), conn.Close())
	}
	// Ignore the errors, because the default buffer sizes are sufficient.
	_, _ = conn.SetReadBuffer(socketBuffer), conn.SetWriteBuffer(socketBuffer)
	if p.socket, err = s.poller.adopt(conn); err != nil {
		return nil, err
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	if !s.paused {
		err = p.socket.startReading(p.receive)
	}
	if err != nil {
		p.cancel()
		p.socket.close()
		return nil, err
	}
	s.wg.Add(1)
	return p, nil
}

// stopReading stops reading from clients. Datagrams that have already been read are still forwarded.
func (p *port) stopReading() {
	p.stop.Do(func() {
		p.socket.stopReading()
		p.server.wg.Done()
	})
}

// close closes the port. Its sessions end, unless another port also receives the datagrams for their local address.
func (p *port) close() {
	p.stopReading()
	p.eachFlow(func(f *flow) {
		if f.port != p || f.waiting || f.session == nil {
			return
		}
		if other := p.server.portFor(f.local, p.addr.Port()); other != nil {
			f.port, f.session.source = other, other.sourceControl(f.local)
		}
	})
	p.cancel()
	p.socket.close()
	p.eachFlow(func(*flow) {})
}

// eachFlow locks each flow with the port's number and passes it to visit. Unlocking the flow then ends a session that
// cannot continue; see flow.unlock.
func (p *port) eachFlow(visit func(*flow)) {
	p.server.mu.Lock()
	flows := slices.Collect(maps.Values(p.flows))
	p.server.mu.Unlock()
	for _, f := range flows {
		f.mu.Lock()
		f.try(func() { visit(f) })
		f.unlock()
	}
}

// receive is the handler of the port's socket.
func (p *port) receive(datagram, oob []byte, client netip.AddrPort, err error) {
	if err != nil {
		if !p.failing {
			p.server.cfg.Logger.Warn("cannot read from a UDP port; retrying", "addr", p.addr.String(), "error", err)
		}
		time.Sleep(readRetry)
	} else if local := p.destination(oob); local.IsValid() && !local.IsMulticast() {
		f := p.lockFlow(flowKey{netip.AddrPortFrom(client.Addr().Unmap(), client.Port()), local})
		defer f.unlock()
		f.forward(datagram)
	}
	p.failing = err != nil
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
	if s := p.stream(t, k.local, ""); s != nil {
		return k.match(t, s)
	}
	return nil
}

// stream returns the stream in t that serves a local address, or nil if there is none. If several streams cover the
// address, stream prefers the stream with the given id. t may be nil.
func (p *port) stream(t *route.Table, local netip.Addr, id string) (first *route.Stream) {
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
	for i, s := range r.streams {
		switch addr := r.addrs[i]; {
		case addr.IsValid() && addr != local:
		case id == "" || s.Spec.ID == id:
			return s
		case first == nil:
			first = s
		}
	}
	return first
}
