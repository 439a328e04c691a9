package change

import (
	"slices"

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
