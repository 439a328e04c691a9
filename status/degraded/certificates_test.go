package degraded

import (
	"maps"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// The check runs every few seconds, so it must not collect all hosts of a large configuration.
func TestHTTPSHosts_omitsHostsThatNobodyTries(t *testing.T) {
	t.Parallel()
	route := func(id, match string) state.Op {
		return state.Op{Verb: state.VerbCreate, Kind: state.KindRoute, ID: id, Value: []byte(`{"backend_pool":"web","match":` + match + `}`)}
	}
	v, res := state.Apply(state.NewView(), 1, 1, state.Command{Type: state.TypeTxn, Protocol: state.CommandProtocol, Ops: []state.Op{
		{Verb: state.VerbCreate, Kind: state.KindPool, ID: "web", Value: []byte(`{}`)},
		route("quiet", `{"host":"quiet.test"}`),
		route("tried", `{"host":"tried.test"}`),
		route("secure", `{"host":"secure.test","scheme":"https"}`),
	}})
	if res.Refusal != nil {
		t.Fatal(res.Refusal)
	}
	got := httpsHosts(v, map[string][]string{"tried.test": {"192.0.2.1"}, "unknown.test": {"192.0.2.1"}})
	if want := map[string]bool{"tried.test": false, "secure.test": true}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
