package sourcesync_test

import (
	"testing"

	"github.com/lbnode/lbnode/sourcesync"
)

func TestSyncer_writesBacklogByRank(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	active, stop := l.start()
	active.Set("other", route("other", ""))
	l.awaitServing(active, "other")

	ranked := func(id, more string, rank int) sourcesync.Group {
		g := route(id, more)
		g.Rank = rank
		return g
	}
	standby, _ := l.start()
	standby.Set("guard", ranked("guard", "", 1))
	standby.Set("open", ranked("open", "", 2))
	standby.Set("guard", ranked("guard", `,"retries":1`, 1))
	standby.Set("listener", ranked("listener", "", 0))
	stop()
	var previous uint64
	for _, name := range []string{"listener", "guard", "open"} {
		l.awaitServing(standby, name)
		st, _ := standby.Status(name)
		if st.Group.Index <= previous {
			t.Errorf("%s was written at index %d, before a group with a lower rank at %d", name, st.Group.Index, previous)
		}
		previous = st.Group.Index
	}
}
