package vip

import (
	"testing"
	"time"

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
