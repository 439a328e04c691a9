package vip

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

// One round spreads each family evenly, from any start, and the next round moves nothing.
func TestAssign_balancesAtOnce(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
	for round := range 100 {
		var vips []string
		for i := range 1 + random.IntN(24) {
			vips = append(vips, fmt.Sprintf("v%d-%d n%d", 4+2*random.IntN(2), i, 1+random.IntN(1+round%3)))
		}
		v := addresses(t, vips...)
		table := sight(v)
		table.Uneven = at - balanceWait
		v, _ = state.Apply(v, v.Index+1, 1, state.Command{Type: state.TypeStates, VIPs: Assign(at, v, table)})
		counts := map[string][]int{"v4": {0, 0, 0}, "v6": {0, 0, 0}, "all": {0, 0, 0}}
		for vip := range v.VIPs() {
			counts[vip.ID[:2]][vip.Holder[1]-'1']++
			counts["all"][vip.Holder[1]-'1']++
		}
		for _, perNode := range counts {
			if slices.Max(perNode)-slices.Min(perNode) > 1 {
				t.Fatalf("from %q, the nodes get %v", vips, counts)
			}
		}
		table.Uneven = at - balanceWait
		if more := Assign(at, v, table); more != nil {
			t.Fatalf("from %q, a second round moves %v", vips, more)
		}
	}
}

func TestKeeper_failback(t *testing.T) {
	scenario(t, state.VIPSpec{Nodes: []string{"n3", "n2", "n1"}, Failback: true}, func(t *testing.T, l *lab) {
		l.stays("n2", balanceWait+5*time.Second) // an operator has moved it there

		l.to("n3")
		l.set(func() { l.cut["n3"] = true })
		l.moved("n3")
		time.Sleep(time.Second)
		l.set(func() { l.cut["n3"] = false })
		l.stays(l.only(), balanceWait-time.Second)
		time.Sleep(2 * time.Second)
		if v := l.recorded(); l.only() != "n3" || v.Last == "" {
			t.Errorf("the moves are %+v, want a planned return to n3", v.Moves)
		}
	})
}
