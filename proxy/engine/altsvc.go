package engine

import (
	"bytes"
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/preamble"
	"github.com/lbnode/lbnode/proxy/route"
)

// This file decides where HTTP/3 is offered, and tells clients about it with the Alt-Svc header (RFC 7838).

// h3Ports is an immutable set of the addresses of the open HTTP/3 sockets.
type h3Ports map[netip.AddrPort]bool

// setH3Port records whether an HTTP/3 socket is open at addr. The caller holds e.mu.
func (e *Engine) setH3Port(addr netip.AddrPort, open bool) {
	next := h3Ports{}
	if last := e.h3Ports.Load(); last != nil {
		maps.Copy(next, *last)
	}
	if next[addr] = true; !open {
		delete(next, addr)
	}
	e.h3Ports.Store(&next)
}

// openH3Port opens a UDP port for HTTP/3. The caller holds e.mu.
func (e *Engine) openH3Port(s ports.Socket) error {
	if !e.started {
		return errNotServing
	}
	if open := e.h3Ports.Load(); e.h3Stopped.Load() && open != nil && (*open)[s.Addr] {
		return nil // the port was closed for a shutdown or upgrade, which must not be reported as a failure
	}
	if err := e.h3.OpenPort(s); err != nil {
		return err
	}
	e.setH3Port(s.Addr, true)
	return nil
}

// offersH3 reports whether a client may use HTTP/3 for a host that is served by the HTTPS socket s.
func (e *Engine) offersH3(s *ports.Socket, peer netip.Addr, local netip.AddrPort, host string) bool {
	open := e.h3Ports.Load()
	if open == nil || !(*open)[local] && !(*open)[ports.Addr("", int(local.Port()))] || !s.OffersHTTP3(local.Addr(), host) {
		return false
	}
	if p := e.cfg.Proxy.StreamPort(local); p == nil || !p.Inspects {
		return true
	}
	// If a stream receives the host's HTTPS connections, HTTP/3 must not offer a way around that stream.
	name, _ := http1.SplitHost(host)
	hello := &preamble.Hello{ServerName: strings.ToLower(strings.TrimSuffix(name, ".")), Protocols: []string{"h2", "http/1.1"}}
	return e.cfg.Proxy.MatchStream(&route.Connection{Client: peer, Local: local, Hello: hello, HTTPS: true}) == nil
}

// Special values of response.altSvc. A positive value is the port to advertise.
const (
	altSvcNone  = 0
	altSvcClear = -1
)

// chooseAltSvc decides which Alt-Svc header the response to the request in scratch.req gets.
func (e *exchange) chooseAltSvc() {
	engine, c := e.loop.engine, e.client.connection()
	if engine.h3Ports.Load() == nil || !e.origin.TLS || c.fromProxy || e.origin.Addr != e.origin.Peer {
		return // a client behind another proxy cannot be assumed to reach the UDP port
	}
	if !c.local.IsValid() {
		c.local = c.localAddr()
	}
	s, host := c.via.settings.Load(), unsafeString(e.loop.tmp.req.Host)
	if !engine.offersH3(s, c.peer, netip.AddrPortFrom(c.local, s.Addr.Port()), host) {
		if c.h3 != nil {
			e.resp.altSvc = altSvcClear
		}
		return
	}
	// The port in the Host header differs from the socket's port if there is a port mapping.
	_, asked := http1.SplitHost(host)
	if port, err := strconv.ParseUint(cmp.Or(asked, "443"), 10, 16); err == nil {
		e.resp.altSvc = int32(port)
	}
}

// appendAltSvc appends the value of the Alt-Svc header. e.resp.altSvc must not be altSvcNone.
func (e *exchange) appendAltSvc(dst []byte) []byte {
	if e.resp.altSvc == altSvcClear || e.client.draining() || e.loop.engine.h3Stopped.Load() {
		return append(dst, "clear"...)
	}
	return append(strconv.AppendInt(append(dst, `h3=":`...), int64(e.resp.altSvc), 10), `"; ma=86400`...)
}

// replaceAltSvc replaces the backend's Alt-Svc headers, which describe the backend's own ports.
func (e *exchange) replaceAltSvc(r *http1.Response) {
	r.DropFunc(func(f *http1.Field) bool { return bytes.EqualFold(f.Name(), nameAltSvc) })
	e.loop.tmp.altSvc = e.appendAltSvc(e.loop.tmp.altSvc[:0])
	r.Add(nameAltSvc, e.loop.tmp.altSvc) // cannot fail: the name and value are valid
}

// insertAltSvc inserts an Alt-Svc header into the locally generated response in scratch.out, unless the route has set one.
func (e *exchange) insertAltSvc() {
	tmp := &e.loop.tmp
	if head, _, _ := bytes.Cut(tmp.out, []byte("\r\n\r\n")); bytes.Contains(head, []byte("\nAlt-Svc: ")) {
		return
	}
	tmp.altSvc = append(e.appendAltSvc(append(tmp.altSvc[:0], "Alt-Svc: "...)), "\r\n"...)
	tmp.out = slices.Insert(tmp.out, bytes.IndexByte(tmp.out, '\n')+1, tmp.altSvc...)
}

var nameAltSvc = []byte("Alt-Svc") // read-only
