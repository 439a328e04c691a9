package gate

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

func TestGate_forwardsQUIC(t *testing.T) {
	testenv.Long(t)
	l := newLAN(t)
	a, b := l.gate("a", Config{}), l.gate("b", Config{})
	receivers := make(chan string, 1)
	for _, host := range []string{"a", "b"} {
		l.in(host, func() {
			c, err := net.ListenPacket("udp", ":443")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { c.Close() })
			go func() {
				for buf := make([]byte, 100); ; receivers <- host {
					if _, _, err := c.ReadFrom(buf); err != nil {
						return
					}
				}
			}()
		})
	}
	for _, address := range families {
		var client net.Conn
		l.in("client", func() {
			var err error
			if client, err = net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(address), 443))); err != nil {
				t.Fatal(err)
			}
		})
		t.Cleanup(func() { client.Close() })
		want := func(host, datagram string) {
			t.Helper()
			if _, err := client.Write([]byte(datagram)); err != nil {
				t.Fatal(err)
			}
			select {
			case got := <-receivers:
				if got != host {
					t.Errorf("%q to %s reached host %s, want %s", datagram, address, got, host)
				}
			case <-time.After(long):
				t.Fatalf("%q to %s was lost", datagram, address)
			}
		}
		linger := full(long)
		linger.AnswerUntil = 0
		a.set(address, linger)
		p := full(long)
		p.ForwardUntil, p.MAC, p.QUICPrefix = p.UseUntil, [6]byte(a.find(address).MAC), [4]byte([]byte("prev"))
		b.set(address, p)
		b.announce(address)

		const shortHeader, longHeader = "\x41", "\xe1\x00\x00\x00\x01\x0c"
		want("a", shortHeader+"prev12345678")
		want("a", longHeader+"prev12345678")
		want("b", shortHeader+"next12345678")
		want("b", longHeader+"next12345678")
		want("b", shortHeader+"pre")
		want("b", "")

		p.ForwardUntil = 0
		b.set(address, p)
		want("b", shortHeader+"prev12345678")
		a.set(address, Permit{})
		b.set(address, Permit{})
	}
}
