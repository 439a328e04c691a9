package vip

import (
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/state"
)

func TestKeeper_isPatient(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		why, unreachable string
		want             bool
	}{
		{"balance: lb1 had 2 addresses, lb2 0", "", true},
		{"failback: lb2 is preferred", "", true},
		{"failback: lb2 is preferred", "it reaches no backend", false},
		{"lb1: it reaches no backend", "it reaches no backend", false},
		{"lb1: draining", "", false}, // the drain has ended since
	} {
		k := &Keeper{cfg: Config{
			Node: "lb1", Patience: time.Hour,
			Ready:       func() (bool, string) { return true, "" },
			Unreachable: func() string { return tt.unreachable },
		}}
		moved := &state.VIP{VIPStatus: state.VIPStatus{Holder: "lb2", Last: "lb1", Why: tt.why}}
		if got := k.isPatient(moved, &hold{}, time.Minute); got != tt.want {
			t.Errorf("isPatient = %t for %+v", got, tt)
		}
	}
}

// busyGate accepts every permit, and always has a connection.
type busyGate struct{ Gate }

func (busyGate) Set(netip.Addr, gate.Link, gate.Permit) error { return nil }
func (busyGate) Connections(netip.Addr) (int, error)          { return 1, nil }

func TestKeeper_recoveryCancelsReset(t *testing.T) {
	t.Parallel()
	var unreachable string
	var resets bool
	k := &Keeper{gate: busyGate{}, cfg: Config{
		Node: "lb1", Patience: time.Hour,
		Ready:          func() (bool, string) { return true, "" },
		Unreachable:    func() string { return unreachable },
		Drain:          func(_ netip.Addr, draining bool) { resets = draining },
		Reconnect:      func(netip.Addr) {},
		UDPConnections: func(netip.Addr) int { return 0 },
	}}
	moved := &state.VIP{VIPStatus: state.VIPStatus{Holder: "lb2", Last: "lb1", Why: "failback: lb2 is preferred"}}
	var h hold
	for _, unreachable = range []string{"", "it reaches no backend", ""} {
		var work sync.WaitGroup
		k.countConnections(&work, moved, patient, &h, time.Minute)
		work.Wait()
		if resets != (unreachable != "") {
			t.Errorf("with the impairment %q, a reset is pending: %t", unreachable, resets)
		}
	}
}
