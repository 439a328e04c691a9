package gate

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

func TestGate_forwardsUDPFlows(t *testing.T) {
	testenv.Long(t)
	l := newLAN(t)
	a, b := l.gate("a", Config{}), l.gate("b", Config{})
	receivers := l.receiveUDP(":443")
	for _, address := range families {
		ip := netip.MustParseAddr(address)
		old, fresh := l.dialUDP(address, 443), l.dialUDP(address, 443)
		flowOf := func(c net.Conn, port uint16) Flow {
			return Flow{Client: c.LocalAddr().(*net.UDPAddr).AddrPort(), Port: port}
		}
		setFlows := func(flows ...Flow) {
			t.Helper()
			if err := b.SetFlows(ip, flows); err != nil {
				t.Fatal(err)
			}
		}
		otherClient := flowOf(fresh, 443)
		otherClient.Client = netip.AddrPortFrom(otherClient.Client.Addr().Next(), otherClient.Client.Port())

		linger := full(long)
		linger.AnswerUntil = 0
		a.set(address, linger)
		setFlows(otherClient, otherClient, flowOf(fresh, 444), flowOf(old, 443))
		p := full(long)
		p.ForwardUntil, p.MAC = p.UseUntil, [6]byte(a.find(address).MAC)
		b.set(address, p)
		b.announce(address)
		receivers.want(old, "a", "listed")
		receivers.want(old, "a", "")
		receivers.want(fresh, "b", "not listed")
		receivers.want(old, "b", strings.Repeat("fragmented", 200))

		setFlows(flowOf(fresh, 443))
		receivers.want(old, "b", "no longer listed")
		receivers.want(fresh, "a", "newly listed")

		tooMany := []Flow{flowOf(old, 443)}
		for port := range MaxFlows {
			tooMany = append(tooMany, Flow{Client: otherClient.Client, Port: uint16(port)})
		}
		if err := b.SetFlows(ip, append(tooMany, flowOf(fresh, 443))); err == nil {
			t.Error("SetFlows accepted more than MaxFlows flows")
		}
		receivers.want(old, "a", "fits in the map")
		receivers.want(fresh, "b", "does not fit in the map")

		p.ForwardUntil = 0
		b.set(address, p)
		receivers.want(old, "b", "after the deadline")
		setFlows()
		a.set(address, Permit{})
		b.set(address, Permit{})
	}
}
