package health

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/downgradetest"
)

func TestHTTPCheck_downgrade(t *testing.T) {
	t.Parallel()
	for _, how := range []downgradetest.Demand{downgradetest.Reset, downgradetest.GoAway, downgradetest.GoAwayLate} {
		b := backend(downgradetest.New(t, how, func(http.ResponseWriter, *http.Request) {}).URL)
		for want, tune := range map[string]func(*state.PoolSpec){
			"":                  func(*state.PoolSpec) {},
			"protocol to http1": func(p *state.PoolSpec) { p.Protocol = state.ProtocolH2 },
			"gRPC needs HTTP/2": func(p *state.PoolSpec) { p.Health.Type = state.CheckGRPC },
		} {
			p := pool(tune)
			p.TLS.SkipVerify = true
			if o := probe(t, b, p); o.ok != (want == "") || !strings.Contains(o.reason, want) {
				t.Errorf("%s: outcome = %+v, want the reason %q", how, o, want)
			}
		}
	}
}

func TestShard_remembersDowngrade(t *testing.T) {
	t.Parallel()
	server := downgradetest.New(t, downgradetest.Reset, func(http.ResponseWriter, *http.Request) {})
	p := pool(func(p *state.PoolSpec) { p.TLS.SkipVerify = true })
	h := &Health{newCheck: newCheck}
	target := &target{backend: backend(server.URL), plan: newPlan(p, role{voter: true})}
	for range 3 {
		o := h.buildCheck(target).probe(t.Context())
		if !o.ok {
			t.Fatalf("outcome = %+v", o)
		}
		target.downgraded = o.downgraded
	}
	if n := server.Demands.Load(); n != 1 {
		t.Errorf("the backend had to demand HTTP/1.1 %d times, want once", n)
	}
}
