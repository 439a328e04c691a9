package btree

import (
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

const keySpace = 2000

// version pairs a Map with its expected content.
type version struct {
	Map[int, int]
	want map[int]int
}

// versions returns a series of maps that grow and shrink, with and without batches, and end empty.
func versions(t *testing.T) []version {
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
	all := []version{{want: map[int]int{}}}
	for round := range 120 {
		v := all[len(all)-1]
		v.want = maps.Clone(v.want)
		b := []*Batch{nil, new(Batch)}[r.IntN(2)]
		for range 1 << r.IntN(12) {
			if k := r.IntN(keySpace); r.IntN(20) > round%40 {
				v.want[k] = 1 + r.IntN(3)
				v.Set(b, k, v.want[k])
			} else {
				delete(v.want, k)
				v.Delete(b, k)
			}
		}
		all = append(all, v)
	}
	last := all[len(all)-1].Map
	for k := range keySpace {
		last.Delete(nil, k)
	}
	return append(all, version{Map: last})
}

func keysOf(seq iter.Seq2[int, int], limit int) (out []int) {
	for k := range seq {
		if out = append(out, k); len(out) == limit {
			break
		}
	}
	return out
}

func TestMap_everyVersionStays(t *testing.T) {
	t.Parallel()
	for i, v := range versions(t) {
		if v.Len() != len(v.want) || !maps.Equal(maps.Collect(v.Ascend(0)), v.want) {
			t.Fatalf("version %d has other contents, and %d keys; want %d", i, v.Len(), len(v.want))
		}
		for k := range keySpace {
			if got, ok := v.Get(k); got != v.want[k] || ok != (got != 0) {
				t.Fatalf("version %d: Get(%d) = %d, %v, want %d", i, k, got, ok, v.want[k])
			}
		}
		keys := slices.Sorted(maps.Keys(v.want))
		if len(keys) > 0 {
			if k, _ := v.Min(); k != keys[0] {
				t.Fatalf("version %d: Min() = %d, want %d", i, k, keys[0])
			}
		}
		for from := -1; from < keySpace+100; from += 97 {
			at, _ := slices.BinarySearch(keys, from)
			if got, want := keysOf(v.Ascend(from), 40), keys[at:min(at+40, len(keys))]; !slices.Equal(got, want) {
				t.Fatalf("version %d: Ascend(%d) = %v, want %v", i, from, got, want)
			}
			got := keysOf(v.Descend(from-1), 40)
			if slices.Reverse(got); !slices.Equal(got, keys[max(at-40, 0):at]) {
				t.Fatalf("version %d: Descend(%d), reversed = %v, want %v", i, from-1, got, keys[max(at-40, 0):at])
			}
		}
	}
}

func TestDiff(t *testing.T) {
	t.Parallel()
	all := versions(t)
	for i, a := range all {
		for _, distance := range []int{0, 1, 2, 17, len(all) - 1} {
			b := all[(i+distance)%len(all)]
			var want []int
			for k := range keySpace {
				if a.want[k] != b.want[k] {
					want = append(want, k)
				}
			}
			if got := Diff(a.Map, b.Map); !slices.Equal(got, want) {
				t.Fatalf("Diff(version %d, %d later) = %v, want %v", i, distance, got, want)
			}
		}
	}
}

func TestDiff_skipsWhatIsShared(t *testing.T) {
	t.Parallel()
	var m Map[int, int]
	b := new(Batch)
	for k := range 100_000 {
		m.Set(b, 2*k, 1)
	}
	for k := 0; k < 200_000; k += 1024 {
		changed, added, deleted := m, m, m
		changed.Set(nil, k, 2)
		added.Set(nil, k-1, 1)
		deleted.Delete(nil, k)
		for _, next := range []Map[int, int]{changed, added, deleted} {
			if keys, steps := diff(m, next); len(keys) != 1 || steps > 150 {
				t.Fatalf("one change at %d: found %v in %d steps, want one key in 150 at most", k, keys, steps)
			}
		}
	}
}

func TestMap_last(t *testing.T) {
	t.Parallel()
	var m Map[int, int]
	for k := 1; k <= keySpace; k++ {
		m.Set(nil, k, k)
	}
	for k := 1; k <= keySpace; k += 2 {
		m.Delete(nil, k)
	}
	for most := range keySpace {
		if got, ok := m.Last(func(v int) bool { return v <= most }); got != most&^1 || ok != (most >= 2) {
			t.Fatalf("Last(up to %d) = %d, %v, want %d", most, got, ok, most&^1)
		}
	}
}
