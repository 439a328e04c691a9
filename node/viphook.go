package node

import (
	"fmt"
	"net/netip"
	"os/exec"

	"github.com/lbnode/lbnode/entry/vip"
	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/entry/vip/hook"
)

// hooked lets the program of --vip-hook know what a gate holds.
func (n *Node) hooked(g *gate.Gate) vip.Gate {
	if n.cfg.VIPHook == "" {
		return g
	}
	return hook.New(g, hook.Config{Program: n.cfg.VIPHook, Epoch: n.epochOf, Logger: n.log})
}

// epochOf is the decision by which this node is to hold an address; 0: another one is.
func (n *Node) epochOf(address netip.Addr) uint64 {
	for v := range n.fsm.View().VIPs() {
		if v.IP() == address && v.Holder == n.ID() {
			return v.Epoch
		}
	}
	return 0
}

// checkHook finds out at the start whether there is such a program.
func checkHook(path string) error {
	if path == "" {
		return nil
	}
	if _, err := exec.LookPath(path); err != nil {
		return fmt.Errorf("--vip-hook: %w", err)
	}
	return nil
}
