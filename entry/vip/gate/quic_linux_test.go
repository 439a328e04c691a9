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
	receivers := l.receiveUDP(":443")
	for _, address := range families {
		client := l.dialUDP(address, 443)
		linger := full(long)
		linger.AnswerUntil = 0
		a.set(address, linger)
		p := full(long)
		p.ForwardUntil, p.MAC, p.QUICPrefix = p.UseUntil, [6]byte(a.find(address).MAC), [4]byte([]byte("prev"))
		b.set(address, p)
		b.announce(address)

		const shortHeader, longHeader = "\x41", "\xe1\x00\x00\x00\x01\x0c"
		receivers.want(client, "a", shortHeader+"prev12345678")
		receivers.want(client, "a", longHeader+"prev12345678")
		receivers.want(client, "b", shortHeader+"next12345678")
		receivers.want(client, "b", longHeader+"next12345678")
		receivers.want(client, "b", shortHeader+"pre")
		receivers.want(client, "b", "")

		p.ForwardUntil = 0
		b.set(address, p)
		receivers.want(client, "b", shortHeader+"prev12345678")
		a.set(address, Permit{})
		b.set(address, Permit{})
	}
}

// udpReceivers reports which host has received each datagram.
type udpReceivers struct {
	t     *testing.T
	hosts chan string
}

// receiveUDP listens on addr on the hosts a and b.
func (l *lan) receiveUDP(addr string) udpReceivers {
	r := udpReceivers{l.t, make(chan string, 1)}
	for _, host := range []string{"a", "b"} {
		l.in(host, func() {
			c, err := net.ListenPacket("udp", addr)
			if err != nil {
				l.t.Fatal(err)
			}
			l.t.Cleanup(func() { c.Close() })
			go func() {
				for buf := make([]byte, 100); ; r.hosts <- host {
					if _, _, err := c.ReadFrom(buf); err != nil {
						return
					}
				}
			}()
		})
	}
	return r
}

// dialUDP returns a UDP socket on the client host.
func (l *lan) dialUDP(address string, port uint16) (client net.Conn) {
	l.in("client", func() {
		var err error
		if client, err = net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(address), port))); err != nil {
			l.t.Fatal(err)
		}
	})
	l.t.Cleanup(func() { client.Close() })
	return client
}

// want sends a datagram and checks that the given host receives it.
func (r udpReceivers) want(client net.Conn, host, datagram string) {
	r.t.Helper()
	if _, err := client.Write([]byte(datagram)); err != nil {
		r.t.Fatal(err)
	}
	select {
	case got := <-r.hosts:
		if got != host {
			r.t.Errorf("%.40q to %s reached host %s, want %s", datagram, client.RemoteAddr(), got, host)
		}
	case <-time.After(long):
		r.t.Fatalf("%.40q to %s was lost", datagram, client.RemoteAddr())
	}
}
