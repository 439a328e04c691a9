package vip

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/state"
)

func TestKeeper_restoredAddress(t *testing.T) {
	t.Parallel()
	other := net.HardwareAddr{2, 9, 9, 9, 9, 9}
	for name, tt := range map[string]struct {
		note    string
		foreign net.HardwareAddr
		waits   bool
	}{
		"restored and in use": {state.RestoreNote + " of today", other, true},
		"restored and free":   {state.RestoreNote + " of today", nil, false},
		"added and in use":    {"", other, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				l.set(func() { l.foreign = tt.foreign })
				spec := encode(state.VIPSpec{ID: "web", Address: web.String(), WithoutQuorum: state.QuorumClaim})
				create := state.Op{Verb: state.VerbCreate, Kind: state.KindVIP, ID: "web", Value: spec}
				if _, err := l.Do(t.Context(), state.Command{Type: state.TypeTxn, Note: tt.note, Ops: []state.Op{create}}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(5 * time.Second)
				if _, err := l.keeper("n1").Move(l.recorded(), "n2", "test"); tt.foreign != nil && !errors.Is(err, ErrUnable) {
					t.Errorf("while another host answers, Move returns %v", err)
				}
				l.set(func() { l.foreign = nil })
				if !tt.waits {
					l.moved("")
					return
				}
				for range 2 {
					time.Sleep(10 * time.Second)
					if got := l.holder(); got != "" {
						t.Fatalf("%s has taken the address", got)
					}
					for _, id := range l.members {
						l.restart(id, nil)
					}
				}
				time.Sleep(5 * time.Second)
				l.to("n2")
				l.stays("n2", 5*time.Second)
			})
		})
	}
}
