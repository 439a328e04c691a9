package change

import (
	"net/netip"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// All DNS lookups of one change share a single timeout, because a document may name thousands of backends while DNS is
// down.
func TestAdviser_sharesLookupTimeout(t *testing.T) {
	t.Parallel()
	var a adviser
	if got := a.addressesOf("localhost"); len(got) == 0 || a.lookupDeadline.IsZero() {
		t.Errorf("localhost is %v, with time until %s", got, a.lookupDeadline)
	}
	a.lookupDeadline = time.Now()
	if got := a.addressesOf("localhost"); got != nil {
		t.Errorf("with no time left localhost is %v", got)
	}
}

// A node's addresses are fetched once per change, because that takes time in proportion to the number of nodes.
func TestAdviser_fetchesAddressesOnce(t *testing.T) {
	t.Parallel()
	calls := 0
	served := func(node string) *api.Served { calls++; return &api.Served{HTTPS: []string{node + ":443"}} }
	a := adviser{
		change:    &Change{Cluster: Cluster{Served: served}},
		members:   func() []Member { return []Member{{ID: "n1"}, {ID: "n2"}} },
		listeners: func() []netip.AddrPort { return nil },
	}
	for host, want := range map[string]string{"n1": "n1", "n2": "n2", "app": ""} {
		if got := a.proxyAt(state.Address{Host: host, Port: 443}); got != want {
			t.Errorf("the proxy at %s:443 is %q, want %q", host, got, want)
		}
	}
	if calls != 2 {
		t.Errorf("%d calls for 2 nodes", calls)
	}
}

func TestOps_spellingOfJSON(t *testing.T) {
	t.Parallel()
	route := func(value string) state.Op {
		return state.Op{Verb: state.VerbPut, Kind: state.KindRoute, Value: []byte(value)}
	}
	if !statesSite(route(`{"\u0073ite":"shop"}`)) {
		t.Error("an escape hides the site")
	}
	if statesSite(route(`{"backend_pool":"site"}`)) {
		t.Error("the ID of a pool counts as a site")
	}
	if got := entriesOf(route(`{"\u0061ccess":{"allow":["10.0.0.1/8"]}}`)); len(got) != 1 {
		t.Errorf("entries = %q, want one", got)
	}
}
