package balance

import (
	"math/rand/v2"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// plain is a reference implementation of winner that scores every node.
func plain(key uint64, nodes []node) int {
	at := 0
	for i := range nodes {
		if i > 0 && score(key, nodes[i]).beats(score(key, nodes[at])) {
			at = i
		}
	}
	return at
}

func TestWinner_floorKeepsResult(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
	evaluated, all := 0, 0
	for range 300 {
		nodes := make([]node, 1+r.IntN(150))
		limit, scale := uint64(0), 1+r.Uint64N(1<<r.UintN(17))
		for i := range nodes {
			nodes[i] = node{r.Uint64(), 1 + r.Uint64N(scale)}
			limit = max(limit, nodes[i].weight)
		}
		for range 300 {
			key := r.Uint64()
			if got, want := winner(key, nodes, limit), plain(key, nodes); got != want {
				t.Fatalf("winner(%#x, %v) = %d, want %d", key, nodes, got, want)
			}
			floor := score(key, nodes[plain(key, nodes)]).floor(limit)
			for _, n := range nodes {
				if all++; mix(key^n.seed) >= floor {
					evaluated++
				}
			}
		}
	}
	// The lower bound on the hash must rule out at least three quarters of the candidates.
	if evaluated*4 > all {
		t.Errorf("%d of %d nodes are beyond the floor of the winner: the shortcut shortens nothing", evaluated, all)
	}
}

// TestFloor checks that scored.floor is a valid lower bound: a hash just below it never beats the score.
func TestFloor(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(testenv.Seed(t, 3), 4))
	for range 200_000 {
		best := scored{r.Uint64N(1 << (1 + r.UintN(33))), 1 + r.Uint64N(1000)}
		limit := best.weight + r.Uint64N(1000)
		floor := best.floor(limit)
		if floor == 0 {
			continue
		}
		if c := (scored{negLog2(floor - 1), limit}); c.beats(best) {
			t.Fatalf("%+v: x = %#x is below the floor and beats it with weight %d", best, floor-1, limit)
		}
	}
}
