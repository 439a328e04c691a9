package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

func healthy() Facts {
	return Facts{
		Now:     time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC),
		Cluster: api.Cluster{ID: "c", Node: "n1", Leader: &api.Leader{ID: "n1"}, Healthy: true, Voters: []string{"n1", "n2", "n3"}, LiveVoters: 3, FailureTolerance: 1},
		Nodes:   []api.Node{{ID: "n1", Voter: true, Version: "1"}, {ID: "n2", Voter: true, Version: "1"}, {ID: "n3", Voter: true, Version: "1"}},
		Pools:   []Pool{{ID: "web", Routes: []string{"r"}, Backends: 3, Usable: 3}, {ID: "unused"}},
	}
}

// TestOf checks the finding codes and the summary for each kind of problem.
func TestOf(t *testing.T) {
	t.Parallel()
	refused := []Failing{{ID: "w1", Text: "connection refused"}}
	day := 24 * time.Hour
	cert := func(age, left time.Duration) func(*Facts) {
		return func(f *Facts) {
			from, to := f.Now.Add(-age), f.Now.Add(left)
			f.Certificates = []api.Certificate{{ID: "shop", NotBefore: &from, NotAfter: &to}, {ID: "unread"}}
		}
	}
	pool := func(p Pool) func(*Facts) {
		return func(f *Facts) { p.ID = "web"; f.Pools[0] = p }
	}
	for name, tc := range map[string]struct {
		change      func(*Facts)
		level, want string // the expected overall level and finding codes
		text        string
	}{
		"empty":       {func(f *Facts) { f.Pools = nil }, "ok", "", "No backends yet: 3 of 3 voters alive; add a site with `lbctl expose HOST ADDRESS`"},
		"no route":    {pool(Pool{Backends: 1, Usable: 1}), "ok", "", "No route to a backend: 3 of 3 voters alive; add one with `lbctl add route --pool POOL`"},
		"all is well": {func(*Facts) {}, "ok", "", "All is well: 3 of 3 voters alive, 3 of 3 backends usable"},

		"not formed":   {func(f *Facts) { f.Cluster = api.Cluster{Node: "n1"}; f.Nodes, f.Pools = nil, nil }, "critical", "no_cluster", "node n1 has not joined a cluster yet"},
		"no leader":    {func(f *Facts) { f.Cluster.Leader, f.Cluster.Healthy, f.Cluster.LiveVoters = nil, false, 1 }, "critical", "no_leader", "the cluster has no leader and cannot accept changes: 1 of 3 voters alive"},
		"a voter down": {func(f *Facts) { f.Cluster.LiveVoters, f.Cluster.FailureTolerance = 2, 0 }, "warning", "voters_down", "1 of 3 voters down; another failure would lose the quorum"},
		"a late voter": {func(f *Facts) {
			f.Cluster.LiveVoters = 2
			f.Nodes[2].Status = "dead"
			f.Late = []string{"n3"}
		}, "warning", "link_slow", "node n3 is running but replies very late, so its network link or its CPU is probably full"},
		"all others late": {func(f *Facts) { f.Late = []string{"n2", "n3"} }, "ok", "", ""},
		"a single voter":  {func(f *Facts) { f.Cluster.Voters, f.Cluster.LiveVoters = []string{"n1"}, 1 }, "ok", "single_voter", "All is well: 1 of 1 voter alive, 3 of 3 backends usable"},
		"two voters":      {func(f *Facts) { f.Cluster.Voters, f.Cluster.LiveVoters = []string{"n1", "n2"}, 2 }, "ok", "two_voters", ""},
		"one cause on two nodes": {func(f *Facts) {
			c := Condition{Level: api.LevelCritical, Code: "certificate_unusable", Text: "cannot use certificate shop"}
			f.Conditions = map[string][]Condition{"n1": {c}, "n3": {c}}
		}, "critical", "certificate_unusable", "each of the nodes n1, n3 cannot use certificate shop"},
		"one state on two nodes": {func(f *Facts) {
			c := Condition{Level: api.LevelWarning, Code: "acting_alone", Text: "acts alone"}
			f.Conditions = map[string][]Condition{"n1": {c}, "n3": {c}}
		}, "warning", "acting_alone acting_alone", "node n1 acts alone (and 1 more)"},
		"not yet valid": {cert(-day, 9*day), "critical", "certificate_not_yet_valid", ""},
		"from disk":     {func(f *Facts) { f.Cluster.Stale = true }, "warning", "stale", ""},
		"states differ": {func(f *Facts) {
			f.Cluster.StateCheck = &api.StateCheck{Majority: true, Different: []api.StateDifference{{Node: "n2"}}}
		}, "critical", "state_differs", "node n2 has a different state than the majority, so it may route requests differently"},
		"a dead voter":    {func(f *Facts) { f.Nodes[0].Status = "dead" }, "ok", "", ""}, // no finding, because dead voters are counted from LiveVoters, not from Nodes
		"a dead other":    {func(f *Facts) { f.Nodes[0].Status, f.Nodes[0].Voter = "dead", false }, "warning", "node_down", "node n1 is down"},
		"who has left":    {func(f *Facts) { f.Nodes[0].Status, f.Nodes[0].Version = "left", "0" }, "ok", "", ""},
		"a full disk":     {func(f *Facts) { f.Nodes[1].StoreFull = true }, "warning", "disk_full", ""},
		"a drained node":  {func(f *Facts) { f.Nodes[1].Draining = true }, "ok", "node_drained", ""},
		"an open upgrade": {func(f *Facts) { f.Nodes[1].Version = "2" }, "ok", "versions_differ", ""},

		"a pool without backends":  {pool(Pool{Routes: []string{"r"}}), "critical", "pool_empty", "pool web has no backends, but 1 route uses it"},
		"nobody in use":            {pool(Pool{Routes: []string{"r", "s"}, Backends: 2}), "critical", "pool_unusable", "pool web has no usable backend; 2 routes use it"},
		"all fail":                 {pool(Pool{Routes: []string{"r"}, Backends: 1, Failing: refused}), "critical", "pool_unusable", "pool web has no usable backend: w1, connection refused; 1 route uses it"},
		"all fail, and are used":   {pool(Pool{Routes: []string{"r"}, Backends: 1, Failing: refused, Panics: true}), "critical", "pool_failing", ""},
		"all fail, without routes": {pool(Pool{Backends: 1, Failing: refused}), "warning", "backends_failing", "1 of 1 backend in pool web is down: w1, connection refused"},
		"a replica":                {pool(Pool{Routes: []string{"r"}, Backends: 2, Usable: 1, ExpectedUp: 1, Failing: refused}), "ok", "", ""},
		"two primaries":            {pool(Pool{Routes: []string{"r"}, Backends: 2, Usable: 2, ExpectedUp: 1}), "warning", "pool_too_many_up", "pool web has 2 backends up, but expects 1"},
		"too few replicas":         {pool(Pool{Routes: []string{"r"}, Backends: 2, Usable: 1, ExpectedUp: 2, Failing: refused}), "warning", "pool_too_few_up", "pool web has 1 backend up, but expects 2: w1, connection refused"},
		"some fail":                {pool(Pool{Routes: []string{"r"}, Backends: 5, Usable: 4, Failing: refused}), "warning", "backends_failing", "1 of 5 backends in pool web is down: w1, connection refused"},
		"only backups":             {pool(Pool{Routes: []string{"r"}, Backends: 5, Usable: 1, Backups: true}), "warning", "pool_on_backups", ""},
		"unused, with a fallback":  {pool(Pool{Fallback: "spare"}), "ok", "", ""},
		"another pool takes over":  {pool(Pool{Routes: []string{"r"}, Backends: 1, Failing: refused, Fallback: "spare"}), "warning", "pool_fallen_back", "pool web has no usable backend, so its requests go to fallback pool spare"},

		"an address without holder": {func(f *Facts) {
			f.VIPs = []api.VIP{{ID: "v", Address: "10.0.0.9"}, {ID: "w", Holder: "n1", NodeStates: []api.VIPNode{{Node: "n1", Holds: true}}}, {ID: "x", NodeStates: []api.VIPNode{{Node: "n1"}, {Node: "n2", Holds: true}}}}
		}, "critical", "vip_without_holder", "no node holds the virtual address 10.0.0.9"},
		"impaired node": {func(f *Facts) {
			f.Nodes, f.Impaired = []api.Node{{ID: "n7"}}, map[string]string{"n7": "it cannot reach pool web"}
		}, "warning", "node_impaired", "node n7 is impaired: it cannot reach pool web"},
		"impaired node that holds an address": {func(f *Facts) {
			f.Nodes, f.Impaired, f.VIPs = []api.Node{{ID: "n7"}}, map[string]string{"n7": "it cannot reach pool web"}, []api.VIP{{ID: "v", Holder: "n7", NodeStates: []api.VIPNode{{Node: "n7", Holds: true}}}}
		}, "critical", "node_impaired", ""},

		"a young certificate": {cert(day, 89*day), "ok", "", ""},
		"one of 90 days":      {cert(75*day, 15*day), "warning", "certificate_expires", "certificate shop expires in 15 days"},
		"one of 6 days":       {cert(5*day, 25*time.Hour), "warning", "certificate_expires", "certificate shop expires in 25 hours"},
		"one that is refused": {func(f *Facts) {
			f.Certificates = []api.Certificate{{ID: "shop", Status: api.CertificateFailing, LastError: "no"}}
		}, "warning", "certificate_refused", "certificate shop could not be issued: no"},
		"an expired one": {cert(90*day, 0), "critical", "certificate_expired", ""},
		"an expired one under a valid wildcard": {func(f *Facts) {
			cert(90*day, 0)(f)
			end := f.Now.Add(300 * day)
			f.Certificates[0].Names = []string{"www.a.example"}
			f.Certificates[1] = api.Certificate{ID: "all", Names: []string{"*.a.example"}, NotBefore: &f.Now, NotAfter: &end}
		}, "warning", "certificate_expired", "certificate shop has expired, but other valid certificates cover its names"},
		"a change on probation": {func(f *Facts) { f.Pending = []api.Pending{{Index: 7, ConfirmBy: f.Now}} }, "ok", "unconfirmed", ""},

		"the worst first": {func(f *Facts) {
			f.Cluster.LiveVoters, f.Nodes[1].Draining = 2, true
			pool(Pool{Routes: []string{"r"}})(f)
		}, "critical", "pool_empty voters_down node_drained", "pool web has no backends, but 1 route uses it (and 1 more)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := healthy()
			tc.change(&f)
			got := Of(f)
			var codes []string
			for _, o := range got.Findings {
				if codes = append(codes, o.Code); o.Text == "" || strings.Contains(fmt.Sprint(o), "%!") {
					t.Errorf("finding %+v", o)
				}
			}
			if got.Level != tc.level || strings.Join(codes, " ") != tc.want || tc.text != "" && got.Text != tc.text || got.Text == "" || got.Node != "n1" {
				t.Errorf("got %+v, want %s: %s, %q", got, tc.level, tc.want, tc.text)
			}
		})
	}
}

func TestOf_namesDeadVoters(t *testing.T) {
	t.Parallel()
	for want, down := range map[string][]int{
		"run `lbctl show nodes` to see which voters are down, then restart or remove them": nil,
		"restart n3, or run `lbctl node remove n3`":                                        {2},
		"restart n2, n3, or remove each with `lbctl node remove NODE`":                     {1, 2},
	} {
		f := healthy()
		f.Cluster.Voters, f.Cluster.LiveVoters = []string{"n1", "n2", "n3", "n4", "n5"}, 5-max(len(down), 1)
		for _, i := range down {
			f.Nodes[i].Status = "dead"
		}
		if got := Of(f).Findings[0]; got.Code != "voters_down" || got.Fix != want {
			t.Errorf("finding = %+v, want voters_down with the fix %q", got, want)
		}
	}
}

func TestNoLeader_fix(t *testing.T) {
	for live, want := range map[int]string{1: "restart voters", 2: "check that the other nodes can reach the cluster port of n1"} {
		f := Facts{Cluster: api.Cluster{ID: "c", Node: "n1", Voters: []string{"n1", "n2", "n3"}, LiveVoters: live}}
		if got := f.cluster()[0].Fix; !strings.HasPrefix(got, want) {
			t.Errorf("with %d live voters, the fix is %q, want %q", live, got, want)
		}
	}
}
