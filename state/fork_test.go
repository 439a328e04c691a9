package state

import "testing"

func TestRebase(t *testing.T) {
	backend := func(modified uint64, v Verdict, admin AdminState) *Backend {
		b := &Backend{BackendSpec: BackendSpec{ID: "b", Address: "10.0.0.1:80", Pool: "web", AdminState: admin}}
		b.ModifyIndex, b.Verdict = modified, v
		return b
	}
	moved := backend(2, VerdictUnknown, AdminReady)
	moved.Address = "10.0.0.2:80"
	up, down := backend(1, VerdictUp, AdminReady), backend(1, VerdictDown, AdminReady)
	found, missing := backend(99, VerdictUp, AdminReady), backend(99, VerdictUp, AdminDecommissioned)
	for name, tc := range map[string]struct {
		old, own, stored, want *Backend
		settled                bool
	}{
		"own verdict stays":              {down, up, down, up, false},
		"the leader agrees":              {down, up, up, up, true},
		"a new stored verdict wins":      {down, up, backend(1, VerdictDrain, AdminReady), backend(1, VerdictDrain, AdminReady), true},
		"an operator disables it":        {down, up, backend(2, VerdictDown, AdminStopped), backend(2, VerdictUp, AdminStopped), false},
		"an operator deletes it":         {down, up, nil, nil, true},
		"an operator moves it":           {down, up, moved, moved, true},
		"found only by this node":        {nil, found, nil, found, false},
		"found by the leader, unchecked": {nil, found, backend(2, VerdictUnknown, AdminReady), backend(2, VerdictUp, AdminReady), false},
		"found by the leader, and down":  {nil, found, backend(2, VerdictDown, AdminReady), backend(2, VerdictDown, AdminReady), true},
		"missing only for this node":     {up, missing, up, missing, false},
	} {
		t.Run(name, func(t *testing.T) {
			with := func(v *View, b *Backend) *View {
				tx := v.txn()
				if b != nil {
					tx.put(b)
				} else if tx.get(KindBackend, "b") != nil {
					tx.delete(KindBackend, "b")
				}
				return tx.commit()
			}
			tx := NewView().txn()
			tx.put(&Pool{PoolSpec: PoolSpec{ID: "web"}})
			base := with(tx.commit(), tc.old)
			next := with(base, tc.stored)
			v := Rebase(base, with(base, tc.own), next)
			got, _ := v.Backend("b")
			if (got == nil) != (tc.want == nil) || got != nil && (got.Verdict != tc.want.Verdict || got.AdminState != tc.want.AdminState || got.Address != tc.want.Address) {
				t.Errorf("backend = %+v, want %+v", got, tc.want)
			}
			if (v == next) != tc.settled {
				t.Errorf("no own change is left: %t, want %t", v == next, tc.settled)
			}
			if stored, _ := next.Backend("b"); stored != tc.stored {
				t.Error("Rebase has modified the stored view")
			}
		})
	}
}
