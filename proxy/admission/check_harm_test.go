package admission

import (
	"math/rand/v2"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// largeSample is the number of sites that decide if a few have missed a target by chance.
const largeSample = 200

// The check costs visitors, who reload, at most one point. One request is more than that on a tiny site, so a large sample
// decides if a site loses more.
func TestCheck_visitorsAreNotHarmed(t *testing.T) {
	t.Parallel()
	const small, tolerated = 4, 4
	for name, trouble := range harmlessTroubles {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := testenv.Seed(t, *firstSite)
			harmed := func(count uint64) (n int) {
				for seed := first; seed < first+count; seed++ {
					if lossToCheck(seed, trouble) > 1 {
						n++
					}
				}
				return n
			}
			if harmed(small) > 0 && harmed(largeSample) > tolerated {
				t.Errorf("more than %d of %d sites lost over a point", tolerated, largeSample)
			}
		})
	}
}

// lossToCheck returns the points by which the check lowers the share of served visitors on a random site.
func lossToCheck(seed uint64, trouble func(*scenario, *rand.Rand)) float64 {
	r := rand.New(rand.NewPCG(seed, 2))
	s := randomSite(r)
	s.bots = true
	trouble(&s, r)
	s.duration = *duration
	entrances := 1 + 2*r.IntN(2)
	w := newWorld(s, entrances, seed)
	w.checkOnly = true
	with := w.run()
	if with.checks == 0 {
		return 0
	}
	w = newWorld(s, entrances, seed)
	w.protected = false
	return w.run().percent() - with.percent()
}
