package vip

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

// A ready node is impaired if it cannot reach backends that other nodes reach, or if it is isolated on the network of a
// virtual IP. An impairment is only a preference: it moves clients to a better node, but never leaves an address
// without a holder or a zone without nodes.

// impairment is the degree to which a node is cut off from backends or clients. Higher values are worse.
type impairment int

const (
	unimpaired    impairment = iota
	lacksBackends            // the node cannot reach a pool that other nodes can reach
	isolated                 // clients cannot reach the node
)

func (b Beat) impairment() impairment {
	switch {
	case b.Impaired == "":
		return unimpaired
	case b.Isolated:
		return isolated
	}
	return lacksBackends
}

// addImpairment adds this node's impairment to its heartbeat.
func (k *Keeper) addImpairment(b *Beat, now time.Duration) {
	if !b.Ready {
		return
	}
	b.Impaired = k.isolationReason()
	if b.Isolated = b.Impaired != ""; !b.Isolated {
		b.Impaired = cmp.Or(k.cfg.Unreachable(), k.missingScheme(b, now))
	}
	if b.Impaired != "" && k.table.anySound(now, k.cfg.Node) {
		b.Ready, b.Why = false, b.Impaired // a leader running version 0.2.0 reads only Ready and Why, not Impaired
	}
}

// missingScheme describes a protocol that another node serves on the virtual IPs and this node does not, or returns "".
func (k *Keeper) missingScheme(own *Beat, now time.Duration) string {
	for _, scheme := range []string{"http", "https"} {
		other := k.table.find(now, func(id string, b Beat) bool {
			return id != k.cfg.Node && b.Gate == "" && slices.Contains(b.Schemes, scheme)
		})
		if other != "" && len(k.networks) > 0 && !slices.Contains(own.Schemes, scheme) {
			return fmt.Sprintf("it does not listen for %s on the virtual addresses, although %s does; check proxy-addr and proxy-tls-addr", scheme, other)
		}
	}
	return ""
}

// sound reports whether a node is ready, stable and not impaired.
func (s *Seen) sound(now time.Duration) bool {
	return s.Beat.Ready && s.Beat.Impaired == "" && s.rank(now) == rankStable
}

// anySound reports whether any live node other than except is ready, stable and not impaired.
func (t *Table) anySound(now time.Duration, except string) bool {
	for id, s := range t.Nodes {
		if id != except && s.sound(now) && !t.silent(now, id) {
			return true
		}
	}
	return false
}

// avoidReason returns the reason why node id is impaired, provided that a less impaired node can hold the virtual IP.
// Otherwise it returns "".
func (t *Table) avoidReason(now time.Duration, id string, v *state.VIP) string {
	s := t.Nodes[id]
	if s == nil || s.Beat.Impaired == "" {
		return ""
	}
	for other, o := range t.Nodes {
		if o.Beat.impairment() < s.Beat.impairment() && t.unableReason(now, other, v) == "" {
			return s.Beat.Impaired
		}
	}
	return ""
}

// yieldsAnycast reports whether a node should withdraw an anycast address, because it is impaired or flapping while a
// healthy, stable node announces the address.
func (t *Table) yieldsAnycast(now time.Duration, id string, v *state.VIP) bool {
	good := func(s *Seen) bool { return s.Beat.Impaired == "" && s.rank(now) < rankFlapping }
	if s := t.Nodes[id]; s == nil || good(s) {
		return false
	}
	for other, s := range t.Nodes {
		if good(s) && s.Beat.Holds[v.ID] != "" && t.unableReason(now, other, v) == "" {
			return true
		}
	}
	return false
}

// Impaired returns, by node ID, the reason why each impaired member is cut off from backends or clients.
func (k *Keeper) Impaired() map[string]string {
	k.mu.Lock()
	defer k.mu.Unlock()
	out, now := map[string]string{}, k.cfg.Now()
	for id, s := range k.table.Nodes {
		if s.Beat.Impaired != "" && now-s.heardUntil() <= silenceTimeout {
			out[id] = s.Beat.Impaired
		}
	}
	return out
}
