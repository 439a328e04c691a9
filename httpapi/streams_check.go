package httpapi

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// opensPort reports whether op creates or changes a stream or a listener.
func opensPort(op state.Op) bool {
	return op.Verb != state.VerbDelete && (op.Kind == state.KindStream || op.Kind == state.KindListener)
}

// portErrors checks the ports that ops open against next, which is the view that results from ops. pointers[i] is the
// JSON pointer of ops[i] in the request body.
func portErrors(next *state.View, ops []state.Op, pointers []string) (errs strictjson.Errors) {
	for i, op := range ops {
		if !opensPort(op) {
			continue
		}
		for _, e := range next.PortConflicts(next.Get(op.Kind, op.ID)) {
			if len(errs) < strictjson.MaxErrors {
				errs = append(errs, strictjson.Error{Pointer: pointers[i] + e.Pointer, Message: e.Message})
			}
		}
	}
	return errs
}

// withoutTransport removes tcp:// or udp:// from the front of an address. The stream determines the transport, so one
// backend can serve both, as a name server does.
func withoutTransport(address string) string {
	scheme, rest, _ := strings.Cut(strings.TrimSpace(address), "://")
	if scheme = strings.ToLower(scheme); rest != "" && (scheme == "tcp" || scheme == "udp") {
		return strings.TrimSuffix(rest, "/")
	}
	return address
}

// plainBackendAddress applies withoutTransport to the address in a backend's JSON. It returns other JSON unchanged.
func plainBackendAddress(k state.Kind, raw json.RawMessage) json.RawMessage {
	if k != state.KindBackend || !bytes.Contains(bytes.ToLower(raw), []byte("p:")) {
		return raw
	}
	var doc map[string]json.RawMessage
	var address string
	if json.Unmarshal(raw, &doc) != nil || json.Unmarshal(doc["address"], &address) != nil || withoutTransport(address) == address {
		return raw
	}
	doc["address"] = quote(withoutTransport(address))
	return marshalOr(doc, raw)
}

// stream warns about the settings of a stream that cannot work.
func (a *adviser) stream(s *state.Stream) {
	for _, id := range s.Pools() {
		if !a.isUsable(id) {
			a.add("stream %q forwards to pool %q, which has %s, so clients cannot be served", s.ID, id, unusableReason(a.after, id))
		}
		if p, ok := a.after.Pool(id); ok {
			a.streamPool(s, p)
		}
		for b := range a.after.PoolBackends(id) {
			a.checkStreamLoop(s, b)
		}
	}
	if s.TerminateTLS && a.after.Len(state.KindCertificate) == 0 {
		a.add("stream %q terminates TLS, but the cluster has no certificate; add one with `lbctl add certificate`", s.ID)
	}
	if s.Protocol == state.StreamTCP && !s.CanShareHTTPS() {
		a.streamOnProxyPort(s)
	}
}

// streamOnProxyPort warns if a stream uses a port on which this node serves HTTP or HTTPS.
func (a *adviser) streamOnProxyPort(s *state.Stream) {
	i := slices.IndexFunc(a.listeners(), func(l netip.AddrPort) bool {
		return s.HasPort(int(l.Port())) && (s.Address == "" || l.Addr().IsUnspecified() || l.Addr().Unmap() == s.IP())
	})
	if i >= 0 {
		a.add("stream %q cannot open port %d, because this node serves HTTP or HTTPS on it; use another port, or set sni to share an HTTPS port", s.ID, a.listeners()[i].Port())
	}
}

// streamPool warns about the settings of a pool that do not work with a stream that uses it.
func (a *adviser) streamPool(s *state.Stream, p *state.Pool) {
	if s.Protocol == state.StreamUDP && p.ProxyProtocol == state.ProxyProtocolV1 {
		a.add("stream %q sends PROXY protocol v2 to pool %q, because v1 is not defined for UDP; set the pool's proxy_protocol to v2", s.ID, p.ID)
	}
	routed := false
	for range a.after.PoolRoutes(p.ID) {
		routed = true
		break
	}
	if p.Sticky.Cookie != "" && !routed {
		a.add("stream %q ignores the sticky cookie of pool %q; use the algorithm ip_hash to keep a client on one backend", s.ID, p.ID)
	}
}

// sharesHTTPS returns a function that reports whether a stream's port is also a port of this node's proxy or of an
// HTTPS listener in v.
func (c *call) sharesHTTPS(v *state.View) func(*state.Stream) bool {
	var ports []int
	for _, at := range c.s.cfg.Listeners() {
		ports = append(ports, int(at.Port()))
	}
	for l := range v.Listeners() {
		if l.Protocol == state.ListenHTTPS {
			ports = append(ports, l.Port)
		}
	}
	return func(s *state.Stream) bool { return slices.ContainsFunc(ports, s.HasPort) }
}
