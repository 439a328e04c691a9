// Package site defines what a site is, and plans its changes.
//
// A site is a frontend with a main host, and the routes that refer to that frontend; see "Sites" in
// docs/architecture.md. The frontend's ID identifies the site. It is chosen once, from the first host, and the site's
// route, pool and certificate share it. The IDs of paths and backends are derived from it, in a way that must never change.
//
// An [Entry] is the model of a site. A [File] holds whole entries, and an [Edit] holds a part of one. Both are expanded to
// objects by the same code.
//
// Planning reads only a view and has no side effects.
package site

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/state"
)

// maxSiteID limits the length of a site's ID, which leaves room for the suffix of a backend's ID.
const maxSiteID = state.MaxSiteID

func siteID(host string) string { return naming.SiteID(host) }

// freeSiteID returns the ID for a new site. It adds a number if the usual ID belongs to a site that no longer has the host.
func freeSiteID(v *state.View, host string) string {
	id := siteID(host)
	for n := 2; ; n++ {
		if f, ok := v.Frontend(id); !ok || !Is(v, f) {
			return id
		}
		numbered := siteID(host) + "-" + strconv.Itoa(n)
		id = state.FitID(numbered, numbered, maxSiteID)
	}
}

// siteBackendID returns the ID of a site's backend, such as site-shop.example.com_10.0.1.15-8080.
func siteBackendID(site string, a state.Address) string {
	id := fmt.Sprintf("%s_%s-%d", site, strings.ReplaceAll(a.Host, ":", "-"), a.Port)
	full := a.Scheme + "://" + a.HostPort() + a.Base
	if a.Scheme != "http" || a.Base != "" || strings.Contains(a.Host, ":") || state.CheckID(id) != "" {
		return site + "_" + shortHash(full)
	}
	return id
}

func shortHash(s string) string { return state.ShortHash(s) }

// Is reports whether f is the frontend of a site.
func Is(v *state.View, f *state.Frontend) bool { return naming.IsSite(v, f) }

// IsName reports whether a command that names host clearly means the whole site. That is the case for its main host, and
// for the host that its ID is derived from.
func IsName(f *state.Frontend, host string) bool {
	return host == PrimaryHost(f) || siteID(host) == f.ID
}

// PrimaryHost returns the main host of a site.
func PrimaryHost(f *state.Frontend) string { return naming.PrimaryHost(f) }

func ownsBackend(pool string, b *state.Backend) bool { return naming.OwnsBackend(pool, b) }

func NormalizeHost(host string) string {
	host = strings.TrimSuffix(strings.ToLower(hostname.ToASCII(strings.TrimSpace(host))), ".")
	if ip, ok := HostIP(host); ok {
		if ip = ip.Unmap(); ip.Is6() {
			return "[" + ip.String() + "]"
		}
		return ip.String()
	}
	return host
}

// HostIP returns the address of a host that is an IP literal, with or without brackets.
func HostIP(host string) (netip.Addr, bool) {
	ip, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return ip, err == nil
}

// Port is a port on which a site's hosts are served.
type Port struct {
	Number   int
	Listener *state.Listener // nil if the node's own settings open the port
}

// Ports returns the ports that serve all hosts of a site with the given protocol. The protocol's default port comes
// first, followed by the ports in the node's own settings.
func Ports(v *state.View, id string, hosts []string, protocol state.ListenerProtocol, own api.Served) []Port {
	var out []Port
	replicated := map[int]bool{}
	for l := range v.Listeners() {
		replicated[l.Port] = true
		serves := len(l.Hosts) == 0 || !slices.ContainsFunc(hosts, func(h string) bool { return !hostname.Matches(l.Hosts, h) })
		if l.Protocol == protocol && serves && (len(l.Certificates) == 0 || slices.Contains(l.Certificates, id)) {
			out = append(out, Port{l.Port, l})
		}
	}
	addresses := own.HTTP
	if protocol == state.ListenHTTPS {
		addresses = own.HTTPS
	}
	var fixed []Port
	for _, address := range addresses {
		if port := PortNumber(address); port != 0 && !replicated[port] {
			fixed, replicated[port] = append(fixed, Port{Number: port}), true
		}
	}
	out = append(fixed, out...)
	if i := slices.IndexFunc(out, func(p Port) bool { return p.Number == DefaultPort(protocol) }); i > 0 {
		out[0], out[i] = out[i], out[0]
	}
	return out
}

// PortNumber returns the port of a host:port address, or 0 if the address is malformed.
func PortNumber(address string) int {
	_, text, _ := net.SplitHostPort(address)
	port, _ := strconv.Atoi(text)
	return port
}

func DefaultPort(protocol state.ListenerProtocol) int {
	if protocol == state.ListenHTTPS {
		return 443
	}
	return 80
}

// UsesHTTPS reports whether a site redirects to HTTPS or has its own certificate.
func UsesHTTPS(v *state.View, f *state.Frontend) bool {
	return f.HTTPS.Redirect || v.Get(state.KindCertificate, f.ID) != nil
}

// URL returns the URL of a site. For a wildcard site, the host is an example that the wildcard matches.
func URL(v *state.View, f *state.Frontend, own api.Served) string {
	protocol := state.ListenHTTP
	if UsesHTTPS(v, f) {
		protocol = state.ListenHTTPS
	}
	port := DefaultPort(protocol)
	if ports := Ports(v, f.ID, f.Hosts, protocol, own); len(ports) > 0 {
		port = ports[0].Number
	}
	if protocol == state.ListenHTTPS && f.HTTPS.Port != 0 {
		port = f.HTTPS.Port
	}
	host := strings.Replace(PrimaryHost(f), "*", "www", 1)
	if port != DefaultPort(protocol) {
		host += ":" + strconv.Itoa(port)
	}
	return fmt.Sprintf("%s://%s/", protocol, host)
}
