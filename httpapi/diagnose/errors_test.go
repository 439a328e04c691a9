package diagnose

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/api"
)

func TestTraffic_Errors(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		minute, fiveMinutes Count
		want                string // the level and period; empty if there is no finding
	}{
		"no traffic":                        {},
		"a few failures in a test":          {Count{4, 4}, Count{4, 4}, ""},
		"every request of a small site":     {Count{14, 14}, Count{14, 14}, "critical, the last minute"},
		"one failing request per minute":    {Count{1, 1}, Count{5, 5}, "critical, the last 5 minutes"},
		"30 % for a long time":              {Count{1000, 300}, Count{5000, 1500}, "warning, the last minute"},
		"30 % of a small site":              {Count{10, 3}, Count{50, 15}, "warning, the last 5 minutes"},
		"an outage that has just begun":     {Count{60, 40}, Count{300, 40}, "critical, the last minute"},
		"just below the threshold":          {Count{1000, 19}, Count{5000, 95}, ""},
		"at the threshold":                  {Count{1000, 20}, Count{5000, 20}, "warning, the last minute"},
		"a busy site recovers in a minute":  {Count{250, 0}, Count{1250, 1000}, ""},
		"a quiet site takes longer to show": {Count{20, 0}, Count{100, 10}, "warning, the last 5 minutes"},
	} {
		got := ""
		if e, ok := (Traffic{tc.minute, tc.fiveMinutes}).Errors("route"); ok {
			got = e.Level + ", " + e.Period
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestOf_errors(t *testing.T) {
	t.Parallel()
	traffic := func(requests, failed uint64) Traffic { return Traffic{Minute: Count{requests, failed}} }
	for name, tc := range map[string]struct {
		route, pool Traffic
		backends    map[string]Traffic
		want        []string
	}{
		"a canary pool behind a busy route": {
			traffic(10000, 30), traffic(100, 30),
			map[string]Traffic{"w1": traffic(50, 15), "w2": traffic(50, 15)},
			[]string{"warning: 30 % of the requests to pool web failed in the last minute (30 of 100)"},
		},
		"one backend of a large pool": {
			traffic(10000, 0), traffic(10000, 50),
			map[string]Traffic{"w1": traffic(9950, 0), "w2": traffic(50, 50)},
			[]string{"warning: 100 % of the requests to backend w2 failed in the last minute (50 of 50)"},
		},
		"a whole site": {
			traffic(14, 14), traffic(14, 14),
			map[string]Traffic{"w1": traffic(14, 14)},
			[]string{
				"critical: 100 % of the requests to route r failed in the last minute (14 of 14)",
				"critical: 100 % of the requests to pool web failed in the last minute (14 of 14)",
			},
		},
	} {
		f := healthy()
		f.Routes, f.Pools[0].Traffic, f.Pools[0].BackendTraffic = map[string]Traffic{"r": tc.route}, tc.pool, tc.backends
		var got []string
		for _, o := range Of(f).Findings {
			got = append(got, o.Level+": "+o.Text)
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestOf_failingBackup(t *testing.T) {
	t.Parallel()
	f := healthy()
	f.Backups = map[string]api.BackupStatus{"n1": {Enabled: true}, "n2": {Enabled: true, Dir: "/backups", LastError: "no space left on device"}, "n3": {}}
	got := Of(f)
	if got.Level != api.LevelWarning || got.Text != "the scheduled backup on node n2 failed: no space left on device" || !strings.Contains(got.Findings[0].Fix, "/backups") {
		t.Errorf("Of = %+v, want one warning that names n2, the cause and the directory", got)
	}
}
