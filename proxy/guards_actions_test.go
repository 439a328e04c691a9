package proxy_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

// findGuards returns the route and frontend actions that reject anonymous clients, and a function that creates a
// configuration with the networks they refer to. It tries a generated configuration of every action, so new actions are
// covered automatically.
func findGuards(t *testing.T) (base func() *viewtest.Builder, guards map[state.Kind][]guard) {
	t.Helper()
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	addr := server.Listener.Addr().String()
	objects := apitest.Generate(t, testenv.Seed(t, 1), apitest.Servers{HTTP: addr, DNS: addr}).Objects
	base = func() *viewtest.Builder {
		views := viewtest.New(t)
		for _, o := range objects {
			if o.Kind == state.KindNetwork || o.Kind == state.KindProvider {
				views.Put(o.Kind, o.Seed.String())
			}
		}
		return views
	}
	guards = map[state.Kind][]guard{}
	for _, o := range objects {
		for _, g := range slices.Concat(actionsOf(t, o.Kind, o.Seed), actionsOf(t, o.Kind, o.Body)) {
			known := slices.ContainsFunc(guards[o.Kind], func(other guard) bool { return other.name == g.name })
			if !known && rejectsAnonymous(t, base(), o.Kind, g) {
				guards[o.Kind] = append(guards[o.Kind], g)
			}
		}
	}
	for kind, names := range map[state.Kind][]string{state.KindRoute: {"access", "auth"}, state.KindFrontend: {"access", "auth", "client_auth"}} {
		for _, name := range names {
			if !slices.ContainsFunc(guards[kind], func(g guard) bool { return g.name == name }) {
				t.Fatalf("no generated %s of a %s rejects an anonymous request", name, kind)
			}
		}
	}
	return base, guards
}

// actionsOf returns the actions in the document of a route or frontend, and nothing for other kinds.
func actionsOf(t *testing.T, kind state.Kind, doc apitest.Doc) (out []guard) {
	t.Helper()
	spec, ok := state.NewSpec(kind).(interface{ Actions() []state.RouteAction })
	if !ok {
		return nil
	}
	var members map[string]json.RawMessage
	for _, into := range []any{spec, &members} {
		if err := json.Unmarshal([]byte(doc.String()), into); err != nil {
			t.Fatal(err)
		}
	}
	for _, a := range spec.Actions() {
		out = append(out, guard{a.Name, members[a.Name]})
	}
	return out
}

// rejectsAnonymous reports whether an action on its own rejects an unauthenticated request.
func rejectsAnonymous(t *testing.T, views *viewtest.Builder, kind state.Kind, g guard) bool {
	t.Helper()
	objects := map[state.Kind]string{state.KindRoute: `{"id":"r","backend_pool":"p"}`, state.KindFrontend: `{"id":"f","hosts":["a.test"]}`}
	objects[kind] = document(objects[kind], []guard{g})
	if _, errs := state.DecodeSpec(kind, []byte(objects[kind]), nil); len(errs) > 0 {
		return false // the action is not valid on its own; for example, split conflicts with backend_pool
	}
	views.Put(state.KindRoute, objects[state.KindRoute]).Put(state.KindFrontend, objects[state.KindFrontend])
	p := newProxy(t)
	update(t, p, views.View())
	f := send(p, "/", "a.test").refusal
	return f == proxy.Undecided || f != nil && slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusMisdirectedRequest}, f.Status)
}
