package change

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/state"
)

// adviseIssuerZones warns if a change leaves an issuer without the zone in which it publishes challenges.
func (a *adviser) adviseIssuerZones() {
	for i := range a.after.Issuers() {
		zone := i.DNS.Zone
		if _, exists := a.after.Zone(zone); zone != "" && !exists && (slices.Contains(a.refs, Ref{state.KindIssuer, i.ID}) || slices.Contains(a.refs, Ref{state.KindZone, zone})) {
			a.add("issuer %q cannot order or renew certificates without the zone %s; run `lbctl add zone %s`", i.ID, zone, zone)
		}
	}
}

// maxProfileNames is the number of names that Let's Encrypt allows with the profiles tlsserver and shortlived.
const maxProfileNames = 25

// adviseProfileNames warns if a change leaves a certificate with more names than its issuer's profile allows.
func (a *adviser) adviseProfileNames() {
	if !slices.ContainsFunc(a.refs, func(r Ref) bool { return r.Kind == state.KindIssuer || r.Kind == state.KindCertificate }) {
		return
	}
	for i := range a.after.Issuers() {
		limited := i.Profile == "tlsserver" || i.Profile == "shortlived"
		if !limited || !strings.Contains(i.DirectoryURL(), ".api.letsencrypt.org/") {
			continue
		}
		for c := range a.after.Certificates() {
			names := len(hostname.WithoutCovered(c.Names))
			if names <= maxProfileNames || !slices.Contains(c.Issuers, i.ID) {
				continue
			}
			if slices.Contains(a.refs, Ref{state.KindIssuer, i.ID}) || slices.Contains(a.refs, Ref{state.KindCertificate, c.ID}) {
				a.add("certificate %q has %d names, but Let's Encrypt allows %d with the profile %s; split it, or change the profile of issuer %q", a.names.Certificate(c.ID), names, maxProfileNames, i.Profile, i.ID)
			}
		}
	}
}
