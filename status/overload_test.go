package status

import (
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
)

func TestOverload_findings(t *testing.T) {
	t.Parallel()
	waiting := Traffic{Minute: Count{Requests: 100, Unanswered: 90}}
	shown := func(p Pool) (out []Finding) {
		p.ID = "web"
		p.Routes = []string{"r"}
		p.Backends = 1
		p.Usable = 1
		p.Traffic = waiting
		p.BackendTraffic = map[string]Traffic{"b": waiting}
		f := Facts{Pools: []Pool{p}, Routes: map[string]Traffic{"r": waiting}}
		for _, found := range append(f.pools(), f.errors()...) {
			if !found.Hidden {
				out = append(out, found)
			}
		}
		return out
	}
	reports := func(unserved float64) *Overload {
		one := Report{Overloads: map[string]Overload{"web": {Limit: 9, Arriving: 70, Answering: 20, Visitors: 50, Unserved: unserved}}}
		return Reports{ByNode: map[string]Report{"n1": one, "n2": one, "n3": {}}}.Overload("web")
	}
	for _, tt := range []struct {
		pool              Pool
		code, level, text string
	}{
		{
			Pool{Host: "shop.test", Overload: reports(1)},
			"pool_overloaded", api.LevelWarning,
			"shop.test (pool web) is overloaded: it gets 140 requests/s and serves 40, so lbnode limits it to 9 at a time; established visitors go first, and 98 %",
		},
		{Pool{Overload: reports(40)}, "pool_overloaded", api.LevelCritical, "20 % of their requests"},
		{Pool{Overload: &Overload{Arriving: 4, Answering: 4}}, "pool_overloaded", api.LevelWarning, "was overloaded: it keeps up again with 4 requests/s"},
		{Pool{Overload: &Overload{Arriving: 4, Answering: 4, Waiting: 30}}, "pool_overloaded", api.LevelWarning, "is overloaded"},
		{Pool{}, "unanswered", api.LevelCritical, "`lbctl set pool web --overload-protection cookie`"},
		{Pool{Protection: "cookie"}, "unanswered", api.LevelCritical, "`lbctl set pool web --overload-protection on`"},
	} {
		got := shown(tt.pool)
		if len(got) != 1 || got[0].Code != tt.code || got[0].Level != tt.level || !strings.Contains(got[0].Text+got[0].Fix, tt.text) {
			t.Errorf("the findings are %+v, want one %s %s with %q", got, tt.level, tt.code, tt.text)
		}
	}
	if got := shown(Pool{Protection: "off"}); len(got) != 1 || strings.Contains(got[0].Fix, "overload") {
		t.Errorf("a pool with the setting has the findings %+v, want one without advice to set it", got)
	}
}

func TestOverload_namesTheHostOnce(t *testing.T) {
	t.Parallel()
	o := Overload{Arriving: 70, Answering: 20}
	got := o.finding(Pool{ID: "site-shop.test", Host: "shop.test"}, nil)
	if strings.Count(got.Text, "shop.test") != 1 || !strings.Contains(got.Fix, "`lbctl top shop.test`") {
		t.Errorf("the finding is %+v, want the host once in its text, and in its fix", got)
	}
}
