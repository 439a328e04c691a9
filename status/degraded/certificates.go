package degraded

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/entry/acme"
	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/recent"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/status"
)

// Clients, and not just one scanner, want HTTPS for a host if minFailedClients addresses failed within handshakeWindow.
const (
	minFailedClients = 3
	handshakeWindow  = 5 * time.Minute
)

// Certificates checks whether a node can serve HTTPS.
type Certificates struct {
	Store       *tlsstore.Store
	View        func() *state.View
	Sockets     func() []ports.Socket
	Requests    *recent.Log
	BehindProxy bool // the node's own settings have trusted proxies
}

// Watch registers the checks.
func (k Certificates) Watch(c *status.Conditions) {
	c.Watch(status.CertificateUnusable, k.unusable)
	c.Watch(status.CertificateMissing, k.missing)
}

func (k Certificates) unusable() (status.Condition, bool) {
	errs := k.Store.Unusable()
	if len(errs) == 0 {
		return status.Condition{}, false
	}
	ids := slices.Sorted(maps.Keys(errs))
	names := naming.Names{k.View()}.Each(state.KindCertificate, ids)
	return status.Condition{
		Text: fmt.Sprintf("cannot use certificate %s: %s", someOf(names), errs[ids[0]]),
		Fix:  "if the cluster key was replaced, restore the previous key; otherwise run `lbctl set certificate " + ids[0] + " --cert-file FILE --key-file FILE`",
	}, true
}

// missing reports the hosts without a certificate that are meant for HTTPS, or whose clients try it. It
// reports nothing while a certificate is unusable, which is the likely cause and has its own finding.
func (k Certificates) missing() (status.Condition, bool) {
	if len(k.Store.Unusable()) > 0 || !slices.ContainsFunc(k.Sockets(), func(s ports.Socket) bool { return s.Protocol == ports.HTTPS }) {
		return status.Condition{}, false
	}
	v := k.View()
	failed := k.failedClients()
	hosts, automatic := httpsHosts(v, failed), acme.AutomaticHosts(v)
	maps.Copy(hosts, automatic)
	c := status.Condition{Fix: "upload a certificate with `lbctl add certificate ID --cert-file FILE --key-file FILE`, or order one for every host with `lbctl add issuer le --directory letsencrypt --hosts`"}
	behindProxy := k.BehindProxy || len(v.Settings().TrustedProxies) > 0
	var missing []string
	for host, required := range hosts {
		required = required && !behindProxy // a proxy in front may terminate TLS
		required = required || automatic[host]
		if !required && len(failed[host]) < minFailedClients || strings.Contains(host, "*") || !k.Store.Lacks(strings.Trim(host, "[].")) || passesThrough(v, host) {
			continue
		}
		if missing = append(missing, host); required && len(failed[host]) > 0 {
			c.Level = api.LevelCritical
		}
		if automatic[host] {
			c.Fix = "the orders wait for the limit of 50 per hour, or for Let's Encrypt's weekly limit; see the leader's log, or add a wildcard certificate"
		}
	}
	slices.Sort(missing)
	c.Text = "has no certificate for " + someOf(missing) + ", so HTTPS fails there"
	return c, len(missing) > 0
}

// failedClients returns some addresses whose recent handshakes may have failed for lack of a certificate, by server name.
func (k Certificates) failedClients() map[string][]string {
	filter := recent.Filter{Results: []string{stats.TLSNoCertificate.String(), stats.TLSRejected.String()}, MaxAge: handshakeWindow}
	found, _ := k.Requests.Query(recent.Query{Filter: filter, Limit: api.MaxRequestLimit}) // only a tail can fail
	clients := map[string][]string{}
	for _, r := range found.Requests {
		if host := strings.ToLower(r.Host); len(clients[host]) < minFailedClients && !slices.Contains(clients[host], r.Client) {
			clients[host] = append(clients[host], r.Client)
		}
	}
	return clients
}

// httpsHosts returns the configured hosts that require HTTPS, with the value true, and those that allow it and have failed
// clients. A site has a redirect unless it is meant for plain HTTP.
func httpsHosts(v *state.View, failed map[string][]string) map[string]bool {
	hosts := map[string]bool{}
	add := func(names []string, required, possible bool) {
		for _, name := range names {
			if required || possible && len(failed[name]) > 0 {
				hosts[name] = hosts[name] || required
			}
		}
	}
	for r := range v.Routes() {
		f := v.FrontendListing(r.Match.Host)
		ofSite := f != nil && f.MayBeSite()
		add(r.Match.AllHosts(), r.Match.Scheme == "https", r.Match.Scheme == "" && !ofSite)
	}
	for f := range v.Frontends() {
		add(f.Hosts, f.HTTPS.Redirect, !f.MayBeSite())
	}
	for l := range v.Listeners() {
		add(l.Hosts, l.Protocol == state.ListenHTTPS, false)
	}
	return hosts
}

// passesThrough reports whether a stream forwards a host's TLS connections, so that the backend has the certificate.
func passesThrough(v *state.View, host string) bool {
	return slices.ContainsFunc(slices.Collect(v.Streams()), func(s *state.Stream) bool { return !s.TerminateTLS && hostname.Matches(s.SNI, host) })
}

// someOf lists the first names, and counts the others.
func someOf(names []string) string {
	const limit = 10
	if len(names) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	return strings.Join(names, ", ")
}
