package node

import (
	"encoding/json"
	"net"
	"net/netip"
	"slices"

	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/fence"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/internal/handover"
	"github.com/lbnode/lbnode/internal/textfile"
	"github.com/lbnode/lbnode/state"
)

// briefing is what a running process tells its successor, which uses it to check its settings. The two processes may
// run different versions.
type briefing struct {
	NodeID    string       `json:"node_id"`
	ClusterID string       `json:"cluster_id"`
	DataDir   string       `json:"data_dir"`
	Tokens    int          `json:"tokens"`
	VIPs      []netip.Addr `json:"vips"`
	// Protocol is the command protocol that the replicated state requires.
	Protocol uint8 `json:"protocol,omitempty"`
	// RemotePeer is a member on another host that can reach the running process's cluster port, or "".
	RemotePeer string `json:"remote_peer,omitempty"`
	// Released lists the addresses that the running process closes before the successor binds its own.
	Released []string `json:"released"`
	// Keys explains, by fingerprint, why the key file must keep a cluster key.
	Keys map[string]string `json:"keys"`
	// Limits describes the limits of the overloaded pools.
	Limits json.RawMessage `json:"limits,omitempty"`
	// OtherMemory is what the running process's sockets and old processes hold. Version 0.5.0 and earlier omit it.
	OtherMemory *int64 `json:"other_memory,omitempty"`
	// Fence is the running process's lease. Version 0.5.0 and earlier omit it.
	Fence fence.Handover `json:"fence,omitzero"`

	// Failure and Files are set only for a process that restores the running version and settings. Failure is why the
	// successor could not take over, and Files has the contents of the settings file and the files that it refers to.
	Failure string            `json:"failure,omitempty"`
	Files   map[string][]byte `json:"files,omitempty"`
}

// briefingOf returns the briefing that the previous process sent. ok is false if there is none.
func briefingOf(before *handover.Predecessor) (b briefing, ok bool) {
	ok = json.Unmarshal(before.Briefing(), &b) == nil
	return b, ok
}

// Files returns the value for [Options.Files], through which the caller must also load the settings.
func Files(before *handover.Predecessor) *textfile.Copies {
	b, _ := briefingOf(before)
	return textfile.NewCopies(b.Files)
}

// briefingFrom returns the part of a briefing that follows from the replicated state.
func briefingFrom(v *state.View) briefing {
	b := briefing{ClusterID: v.ClusterID, Tokens: v.Len(state.KindToken), Protocol: v.Protocol()}
	for o := range v.All(state.KindVIP) {
		if vip, ok := o.(*state.VIP); ok {
			b.VIPs = append(b.VIPs, vip.IP())
		}
	}
	return b
}

// brief returns the briefing for this process's successor.
func (n *Node) brief() briefing {
	v := n.fsm.View()
	b := briefingFrom(v)
	b.NodeID, b.DataDir, b.Keys = n.ID(), n.cfg.DataDir, map[string]string{}
	b.Limits = n.proxy.Set().Limits()
	b.Fence = n.fence.Handover()
	load := n.memory.last().Load
	b.OtherMemory = new(load.Sockets + load.Old)
	b.Released = append([]string{n.cluster.Addr().String()}, n.cfg.DNSAddrs...)
	own, _, _ := net.SplitHostPort(n.cluster.Advertise()) // the address has been validated
	for _, m := range n.cluster.Members() {
		host, _, err := net.SplitHostPort(m.Addr)
		if err == nil && n.cfg.ClusterExposed() && host != own && host != "localhost" && !net.ParseIP(host).IsLoopback() {
			b.RemotePeer = m.ID
		}
	}
	connected := slices.ContainsFunc(n.cluster.Members(), func(m cluster.Member) bool { return m.ID != n.ID() && m.Status == "alive" })
	for i, k := range n.cluster.KeyRing() {
		switch sealed := fsm.SealedWith(v, k[:]); {
		case k == transport.LabKey(): // see currentKeyring
		case i == 0 && connected:
			b.Keys[k.Fingerprint()] = "the other nodes use"
		case len(sealed) > 0:
			b.Keys[k.Fingerprint()] = "encrypts " + sealed[0]
		}
	}
	return b
}
