package memory

import "testing"

const mib = 1 << 20

func TestTuner_percent(t *testing.T) {
	t.Parallel()
	for r, want := range map[reading]int{
		{}:                              100,
		{live: 8 * mib, changes: 1}:     100,
		{live: 8 * mib, changes: 100}:   600,
		{live: 16 * mib, changes: 100}:  400,
		{live: 60 * mib, changes: 100}:  160,
		{live: 60 * mib}:                80,
		{live: 500 * mib}:               50,
		{live: 500 * mib, changes: 100}: 50,
	} {
		if got, _ := (&tuner{last: reading{live: r.live}}).next(r); got != want {
			t.Errorf("next(%+v) = %d, want %d", r, got, want)
		}
	}
}

func TestTuner_whileTheHeapGrows(t *testing.T) {
	t.Parallel()
	var tu tuner
	for _, step := range []struct {
		live        int64
		times, want int
	}{{48 * mib, 1, 100}, {52 * mib, 1, 90}, {80 * mib, 1, 120}, {80 * mib, quietAfter - 1, 120}, {80 * mib, 1, 60}} {
		for range step.times {
			if got, _ := tu.next(reading{live: step.live}); got != step.want {
				t.Fatalf("with %d MiB the percentage is %d, want %d", step.live/mib, got, step.want)
			}
		}
	}
}

func TestTuner_releasesOnceAfterABurst(t *testing.T) {
	t.Parallel()
	var tu tuner
	r := reading{live: 200 * mib}
	for _, phase := range []struct {
		name            string
		allocates, want int64
	}{{"burst", 50 * mib, 0}, {"quiet", mib, 1}, {"still quiet", mib, 0}, {"traffic", 10 * mib, 0}, {"quiet again", 0, 1}} {
		got := int64(0)
		for range 100 {
			r.allocated += phase.allocates
			if _, release := tu.next(r); release {
				got++
			}
		}
		if got != phase.want {
			t.Errorf("%s: released %d times, want %d", phase.name, got, phase.want)
		}
	}
}

// A small heap gets more headroom while the process allocates quickly, and returns the memory afterward.
func TestTuner_churn(t *testing.T) {
	t.Parallel()
	var tu tuner
	r := reading{live: 4 * mib}
	for _, phase := range []struct {
		name                     string
		allocates                int64
		times, percent, releases int
	}{
		{"slow", mib, 100, 100, 0},
		{"fast", 8 * mib, 100, 400, 0},
		{"pause", 0, quietAfter - 1, 400, 0},
		{"quiet", 0, 100, 100, 1},
	} {
		releases := 0
		for range phase.times {
			r.allocated += phase.allocates
			percent, release := tu.next(r)
			if percent != phase.percent {
				t.Fatalf("%s: the percentage is %d, want %d", phase.name, percent, phase.percent)
			}
			if release {
				releases++
			}
		}
		if releases != phase.releases {
			t.Errorf("%s: released %d times, want %d", phase.name, releases, phase.releases)
		}
	}
}
