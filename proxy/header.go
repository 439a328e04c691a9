package proxy

import (
	"net/netip"
	"strings"
	"time"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/http1"
)

// Client describes the sender of a request.
type Client struct {
	Peer    netip.Addr // remote address of the connection
	Addr    netip.Addr // Peer, or the client address that a trusted proxy reports
	Trusted bool       // Peer is in a trusted network
	TLS     bool
	Link    action.Link // the TLS connection; nil for plaintext or if unknown
	Linked  time.Time   // when its handshake began
	HTTP2   bool
	HTTP3   bool
}

// parseHop parses an address from X-Forwarded-For, with or without a port or brackets.
func parseHop(s string) (netip.Addr, bool) {
	if a, err := netip.ParseAddr(strings.Trim(s, "[]")); err == nil {
		return a.Unmap(), true
	}
	if ap, err := netip.ParseAddrPort(s); err == nil {
		return ap.Addr().Unmap(), true
	}
	return netip.Addr{}, false
}

// isForwardingHeader reports whether a header carries a proxy's information about the client. That includes every
// X-Forwarded-* header, and spellings with underscores or dots, which CGI-style backends treat as dashes.
func isForwardingHeader(name string, id http1.ID) bool {
	const prefix = "X-Forwarded-"
	switch {
	case id >= http1.Forwarded && id <= http1.XRealIP:
		return true
	case name == "":
		return false
	}
	switch dashed(name[0]) { // the first letter rules out most headers
	case 'c':
		return isCertHeader(name)
	case 'x':
		return sameCGIName(name, fieldRealIP) || len(name) >= len(prefix) && sameCGIName(name[:len(prefix)], prefix)
	}
	return false
}

// fieldRealIP is the shortest forwarding header name that contains a dash, and so can be spoofed with underscores or
// dots.
const fieldRealIP = "X-Real-Ip"

// isLookalike reports whether a header name has an underscore or a dot, which a backend may read as a dash.
func isLookalike(name string) bool { return strings.ContainsAny(name, "_.") }

// Names of the client certificate headers (RFC 9440).
const (
	fieldCert  = "Client-Cert"
	fieldChain = "Client-Cert-Chain"
)

// isCertHeader reports whether name is Client-Cert or Client-Cert-Chain in any spelling.
func isCertHeader(name string) bool {
	return len(name) == len(fieldCert) && sameCGIName(name, fieldCert) || len(name) == len(fieldChain) && sameCGIName(name, fieldChain)
}

// setCertHeaders passes the verified client certificate to the backend, if the frontend requests client certificates.
func (s *actionRun) setCertHeaders(f action.Fields) {
	if s.site == nil || s.site.Clients == nil {
		return
	}
	f.Purge(fieldCert)
	f.Purge(fieldChain)
	if c := s.q.Cert; c != nil {
		f.Add(fieldCert, c.Field())
		if chain := c.ChainField(); chain != "" {
			f.Add(fieldChain, chain)
		}
	}
}

// IsDigest reports whether a trailer carries a checksum of the body, which a BodyFilter invalidates.
func IsDigest(name string) bool { return action.IsDigest(name) }
