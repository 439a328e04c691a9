package proxy

import (
	"cmp"
	"net/netip"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/stats"
)

var (
	refuseNoListener  = refusal(404, "no_route", "no listener on this port serves the request's host", stats.NoRoute, false)
	refuseMisdirected = refusal(421, "misdirected", "this connection was opened for a host served by a different listener or stream; open a new connection", stats.BadRequest, false)
)

// refuseStray returns the response to a request whose host is not served on the socket where it arrived.
func refuseStray(why route.Stray) *Refusal {
	if why == route.Misdirected {
		return refuseMisdirected
	}
	return refuseNoListener
}

// Destination is the address and host to which an explained request (see [Question]) would be sent.
type Destination struct {
	HTTPS      bool
	Addr       netip.Addr // zero unless the URL's host is an IP address
	Port       uint16
	ServerName string // the TLS server name, if any
	Host       string // the Host header
}

// destination returns where the request is sent, according to its URL.
func (q *Question) destination(r *route.Request) Destination {
	_, authority, _ := q.splitURL()
	name, port := http1.SplitHost(authority)
	d, standard := Destination{HTTPS: r.HTTPS, Host: r.Host}, "80"
	d.Addr, _ = netip.ParseAddr(strings.Trim(name, "[]")) // a host name leaves Addr zero
	if r.HTTPS {
		if standard = "443"; !d.Addr.IsValid() {
			d.ServerName = name
		}
	}
	if n, err := strconv.ParseUint(cmp.Or(port, standard), 10, 16); err == nil {
		d.Port = uint16(n)
	}
	return d
}
