package overload

import (
	"testing"
	"time"
)

// feed counts evenly spaced clients for the given time, of which the first lost in each hundred give up. It returns the
// time of the last one.
func feed(o *Order, now time.Time, length time.Duration, lost int) time.Time {
	const gap = 10 * time.Millisecond
	for i := range int(length / gap) {
		now = now.Add(gap)
		if i%100 < lost {
			o.Lost(now)
		} else {
			o.Started(now)
		}
	}
	return now
}

func TestOrder_newestFirstWhileManyAreLost(t *testing.T) {
	t.Parallel()
	for lost, want := range map[int]bool{0: false, 5: false, 15: false, 25: true, 100: true} {
		var o Order
		now := feed(&o, time.Unix(1e9, 0), 2*time.Second, 0)
		now = feed(&o, now, 10*time.Second, lost)
		if got := o.NewestFirst(now); got != want {
			t.Errorf("with %d %% lost, NewestFirst = %t, want %t", lost, got, want)
		}
		now = feed(&o, now, hold+2*period, 0)
		if o.NewestFirst(now) {
			t.Errorf("with %d %% lost, the newest client still goes first after the losses have ended", lost)
		}
	}
}

func TestOrder_fewClientsAreNoEvidence(t *testing.T) {
	t.Parallel()
	var o Order
	now := time.Unix(1e9, 0)
	for range minLost - 1 {
		now = now.Add(period)
		o.Lost(now)
	}
	if o.NewestFirst(now) {
		t.Error("the newest client goes first")
	}
}

func TestOrder_oldLossesAreNoEvidence(t *testing.T) {
	t.Parallel()
	var o Order
	now := feed(&o, time.Unix(1e9, 0), 2500*time.Millisecond, 100).Add(time.Minute)
	o.Started(now)
	if o.NewestFirst(now) || o.swamped {
		t.Error("the losses of a minute ago still count")
	}
}
