package vip

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// The reasons for optional moves begin with these words. Leaders of all versions write them, and previous holders read them.
const (
	whyBalance  = "balance: "
	whyFailback = "failback: "
)

func isOptionalMove(why string) bool {
	return strings.HasPrefix(why, whyBalance) || strings.HasPrefix(why, whyFailback)
}

// load is the number of virtual IPs that a node holds. Each family is balanced by itself, because a client uses only one.
type load struct{ v4, v6 int }

func (l load) total() int { return l.v4 + l.v6 }

func (l load) of(is6 bool) int {
	if is6 {
		return l.v6
	}
	return l.v4
}

// count adds n addresses of v's family to a node's load.
func (a *assigner) count(v *state.VIP, node string, n int) {
	l := a.load[node]
	if v.IP().Is6() {
		l.v6 += n
	} else {
		l.v4 += n
	}
	a.load[node] = l
}

// balance returns the moves that spread the addresses evenly, once they have been uneven for balanceWait.
func (a *assigner) balance(view *state.View) (out []state.VIPChange) {
	moved := map[string]bool{}
	for before := -1; before < len(out); { // a move can make another one worthwhile
		before = len(out)
		for v := range view.VIPs() {
			if moved[v.ID] {
				continue
			}
			ch, ok := a.spread(v)
			if !ok {
				continue
			}
			a.table.Uneven = cmp.Or(a.table.Uneven, a.now)
			if a.now-a.table.Uneven < balanceWait {
				return nil
			}
			a.count(v, v.Holder, -1)
			a.count(v, ch.Holder, 1)
			moved[v.ID] = true
			out = append(out, ch)
		}
	}
	a.table.Uneven = 0
	return out
}

// spread returns a move that makes the addresses of v's family more even, or all addresses without harm to the family.
func (a *assigner) spread(v *state.VIP) (state.VIPChange, bool) {
	if len(v.Nodes) > 0 { // do not override the operator's choice of node
		return state.VIPChange{}, false
	}
	to := a.optionalTarget(v)
	if to == "" {
		return state.VIPChange{}, false
	}
	is6 := v.IP().Is6()
	from := a.load[v.Holder]
	gap := from.of(is6) - a.load[to].of(is6)
	totalGap := from.total() - a.load[to].total()
	if gap < 1 || max(gap, totalGap) < 2 {
		return state.VIPChange{}, false
	}
	why := whyBalance + fmt.Sprintf("%s had %d addresses, %s %d", v.Holder, from.total(), to, a.load[to].total())
	if totalGap < 2 {
		why = whyBalance + fmt.Sprintf("%s had %d addresses of this family, %s %d", v.Holder, from.of(is6), to, a.load[to].of(is6))
	}
	return state.VIPChange{ID: v.ID, Was: v.Epoch, Holder: to, Last: v.Holder, Why: why}, true
}

// failBack returns the moves of addresses with Failback to preferred nodes that have been ready for balanceWait.
func (a *assigner) failBack(view *state.View) (out []state.VIPChange) {
	for v := range view.VIPs() {
		if !v.Failback {
			continue
		}
		to := a.optionalTarget(v)
		if to == "" || v.Preference(to) >= v.Preference(v.Holder) || a.now-a.table.Nodes[to].Since < balanceWait {
			continue
		}
		a.count(v, v.Holder, -1)
		a.count(v, to, 1)
		out = append(out, state.VIPChange{ID: v.ID, Was: v.Epoch, Holder: to, Last: v.Holder, Why: whyFailback + to + " is preferred"})
	}
	return out
}

// optionalTarget returns the node to which an address may move although its holder works, or "". An address stays while a
// previous holder serves its connections, because packets are forwarded to only one previous holder.
func (a *assigner) optionalTarget(v *state.VIP) string {
	if v.Holder == "" || v.Placed || a.table.lingerer(a.now, v.ID) != "" {
		return ""
	}
	to := a.best(v)
	if to == "" || !a.table.Nodes[to].sound(a.now) {
		return ""
	}
	return to
}
