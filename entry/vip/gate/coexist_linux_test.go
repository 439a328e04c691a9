package gate

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"

	"github.com/lbnode/lbnode/test/testenv"
)

// acceptAll is the tc syntax for a classic BPF filter that accepts every packet.
var acceptAll = []string{"bpf", "bytecode", "1,6 0 0 1", "flowid", "1:1"}

func (l *lan) addFilter(host, args string) {
	l.t.Helper()
	l.run(append(strings.Fields("tc -n "+l.prefix+host+" filter add dev eth0 "+args), acceptAll...)...)
}

// addTCX attaches a tcx program that returns the given verdict to the ingress of a host's interface.
func (l *lan) addTCX(host string, verdict int32) {
	l.t.Helper()
	p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, verdict), asm.Return()}})
	if err != nil {
		l.t.Fatal(err)
	}
	defer p.Close()
	var attached link.Link
	index := l.eth0(host).Index
	l.in(host, func() {
		attached, err = link.AttachTCX(link.TCXOptions{Interface: index, Program: p, Attach: ebpf.AttachTCXIngress})
	})
	if err != nil {
		l.t.Skipf("tcx needs Linux 6.6: %v", err)
	}
	l.t.Cleanup(func() { attached.Close() })
}

// TestGate_bypassedFilter checks that if packets bypass the eBPF filter, the Gate logs a warning and enforces deadlines
// by removing the address from the interface.
func TestGate_bypassedFilter(t *testing.T) {
	const other = "another tc filter or tcx program"
	for name, tc := range map[string]struct {
		setUp func(*lan)
		want  string // part of the warning; empty if the filter works
	}{
		"no other filter":            {func(*lan) {}, ""},
		"filter behind":              {func(l *lan) { l.tc("a", "qdisc add dev eth0 clsact"); l.addFilter("a", "ingress prio 100") }, ""},
		"tcx program that continues": {func(l *lan) { l.addTCX("a", verdictNext) }, ""},
		"tcx program that accepts":   {func(l *lan) { l.addTCX("a", 0) }, other},
		"ingress filter ahead":       {func(l *lan) { l.tc("a", "qdisc add dev eth0 clsact"); l.addFilter("a", "ingress prio 1") }, other},
		"egress filter ahead":        {func(l *lan) { l.tc("a", "qdisc add dev eth0 clsact"); l.addFilter("a", "egress prio 1") }, other},
		"IPv4 filter ahead":          {func(l *lan) { l.tc("a", "qdisc add dev eth0 clsact"); l.addFilter("a", "ingress prio 1 protocol ip") }, other},
		"ingress qdisc":              {func(l *lan) { l.tc("a", "qdisc add dev eth0 handle ffff: ingress") }, "ingress qdisc"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLAN(t)
			var log bytes.Buffer
			a, ask := l.gate("a", Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}), l.asker()
			if !a.Exact() {
				t.Skip(a.Inexact())
			}
			tc.setUp(l)
			for _, address := range families {
				a.set(address, full(long))
			}
			a.changeMu.Lock()
			logged := log.String()
			a.changeMu.Unlock()
			if a.Exact() != (tc.want == "") || !strings.Contains(logged, tc.want) || tc.want == "" && logged != "" {
				t.Errorf("Exact() = %v with log %q, want warning %q", a.Exact(), logged, tc.want)
			}
			for _, address := range families {
				a.set(address, Permit{UseUntil: Now() + long}) // allow IP traffic but no ARP or NDP replies, like a host that has handed over the address
				if ask.answered(netip.MustParseAddr(address), a.find(address).MAC, 50*time.Millisecond) {
					t.Errorf("the host responds for %s after Permit.AnswerUntil", address)
				}
			}
		})
	}
}

// TestGate_bypassedLater checks that the Gate detects a bypass when another program attaches a tc filter while a
// virtual IP is already held.
func TestGate_bypassedLater(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	l := newLAN(t)
	a := l.gate("a", Config{})
	a.set(families[0], full(time.Minute))
	if !a.Exact() {
		t.Skip(a.Inexact())
	}
	l.addFilter("a", "ingress prio 1")
	eventually(t, long, "the gate falls back", func() bool { return !a.Exact() })
}

// TestGate_otherPorts checks that closed and NAT-redirected ports of a virtual IP behave normally, even while packets
// are being forwarded to the previous holder.
func TestGate_otherPorts(t *testing.T) {
	testenv.Program(t, "nft")
	l := newLAN(t)
	a := l.gate("a", Config{})
	l.listen("a")
	l.run("ip", "netns", "exec", l.prefix+"a", "nft",
		"add table inet nat; add chain inet nat pre { type nat hook prerouting priority -100; }; add rule inet nat pre tcp dport 81 redirect to :80")
	dial := func(address, port string) (c net.Conn, err error) {
		l.in("client", func() {
			c, err = (&net.Dialer{Timeout: 5 * time.Second}).DialContext(t.Context(), "tcp", net.JoinHostPort(address, port))
		})
		return c, err
	}
	for _, address := range families {
		p := full(long)
		p.ForwardUntil, p.MAC = p.UseUntil, [6]byte(l.eth0("b").MAC)
		a.set(address, p)
		if _, err := dial(address, "82"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("connecting to a closed port of %s: %v, want a refusal", address, err)
		}
		c, err := dial(address, "81")
		if err != nil {
			t.Fatalf("connecting to a forwarded port of %s: %v", address, err)
		}
		if err := echoes(c, 5*time.Second); err != nil {
			t.Errorf("connection to a forwarded port of %s: %v", address, err)
		}
		c.Close()
	}
}

// TestGate_setPorts checks that the filter's TCP rules follow the ports that are set while it is attached. The rules
// drop a SYN to a listed port without a socket, which the kernel would otherwise refuse.
func TestGate_setPorts(t *testing.T) {
	l := newLAN(t)
	a := l.gate("a", Config{})
	a.set(families[0], full(long))
	if !a.Exact() {
		t.Skip("eBPF is not available")
	}
	for _, listed := range [][]uint16{{8443}, {8442, 8444}, {80, 8443}, nil} {
		if err := a.SetPorts(listed); err != nil {
			t.Fatal(err)
		}
		wantRefusal, timeout := !slices.Contains(listed, 8443), 100*time.Millisecond
		if wantRefusal {
			timeout = long
		}
		var err error
		l.in("client", func() {
			_, err = (&net.Dialer{Timeout: timeout}).DialContext(t.Context(), "tcp", net.JoinHostPort(families[0], "8443"))
		})
		if errors.Is(err, syscall.ECONNREFUSED) != wantRefusal {
			t.Errorf("connecting to port 8443 with the ports %v: %v", listed, err)
		}
	}
}

// TestGate_sourceAddress checks that outgoing connections use the host's own address as their source, not the virtual
// IP, after the host's address is removed and added again as a /32.
func TestGate_sourceAddress(t *testing.T) {
	l := newLAN(t)
	a := l.gate("a", Config{})
	a.set(families[0], full(time.Minute))
	l.ip("a", "addr del 10.77.0.2/24 dev eth0")
	l.ip("a", "addr add 10.77.0.2/32 dev eth0")
	l.ip("a", "route add default via 10.77.0.1 dev eth0 onlink")
	eventually(t, 5*time.Second, "the host's own address is the source", func() bool {
		return strings.Contains(l.ip("a", "route get 10.88.0.1"), "src 10.77.0.2 ") && strings.Contains(l.ip("a", "addr show dev eth0"), families[0])
	})
}

func TestGate_ping(t *testing.T) {
	l := newLAN(t)
	a := l.gate("a", Config{})
	for i, prefix := range []string{"10.77.0.", "fd77::"} {
		link, router := a.find(families[i]), netip.MustParseAddr(prefix+"1")
		if got := link.Addr.Addr().String(); got != prefix+"2" {
			t.Errorf("Find(%s).Addr = %s, want %s2", families[i], got, prefix)
		}
		if got := a.Gateway(link); got.IsValid() {
			t.Errorf("Gateway() = %s without a default route", got)
		}
		l.ip("a", "route add default via "+router.String())
		if got := a.Gateway(link); got != router {
			t.Errorf("Gateway() = %s, want %s", got, router)
		}
		ping := func() (replied bool) {
			var err error
			l.in("a", func() { replied, err = a.Ping(t.Context(), link, router) })
			if err != nil {
				t.Fatal(err)
			}
			return replied
		}
		eventually(t, long, "the router replies twice in a row", func() bool {
			if !ping() {
				return false
			}
			return ping()
		})
		l.ip("sw", "link set to-a nomaster")
		if ping() {
			t.Errorf("%s replies through a dead switch port", router)
		}
		l.ip("sw", "link set to-a master br0")
	}
}
