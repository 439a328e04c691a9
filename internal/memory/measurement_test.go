package memory

import (
	"testing"
	"testing/fstest"
)

// The figures are rounded measurements of real nodes.
func TestMeasurement_refusesOnlyNearTheLimit(t *testing.T) {
	t.Parallel()
	measured := func(limit int64, objects int, runtime, sockets, old int64) Measurement {
		return Measurement{Limits: Limits{Max: limit * mib}, Load: Load{Objects: objects, Conns: sockets * 128, Sockets: sockets * mib, Old: old * mib}, Runtime: runtime * mib}
	}
	for name, m := range map[string]Measurement{
		"24,000 routes":                    measured(256, 24_000, 197, 5, 0),
		"25,000 routes and an old process": measured(512, 25_000, 110, 5, 302),
		"7,500 WebSockets with TLS":        measured(192, 3, 72, 59, 0),
	} {
		if spare := m.Clients().Spare(); spare < 4*mib {
			t.Errorf("%s: %d MiB are spare", name, spare/mib)
		}
	}
}

func TestMeasurement_refusesBeforeTheLimit(t *testing.T) {
	t.Parallel()
	for _, limit := range []int64{64 * mib, 256 * mib, 4096 * mib} {
		for _, load := range []Load{{}, {Objects: 500_000}, {Old: limit / 2}, {Sockets: limit / 2}} {
			m := Measurement{Limits: Limits{Max: limit}, Load: load, Runtime: limit - codeReserve - load.Old - load.Sockets}
			if u := m.Clients(); !u.Scarce() || u.Excess() == 0 {
				t.Errorf("%+v is within the budget: %+v", m, u)
			}
		}
	}
}

// The figures are those of a node at its object limit, which the kernel killed with 4,400 WebSockets.
func TestMeasurement_countsTheGapsOfAConfiguration(t *testing.T) {
	t.Parallel()
	m := Measurement{Limits: Limits{Max: 256 * mib}, Load: Load{Objects: 30_900, Conns: 600, Sockets: 5 * mib}, Runtime: 196 * mib, Unused: 35 * mib}
	if m.Clients().Scarce() {
		t.Errorf("during a survey of the routes, 600 WebSockets use %+v, want room for more", m.Clients())
	}
	m.Conns, m.Sockets, m.Runtime = 3000, 24*mib, 188*mib
	if !m.Clients().Scarce() {
		t.Errorf("3,000 WebSockets use %+v, want no more clients", m.Clients())
	}
	if room := m.runtimeLimit() - m.Runtime - m.Unused; room < minRoom {
		t.Errorf("%d MiB are left for garbage", room/mib)
	}
	m = Measurement{Limits: m.Limits, Load: Load{Objects: 3}, Runtime: 16 * mib, Unused: 200 * mib}
	if m.Clients().Scarce() {
		t.Errorf("clients are refused for the gaps that earlier clients have left: %+v", m.Clients())
	}
}

func TestMeasurement_buffersKeepADistance(t *testing.T) {
	t.Parallel()
	m := Measurement{Limits: Limits{Max: 256 * mib}, Load: Load{Conns: 1500, Sockets: 12 * mib}, Runtime: 180 * mib}
	if m.Clients().Excess() == 0 || m.runtimeLimit() > 216*mib {
		t.Errorf("the clients' usage is %+v, and the runtime's limit %d MiB", m.Clients(), m.runtimeLimit()/mib)
	}
}

func TestMeasurement_smallLimitKeepsADistance(t *testing.T) {
	t.Parallel()
	m := Measurement{Limits: Limits{Max: 96 * mib}, Load: Load{Conns: 2400, Sockets: 19 * mib}, Runtime: 34 * mib}
	if !m.Clients().Scarce() {
		t.Errorf("the clients' usage is %+v, want no more clients", m.Clients())
	}
}

func TestMaxObjects_leavesRoomForClients(t *testing.T) {
	t.Parallel()
	for limit := int64(128 * mib); limit <= 4096*mib; limit += 64 * mib {
		objects := MaxObjects(limit)
		m := Measurement{Limits: Limits{Max: limit}, Load: Load{Objects: int(objects)}, Runtime: processCost + objects*objectCost}
		if spare := m.Clients().Spare(); spare < limit/16 {
			t.Errorf("%d objects leave %d of %d MiB", objects, spare/mib, limit/mib)
		}
	}
}

func TestMeasurement_high(t *testing.T) {
	t.Parallel()
	m := Measurement{Limits: Limits{Max: 4096 * mib, High: 256 * mib}, Runtime: 250 * mib}
	if m.Limit() != m.High || !m.Clients().Scarce() {
		t.Errorf("clients may exceed the limit: %+v", m.Clients())
	}
	m.Objects = 50_000
	if m.Clients().Scarce() {
		t.Errorf("clients are refused for the memory of the configuration: %+v", m.Clients())
	}
}

func TestHighLimit(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		unit, slice string
		want        int64
	}{{"max", "max", 0}, {"100", "max", 100}, {"max", "200", 200}, {"300", "200", 200}} {
		root := fstest.MapFS{
			"proc/self/cgroup":                                      {Data: []byte("0::/system.slice/lbnode.service\n")},
			"sys/fs/cgroup/system.slice/memory.high":                {Data: []byte(tc.slice + "\n")},
			"sys/fs/cgroup/system.slice/lbnode.service/memory.high": {Data: []byte(tc.unit + "\n")},
		}
		if got := highLimit(root); got != tc.want {
			t.Errorf("%+v: got %d", tc, got)
		}
	}
	if got := highLimit(fstest.MapFS{}); got != 0 {
		t.Errorf("without cgroups, got %d", got)
	}
}
