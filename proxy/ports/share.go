package ports

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// Budget counts sockets against the node's file descriptors.
type Budget interface {
	// AcquirePort reports whether a descriptor is free. If it returns true, the caller must call ReleasePort once.
	AcquirePort() bool
	ReleasePort()
}

var errNoDescriptor = errors.New("connections use all of this node's file descriptors; raise its open file limit (LimitNOFILE or ulimit -n)")

// withinShare returns the wants that fit into Config.MaxSockets, and records an error for the others.
//
// Objects with a single port come first, so that no range can lock out a listener. Objects that already work come next,
// so that a new range does not displace them. Otherwise smaller ranges take precedence, as they do after a restart.
func (k *Keeper) withinShare(wants []Want) []Want {
	if k.cfg.MaxSockets == 0 || len(wants) <= k.cfg.MaxSockets {
		return wants
	}
	needs := map[string][]key{}
	for _, w := range wants {
		needs[w.Owner] = append(needs[w.Owner], w.key())
	}
	last := k.Report().Owners
	rank := func(owner string) int {
		switch s, known := last[owner]; {
		case len(needs[owner]) == 1:
			return 0
		case known && s.Error == "" && !slices.ContainsFunc(needs[owner], func(at key) bool { return !k.isOpen(at) }):
			return 1
		}
		return 2
	}
	ranks := map[string]int{}
	for owner := range needs {
		ranks[owner] = rank(owner)
	}
	granted, errs := map[key]bool{}, map[string]error{}
	for _, owner := range slices.SortedFunc(maps.Keys(needs), func(a, b string) int {
		return cmp.Or(cmp.Compare(ranks[a], ranks[b]), cmp.Compare(len(needs[a]), len(needs[b])), cmp.Compare(a, b))
	}) {
		fits := 0
		for _, at := range needs[owner] {
			if granted[at] || len(granted) < k.cfg.MaxSockets {
				granted[at] = true
				fits++
			}
		}
		if fits < len(needs[owner]) {
			errs[owner] = fmt.Errorf("only %d of %d ports are open, because this node's open file limit allows %d ports in total; use fewer ports, or raise the limit (LimitNOFILE or ulimit -n)",
				fits, len(needs[owner]), k.cfg.MaxSockets)
		}
	}
	return slices.DeleteFunc(wants, func(w Want) bool {
		if !granted[w.key()] {
			k.record(w, w.Addr, errs[w.Owner])
		}
		return !granted[w.key()]
	})
}

func (w Want) key() key { return key{w.Addr, w.Protocol.IsUDP()} }

// isOpen reports whether a socket serves the address, which may be a socket on all addresses.
func (k *Keeper) isOpen(at key) bool {
	_, own := k.open[at]
	_, wildcard := k.open[key{Addr("", int(at.addr.Port())), at.udp}]
	return own || wildcard
}

// openPort opens or updates s, and counts a new socket against the budget.
func (k *Keeper) openPort(s Socket) error {
	_, open := k.open[s.key()]
	if open || s.Fixed || k.cfg.Budget == nil {
		return k.cfg.Engine.OpenPort(s)
	}
	if !k.cfg.Budget.AcquirePort() {
		return errNoDescriptor
	}
	err := k.cfg.Engine.OpenPort(s)
	if err != nil {
		k.cfg.Budget.ReleasePort()
	}
	return err
}
