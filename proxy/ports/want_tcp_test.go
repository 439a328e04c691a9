package ports

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/state"
)

// Only a source's stream on a source's virtual IP takes that address over from the node's own sockets.
func TestKeeper_exclusiveStreams(t *testing.T) {
	f := newFixture(t, Config{}, Socket{Addr: Addr("", 80), Protocol: HTTP}, Socket{Addr: Addr("", 443), Protocol: HTTPS})
	v := f.views.Put(state.KindPool, `{"id":"p"}`).
		Put(state.KindVIP, `{"id":"owned","address":"10.0.0.1"}`, `{"id":"mixed","address":"10.0.0.2"}`, `{"id":"operator","address":"10.0.0.3"}`).
		Put(state.KindListener, `{"id":"mixed","address":"10.0.0.2","port":443,"protocol":"https"}`).
		Put(state.KindStream,
			`{"id":"plain","address":"10.0.0.1","port":80,"backend_pool":"p"}`,
			`{"id":"named","address":"10.0.0.1","port":443,"sni":["a.example"],"backend_pool":"p"}`,
			`{"id":"mixed","address":"10.0.0.2","port":443,"sni":["a.example"],"backend_pool":"p"}`,
			`{"id":"foreign","address":"10.0.0.3","port":80,"backend_pool":"p"}`).View()
	for s := range v.Streams() {
		s.Owner = &state.Ownership{}
	}
	for vip := range v.VIPs() {
		if vip.ID != "operator" {
			vip.Owner = &state.Ownership{}
		}
	}
	f.Update(v)
	for port, protocol := range map[int]Protocol{80: HTTP, 443: HTTPS} {
		s, _ := f.SocketAt(Addr("10.0.0.1", port))
		if d := cmp.Diff(map[netip.Addr]bool{netip.MustParseAddr("10.0.0.1"): true}, s.StreamAddrs); d != "" || s.Protocol != protocol {
			t.Errorf("port %d serves %s; stream addresses (-want +got):\n%s", port, s.Protocol, d)
		}
	}
	for owner, s := range f.Report().Owners {
		if (s.Error != "") != (owner == "stream/foreign") {
			t.Errorf("%s has the error %q", owner, s.Error)
		}
	}
}
