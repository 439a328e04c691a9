package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi/apitest"
)

func TestQuarantine(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	self := h.do(http.MethodGet, "/cluster", "").header.Get(api.HeaderNode)
	for _, d := range []api.StateDifference{{Node: self, Quarantined: true}, {Node: self}, {Node: "other", Quarantined: true}} {
		h.fake.Update(func(f *apitest.Fake) {
			f.Compared = &api.StateCheck{Same: []string{}, Unknown: []string{}, Different: []api.StateDifference{d}}
		})
		for request, needsState := range map[string]bool{
			"GET /pools?consistency=linearizable": true,
			"GET /pools?consistency=leader":       true,
			"GET /pools?min_index=1":              true,
			"GET /snapshot":                       true,
			"POST /apply?dry_run=true":            true,
			"DELETE /pools/none":                  true,
			"GET /pools":                          false,
			"GET /health":                         false,
			"GET /readyz":                         false,
			"DELETE /nodes/none":                  false,
			"POST /cluster/transfer-leader":       false,
		} {
			method, target, _ := strings.Cut(request, " ")
			r := h.do(method, target, "")
			rejected := r.status == http.StatusServiceUnavailable && strings.Contains(r.body, api.CodeNotReady) && strings.Contains(r.body, "quarantined")
			if want := needsState && d.Quarantined && d.Node == self; rejected != want {
				t.Errorf("%s with %+v = %d %s, want a rejection: %t", request, d, r.status, r.body, want)
			}
		}
	}
}
