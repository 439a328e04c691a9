package proxy

import (
	"cmp"
	"net/netip"
	"strings"
	"time"
	"unsafe"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// This file applies the forwarding rules to the messages of package http1, without an allocation.

// NodeID is the id shown in locally generated answers.
func (p *Proxy) NodeID() string { return p.cfg.NodeID }

// BodyTimeout is how long the body of a request to t may stand still. 0 = for ever.
func (p *Proxy) BodyTimeout(t *route.Target) time.Duration {
	return cmp.Or(t.ClientTimeouts().Body, p.cfg.BodyTimeout)
}

// BodyRate is how fast a request's body must come; see Config.
func (p *Proxy) BodyRate() int { return p.cfg.BodyRate }

// AccessLog is where requests are logged; nil = nowhere.
func (p *Proxy) AccessLog() AccessLog { return p.cfg.AccessLog }

// Upstream says how backends are reached.
func (p *Proxy) Upstream() upstream.Config { return p.cfg.Upstream }

// Mounted says whether a handler is mounted for a kind.
func (p *Proxy) Mounted(kind string) bool {
	m := *p.mounted.Load()
	return len(m) > 0 && m[kind] != nil
}

// Outcome is what is counted of a request in the end. Shard is 1 + the number of the event loop.
func Outcome(status int, k stats.Kind, d time.Duration, in, out uint64, shard int) stats.Outcome {
	return stats.Outcome{Status: status, Kind: k, Duration: d, BytesIn: in, BytesOut: out, Shard: shard}
}

// RefuseReason is the answer to a request that breaks HTTP/1.1.
func RefuseReason(why http1.Reason) *Refusal { return refuseReason(why) }

// RefuseVerb is the answer to requests that are never forwarded, nil for all others.
func RefuseVerb(v http1.Verb) *Refusal {
	if v == http1.CONNECT || v == http1.TRACE {
		return refuseMethod
	}
	return nil
}

// RefuseSlowBody is the answer to a request whose body stalls, if there is none from a backend yet.
func RefuseSlowBody() *Refusal { return refuseSlowBody }

// RefuseLogin is the answer to a step of a login (see [Pin]) whose connection to the backend is gone.
func RefuseLogin() *Refusal { return refuseLogin }

// RefuseProtocol is the answer to an extended CONNECT (RFC 8441) for anything but a WebSocket.
func RefuseProtocol() *Refusal { return refuseProtocol }

// RefuseNoSocket is the answer to an extended CONNECT that the backend has answered in some other way that is a success
// in HTTP: passed on, it would say that there is a WebSocket now.
func RefuseNoSocket() *Refusal { return refuseNoSocket }

// TrailerAllowed says whether a trailer field may go on.
func TrailerAllowed(f *http1.Field) bool {
	name := f.Name()
	if len(name) > 0 && f.ID() == http1.Other {
		for _, n := range [...]string{"Content-Location", "Age", "Expires", "Date", "Location", "Vary", "Retry-After"} {
			if len(n) == len(name) && strings.EqualFold(n, text(name)) {
				return false
			}
		}
	}
	return true
}

// text views bytes as a string for as long as they stay what they are.
func text(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// Identify finds out who sent a request, from the connection's other end in c.Peer and, if that is trusted, from the
// forwarding fields. It sets c.Addr and c.Trusted.
func (p *Proxy) Identify(c *Client, r *http1.Request) {
	if c.Addr, c.Trusted = c.Peer, len(p.cfg.TrustedProxies) > 0 && p.trusts(c.Peer); !c.Trusted {
		return
	}
	fields := r.Fields()
	for i := len(fields) - 1; i >= 0; i-- {
		if !genuine(&fields[i], http1.XForwardedFor) {
			continue
		}
		var more bool
		if c.Addr, more = p.hops(c.Addr, text(fields[i].Value())); !more {
			break
		}
	}
}

// hops walks one line of X-Forwarded-For from the nearest hop outwards; more says that all hops so far are ours.
func (p *Proxy) hops(addr netip.Addr, line string) (client netip.Addr, more bool) {
	for rest := line; rest != ""; {
		hop := rest
		if k := strings.LastIndexByte(rest, ','); k >= 0 {
			rest, hop = rest[:k], rest[k+1:]
		} else {
			rest = ""
		}
		a, ok := parseHop(strings.TrimSpace(hop))
		if !ok {
			return addr, false
		}
		if addr = a; !p.trusts(a) {
			return addr, false
		}
	}
	return addr, true
}

// genuine tells a field from its underscore twin, which has the same ID.
func genuine(f *http1.Field, id http1.ID) bool {
	return f.ID() == id && strings.IndexByte(text(f.Name()), '_') < 0
}

// Read only.
var (
	nameFor       = http1.NewName("X-Forwarded-For")
	nameHost      = http1.NewName("X-Forwarded-Host")
	nameReal      = http1.NewName("X-Real-Ip")
	nameForwarded = http1.NewName("Forwarded")
	nameVia       = http1.NewName("Via")

	nameMaxForwards = http1.NewName("Max-Forwards")

	protoHTTP  = http1.NewLine("X-Forwarded-Proto", "http")
	protoHTTPS = http1.NewLine("X-Forwarded-Proto", "https")
)

// Forward makes of a parsed request what goes to a backend, but for what the codec's Append does: forwarding
// fields that tell the truth, the base path of the backend's address, and a Host for
// clients that sent none. New values are appended to scratch, which must live as long as r is used.
func (c *Client) Forward(r *http1.Request, ep *upstream.Endpoint, scratch []byte) []byte {
	peer, scratch := appendAddr(scratch, c.Peer)
	s, chain := len(scratch), peer
	kept := struct{ proto, host, forwarded bool }{}
	if c.Trusted {
		scratch = appendPrior(scratch, r, http1.XForwardedFor)
		if len(scratch) > s {
			scratch = append(scratch, peer...)
			chain = scratch[s:len(scratch):len(scratch)]
		}
		s = len(scratch)
		if scratch = appendPrior(scratch, r, http1.Forwarded); len(scratch) > s {
			kept.forwarded = true
			scratch = c.appendForwarded(scratch, peer)
		}
	}
	forwarded := scratch[s:len(scratch):len(scratch)]
	r.DropFunc(func(f *http1.Field) bool {
		if f.ID() == http1.Other && len(f.Name()) < len(fieldRealIP) {
			return false
		}
		name := text(f.Name())
		if !forwarding(name, f.ID()) {
			return false
		}
		if !c.Trusted || isLookalike(name) || f.Hop() {
			return true
		}
		switch f.ID() {
		case http1.XForwardedFor, http1.XRealIP, http1.Forwarded:
			return true
		case http1.XForwardedProto:
			kept.proto = true
		case http1.XForwardedHost:
			kept.host = true
		}
		return false
	})
	r.AddNamed(nameFor, chain)
	if !kept.proto {
		s := ""
		if len(forwarded) > 0 {
			s = forwardedProto(text(forwarded))
		}
		if s == "https" || s == "" && c.TLS {
			r.AddLine(&protoHTTPS)
		} else {
			r.AddLine(&protoHTTP)
		}
	}
	if !kept.host && len(r.Host) > 0 {
		r.AddNamed(nameHost, r.Host)
	}
	real := peer
	if c.Addr != c.Peer && c.Addr.IsValid() {
		real, scratch = appendAddr(scratch, c.Addr)
	}
	r.AddNamed(nameReal, real)
	if kept.forwarded {
		r.AddNamed(nameForwarded, forwarded)
	}
	if r.Verb == http1.OPTIONS {
		scratch = countHop(r, scratch)
	}
	if len(r.Host) == 0 { // HTTP/1.0 without Host: RFC 9112 §3.2 wants one from us
		s = len(scratch)
		scratch = append(scratch, ep.HostPort...)
		r.Host = scratch[s:len(scratch):len(scratch)]
	}
	if ep.Base != "" && r.Path[0] == '/' {
		s = len(scratch)
		scratch = append(append(scratch, ep.Base...), r.Path...)
		r.Path = scratch[s:len(scratch):len(scratch)]
	}
	return scratch
}

func appendAddr(dst []byte, a netip.Addr) (text, all []byte) {
	s := len(dst)
	if a.IsValid() {
		dst = a.AppendTo(dst)
	} else {
		dst = append(dst, "unknown"...)
	}
	return dst[s:len(dst):len(dst)], dst
}

// appendPrior joins the values of a field, each with a comma after it.
func appendPrior(dst []byte, r *http1.Request, id http1.ID) []byte {
	fields := r.Fields()
	for i := range fields {
		if f := &fields[i]; genuine(f, id) && !f.Hop() {
			dst = append(append(dst, f.Value()...), ", "...)
		}
	}
	return dst
}

// appendForwarded appends the element of RFC 7239 for this hop.
func (c *Client) appendForwarded(dst, peer []byte) []byte {
	dst = append(dst, "for="...)
	if c.Peer.Is6() {
		dst = append(append(append(dst, `"[`...), peer...), `]"`...)
	} else {
		dst = append(dst, peer...)
	}
	if c.TLS {
		return append(dst, ";proto=https"...)
	}
	return append(dst, ";proto=http"...)
}

// ForwardMounted prepares a request for a mounted handler: it removes the forwarding headers of untrusted peers, and sets
// X-Forwarded-Proto to the scheme that the client used. m is r as it was routed.
func (x *Exchange) ForwardMounted(c *Client, r *http1.Request, m *route.Request, t *TraceContext) {
	if x.actions != nil {
		x.actions.q.RequestID, _ = t.RequestOf(r)
	}
	r.DropFunc(func(f *http1.Field) bool {
		name := text(f.Name())
		return forwarding(name, f.ID()) && (!c.Trusted || isLookalike(name) || f.ID() == http1.XForwardedProto)
	})
	if m.HTTPS {
		r.AddLine(&protoHTTPS)
	} else {
		r.AddLine(&protoHTTP)
	}
	if len(r.Host) == 0 { // HTTP/1.1 requires one
		r.Host = []byte("localhost")
	}
}
