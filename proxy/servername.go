package proxy

import (
	"net/netip"
	"strings"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// ServerName returns the TLS server name for a backend whose pool has tls.sni_from_host: the name in the Host header
// that the backend receives. host is the client's Host header. The result is empty if the header contains no host name.
func (x *Exchange) ServerName(host string, ep *upstream.Endpoint) string {
	if x.actions != nil && x.actions.Host != "" {
		host = x.actions.hostFor(ep)
	}
	name, _ := http1.SplitHost(host)
	if _, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil {
		return ""
	}
	return strings.ToLower(strings.TrimSuffix(name, "."))
}
