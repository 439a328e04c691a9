package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/peer"
	"github.com/lbnode/lbnode/entry/reach"
	"github.com/lbnode/lbnode/entry/vip"
	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/entry/vip/guard"
	"github.com/lbnode/lbnode/entry/vip/hook"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/node/config"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/quic"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/status/degraded"
)

// The names of the node-to-node RPC methods for virtual IP heartbeats (package vip) and backend reachability queries
// (package reach).
const (
	beatMethod                              = "vip.beat"
	reachMethod peer.Method[[]byte, []byte] = "backend.reach"
)

// resetTime is how long a node keeps a moved address after the drain timeout, so that it can reset the remaining
// connections.
const resetTime = 500 * time.Millisecond

// noReset is the drain timeout for a virtual IP that a provider may route to this node for any length of time.
const noReset = 365 * 24 * time.Hour

// deliveryPoll is how often a stopping node checks whether the clients of its virtual IPs have received their data.
const deliveryPoll = 200 * time.Millisecond

var errVIPOff = errors.New("it was started with --vip off")

func (n *Node) buildVIPs() error {
	if err := checkHook(n.cfg.VIPHook); err != nil {
		return err
	}
	n.buildReach()
	degraded.WatchVIPs(&n.conditions, n.ID(), func() vip.Troubles { return n.vips.Troubles() })
	inherited, err := vip.DecodeInheritance(n.opts.Before.VIPs())
	if err != nil {
		return err
	}
	peers := &vipPeers{Node: n.cluster}
	n.vips = vip.New(vip.Config{
		Node: n.ID(), Peers: peers, Store: n.store, Now: gate.Now, Log: n.log,
		Inherited: inherited, Blind: n.cfg.VIPHook != "", Hook: n.vipHook(), Behind: n.behind, Schemes: n.vipSchemes,
		Open: func(conflict func(netip.Addr, gate.Link, net.HardwareAddr)) (vip.Gate, error) {
			if n.cfg.VIP == config.VIPOff {
				return nil, errVIPOff
			}
			g, err := n.openGate(gate.Config{Logger: n.log, Conflict: conflict, Inherited: inherited.Addresses(), Ports: n.tcpPorts(), Declared: n.declaredPorts()})
			if err != nil {
				return nil, err // avoid returning a nil *gate.Gate in a non-nil interface
			}
			if len(n.opts.Guard) > 0 {
				child := guard.Start(guard.Config{Command: n.opts.Guard, Logger: n.log})
				return guardedGate{n.withHook(g), child}, nil
			}
			return n.withHook(g), nil
		},
		Ready: func() (bool, string) {
			if len(inherited.Addresses()) > 0 && !n.caughtUp.Load() && !n.draining() {
				return true, "" // the previous process had caught up, and the addresses should stay
			}
			ok, why := n.ready() // only now, because the node may catch up between the two
			return ok, strings.Join(why, "; ")
		},
		Unreachable: func() string { return cmp.Or(n.stalled(), n.reach.Problem()) },
		Serves:      n.whyNotServed, Entry: n.publicEntry, Linger: n.cfg.DrainTimeout + resetTime, Drain: n.drainVIP,
		Patience:   n.cfg.UpgradeTimeout,
		Reconnect:  func(address netip.Addr) { n.engine.DrainAddr(address, n.idleGrace(), noReset) },
		QUICPrefix: quic.IDPrefix, UDPConnections: n.udpConnections, Sessions: vipSessions{n},
		Remembered: n.longestLeases(),
		Remember:   func(l vip.Lengths) error { return n.setLocal(func(m *localState) { m.setLeases(l) }) },
	})
	degraded.WatchLinks(&n.conditions, n.cluster, n.vips)
	flowsMethod.Serve(n.cluster, n.listFlows)
	peers.beats = n.cluster.NewBeats(beatMethod, n.vips.Answer)
	return nil
}

// longestLeases returns the longest leases that this node may have granted before it started. The configured leases
// count too, in case the saved durations were lost.
func (n *Node) longestLeases() vip.Lengths {
	longest := n.local.leases()
	for v := range n.fsm.View().VIPs() {
		longest.Raise(v.IP(), time.Duration(v.Lease))
	}
	return longest
}

// behind reports whether this node cannot apply changes.
func (n *Node) behind() bool { return n.fsm.Suspension() != nil || n.diskFault() != nil }

// buildReach creates the component that detects whether this node is cut off from backends that other nodes reach.
func (n *Node) buildReach() {
	n.reach = reach.New(reach.Config{
		View: n.store.View, Failing: n.health.Failing, Connect: n.health.Connect, Log: n.log,
		Slow: func() bool { return n.vips.Slow() }, // n.vips is not set yet
		Peers: func() []string {
			return slices.DeleteFunc(n.cluster.Live(), func(id string) bool { return id == n.ID() })
		},
		Ask: func(ctx context.Context, node string, request []byte) ([]byte, error) {
			return reachMethod.One(ctx, n.cluster, node, request)
		},
	})
	reachMethod.Serve(n.cluster, func(ctx context.Context, _ string, req []byte) ([]byte, error) { return n.reach.Answer(ctx, req) })
}

// tcpPorts returns the ports on which the node accepts connections from clients.
func (n *Node) tcpPorts() (out []uint16) {
	addrs := slices.Concat(n.DNSAddrs(), []net.Addr{n.apiAddr.Addr()})
	for _, s := range n.bbbListener.sockets {
		addrs = append(addrs, s.Addr())
	}
	for _, a := range addrs {
		if at, err := netip.ParseAddrPort(a.String()); err == nil {
			out = append(out, at.Port())
		}
	}
	for _, s := range n.ports.Sockets() {
		if !s.Protocol.IsUDP() {
			out = append(out, s.Addr.Port())
		}
	}
	return out
}

// declaredPorts returns the open ports of the listeners and streams that are bound to one address. A port that the node
// has failed to open is left out, because another server on the host may have it.
func (n *Node) declaredPorts() (out []gate.Port) {
	for _, w := range n.ports.Served() {
		if !w.Addr.Addr().IsUnspecified() {
			out = append(out, gate.Port{Addr: w.Addr, UDP: w.Protocol.IsUDP()})
		}
	}
	return out
}

// drainVIP starts or stops asking the clients of a virtual IP to reconnect.
func (n *Node) drainVIP(address netip.Addr, draining bool) {
	if draining {
		n.cutOff(cutoff{Leaving: address})
	} else {
		n.cutOff(cutoff{Returned: address})
	}
}

// awaitDelivery keeps a stopping node's virtual IPs until the kernel has delivered the data of the connections that
// the proxy has closed, or until ctx is done. A slow client can be several megabytes behind.
func (n *Node) awaitDelivery(ctx context.Context) {
	for v := range n.fsm.View().VIPs() {
		if v.Mode == state.VIPAnycast || !n.delivering(v.IP()) {
			continue
		}
		n.log.Info("waiting for the clients of a virtual address to receive their remaining data", "address", v.Address)
		for n.delivering(v.IP()) {
			select {
			case <-time.After(deliveryPoll):
			case <-ctx.Done():
				return
			}
		}
	}
}

// delivering reports whether the kernel is still sending the data of closed connections from a virtual IP.
func (n *Node) delivering(address netip.Addr) bool {
	if !n.vips.Holds() {
		return false
	}
	count, err := gate.Undelivered(address)
	if err != nil {
		n.log.Warn("cannot check whether the clients of a virtual address have received their data", "error", err)
	}
	return count > 0
}

// guardedGate is a [vip.Gate] whose Close and Detach methods also stop the guard process (see package guard).
type guardedGate struct {
	vip.Gate
	guard *guard.Guard
}

func (g guardedGate) Detach() error { return errors.Join(g.Gate.Detach(), g.guard.Close()) }
func (g guardedGate) Close() error  { return errors.Join(g.Gate.Close(), g.guard.Close()) }

// whyNotServed returns "" if the proxy accepts connections on address, and otherwise the reason why it does not.
func (n *Node) whyNotServed(address netip.Addr) string {
	bound := ""
	for _, s := range n.ports.Sockets() {
		if ip := s.Addr.Addr(); ip.IsUnspecified() || ip == address {
			return ""
		}
		bound = s.Addr.String()
	}
	return "its proxy listens on " + bound + " only; set --proxy-addr to 0.0.0.0:PORT or [::]:PORT, or run lbctl add listener --port PORT"
}

// vipSchemes returns the protocols for which the proxy has a port on all addresses or on a virtual IP.
func (n *Node) vipSchemes() (out []string) {
	for _, s := range n.ports.Sockets() {
		scheme := "http"
		if s.Protocol == ports.HTTPS {
			scheme = "https"
		} else if s.Protocol != ports.HTTP {
			continue
		}
		if ip := s.Addr.Addr(); !slices.Contains(out, scheme) && (ip.IsUnspecified() || n.isVirtualIP(ip)) {
			out = append(out, scheme)
		}
	}
	return out
}

// vipPeers implements [vip.Peers].
type vipPeers struct {
	*cluster.Node
	beats *cluster.Beats
}

func (p *vipPeers) Ask(ctx context.Context, node string, via []netip.Addr, beat []byte) ([]byte, error) {
	return p.beats.Call(ctx, node, via, beat)
}

func (p *vipPeers) Bids(node string) bool { return p.beats.Supported(node) }

func (p *vipPeers) Listen(own []netip.Prefix) { p.beats.Listen(own) }

func (p *vipPeers) Members() []string { return p.MemberIDs() }

type apiVIPs struct{ k *vip.Keeper }

func (a apiVIPs) Nodes(v *state.VIP) []httpapi.VIPNode {
	var out []httpapi.VIPNode
	for _, s := range a.k.Status(v) {
		out = append(out, httpapi.VIPNode(s))
	}
	return out
}

func (a apiVIPs) Claim(v *state.VIP) error { return a.k.Claim(v) }

func (a apiVIPs) Impaired() map[string]string { return a.k.Impaired() }

func (a apiVIPs) Move(v *state.VIP, to, why string) (state.VIPChange, error) {
	return a.k.Move(v, to, why)
}

// withHook adapts g to a network that ignores ARP, if the node has a --vip-hook program.
func (n *Node) withHook(g *gate.Gate) vip.Gate {
	if n.cfg.VIPHook == "" {
		return g
	}
	return hook.Gate{Gate: g}
}

// vipHook returns the runner of the --vip-hook program, or nil if there is none.
func (n *Node) vipHook() *hook.Runner {
	if n.cfg.VIPHook == "" {
		return nil
	}
	return hook.New(hook.Config{Run: hook.Program(n.cfg.VIPHook), Now: gate.Now, Logger: n.log})
}

// checkHook verifies that the --vip-hook program exists.
func checkHook(path string) error {
	if path == "" {
		return nil
	}
	if _, err := exec.LookPath(path); err != nil {
		return fmt.Errorf("--vip-hook: %w", err)
	}
	return nil
}
