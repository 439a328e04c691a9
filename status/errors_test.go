package status

import (
	"strings"
	"testing"
	"time"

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
		"a few failures in a test":          {Count{Requests: 4, Failed: 4}, Count{Requests: 4, Failed: 4}, ""},
		"every request of a small site":     {Count{Requests: 14, Failed: 14}, Count{Requests: 14, Failed: 14}, "critical, the last minute"},
		"one failing request per minute":    {Count{Requests: 1, Failed: 1}, Count{Requests: 5, Failed: 5}, "critical, the last 5 minutes"},
		"30 % for a long time":              {Count{Requests: 1000, Failed: 300}, Count{Requests: 5000, Failed: 1500}, "warning, the last minute"},
		"30 % of a small site":              {Count{Requests: 10, Failed: 3}, Count{Requests: 50, Failed: 15}, "warning, the last 5 minutes"},
		"an outage that has just begun":     {Count{Requests: 60, Failed: 40}, Count{Requests: 300, Failed: 40}, "critical, the last minute"},
		"just below the threshold":          {Count{Requests: 1000, Failed: 19}, Count{Requests: 5000, Failed: 95}, ""},
		"at the threshold":                  {Count{Requests: 1000, Failed: 20}, Count{Requests: 5000, Failed: 20}, "warning, the last minute"},
		"a busy site recovers in a minute":  {Count{Requests: 250, Failed: 0}, Count{Requests: 1250, Failed: 1000}, ""},
		"a quiet site takes longer to show": {Count{Requests: 20, Failed: 0}, Count{Requests: 100, Failed: 10}, "warning, the last 5 minutes"},
	} {
		got := ""
		if e, ok := (Traffic{Minute: tc.minute, FiveMinutes: tc.fiveMinutes}).Errors("route"); ok {
			got = e.Level + ", " + e.Period
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestOf_errors(t *testing.T) {
	t.Parallel()
	traffic := func(requests, failed uint64) Traffic {
		return Traffic{Minute: Count{Requests: requests, Failed: failed}}
	}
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
		"requests have waited for a restart": {
			traffic(100, 0), traffic(220, 120),
			map[string]Traffic{"w1": traffic(220, 120)},
			[]string{"warning: 55 % of the requests to pool web failed in the last minute (120 of 220), but its own routes served every client"},
		},
		"a whole site": {
			traffic(14, 14), traffic(14, 14),
			map[string]Traffic{"w1": traffic(14, 14)},
			[]string{"critical: 100 % of the requests to route r failed in the last minute (14 of 14)"},
		},
		"one backend fails most requests of a route": {
			traffic(100, 60), traffic(100, 60),
			map[string]Traffic{"w1": traffic(40, 0), "w2": traffic(60, 60)},
			[]string{"critical: 100 % of the requests to backend w2 failed in the last minute (60 of 60)"},
		},
		"a route fails for another reason than its backend": {
			traffic(1000, 400), traffic(600, 5),
			map[string]Traffic{"w1": traffic(595, 0), "w2": traffic(5, 5)},
			[]string{
				"warning: 40 % of the requests to route r failed in the last minute (400 of 1000)",
				"warning: 100 % of the requests to backend w2 failed in the last minute (5 of 5)",
			},
		},
		"a single broken client": {route: Traffic{Minute: Count{Requests: 100, Failed: 60, Excused: 59}}},
		"a few clients leave":    {route: Traffic{Minute: Count{Requests: 100, Unanswered: 19}}},
		"most clients give up": {
			route: Traffic{Minute: Count{Requests: 100, Unanswered: 70}},
			want:  []string{"critical: 70 of 100 requests to route r ended without a complete response in the last minute"},
		},
		"a scanner does not hide them": {
			route: Traffic{Minute: Count{Requests: 1100, Unanswered: 70, Doubtful: 1000}},
			want:  []string{"critical: 70 of 100 requests to route r ended without a complete response in the last minute"},
		},
		"long polling": {route: Traffic{Minute: Count{Requests: 240}, Overdue: 80}},
		"requests hang": {
			route: Traffic{Minute: Count{Requests: 3}, Overdue: 80},
			want:  []string{"warning: 80 requests to route r have waited more than 5 s for a response, and 3 ended in the last minute"},
		},
		"a very slow backend": {
			backends: map[string]Traffic{"w1": {Minute: Count{Requests: 90}, Slow: 20 * time.Millisecond}, "w2": {Minute: Count{Requests: 9}, Fast: 2 * time.Second}},
			want:     []string{"warning: backend w2 is very slow: 90 % of its requests in the last minute took at least 2s, compared with at most 20ms on another backend of pool web"},
		},
		"equally slow backends": {
			backends: map[string]Traffic{"w1": {Minute: Count{Requests: 90}, Slow: 3 * time.Second}, "w2": {Minute: Count{Requests: 90}, Fast: 2 * time.Second, Slow: 4 * time.Second}},
		},
		"one backend gives 404": {
			backends: map[string]Traffic{"w1": {Minute: Count{Requests: 90}, Doubtful: 3}, "w2": {Minute: Count{Requests: 16}, Doubtful: 16}},
			want:     []string{"warning: backend w2 gave a 4xx status or no response to 16 of 16 requests in the last minute, unlike others in pool web"},
		},
		"a scanner gets 404 everywhere": {
			backends: map[string]Traffic{"w1": {Minute: Count{Requests: 90}, Doubtful: 90}, "w2": {Minute: Count{Requests: 90}, Doubtful: 90}},
		},
	} {
		f := healthy()
		f.Routes, f.Pools[0].Traffic, f.Pools[0].BackendTraffic = map[string]Traffic{"r": tc.route}, tc.pool, tc.backends
		f.Pools[0].Routes = []string{"r"}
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
