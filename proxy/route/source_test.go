package route

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lbnode/lbnode/proxy/jwks"
	"github.com/lbnode/lbnode/state"
)

// A redirect could lead the fetch of a source's key set to an address outside the source's limits.
func TestCompile_keySetOfSourceIsNotRedirected(t *testing.T) {
	t.Parallel()
	var followed atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/moved" {
			followed.Store(true)
			return
		}
		http.Redirect(w, r, "/moved", http.StatusFound)
	}))
	defer server.Close()
	object := func(name, fields string) string {
		return fmt.Sprintf(`{"id":%q,%s,"auth":{"jwt":{"jwks_url":"%s/%[1]s"}}}`, name, fields, server.URL)
	}
	b := newBench(t)
	b.Put(state.KindSource, `{"id":"s","hosts":["*.apps.example"],"backend_addresses":["127.0.0.1","::1"]}`)
	b.Put(state.KindFrontend, object("operator", `"hosts":["ops.example"]`))
	v := b.View()
	epoch := v.Index + 1
	for _, c := range []state.Command{
		{Source: &state.SourceChange{Source: "s", Action: state.SourceLease, Writer: "w", TTL: state.Duration(state.MaxLeaseTTL)}},
		{Source: &state.SourceChange{Source: "s", Action: state.SourceWrite, Writer: "w", Epoch: epoch, Group: "g", Digests: []string{"1", "2"}}, Ops: []state.Op{
			{Verb: state.VerbPut, Kind: state.KindFrontend, ID: "frontend", Value: json.RawMessage(object("frontend", `"hosts":["f.apps.example"]`))},
			{Verb: state.VerbPut, Kind: state.KindRoute, ID: "route", Value: json.RawMessage(object("route", `"match":{"host":"r.apps.example"},"backend_pool":"p"`))},
		}},
	} {
		c.Type, c.Protocol = state.TypeTxn, state.CommandProtocol
		var res state.Result
		if v, res = state.Apply(v, v.Index+1, 1, c); res.Refusal != nil {
			t.Fatal(res.Refusal)
		}
	}
	b.set.Update(v)
	b.c.Compile(v)

	for _, name := range []string{"frontend", "route", "operator"} {
		owned := name != "operator"
		keys := b.c.env.Keys.Find(jwks.Source{URL: server.URL + "/" + name, NoRedirects: owned})
		if keys == nil {
			t.Fatalf("%s has no key set with NoRedirects = %t", name, owned)
		}
		err := keys.Fetch(t.Context(), 0)
		if followed.Load() == owned || strings.Contains(fmt.Sprint(err), "final URL") != owned {
			t.Errorf("%s: followed the redirect = %t, error = %v", name, followed.Load(), err)
		}
	}
	runtime.KeepAlive(b) // the store holds only weak references to the key sets
}
