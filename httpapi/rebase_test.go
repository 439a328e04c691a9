package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

const (
	adminRoute  = "site-a.test_admin"
	uploadRoute = "site-a.test_admin.upload"
)

func newSiteHarness(t *testing.T) *harness {
	t.Helper()
	h := newHarness(t)
	h.do(http.MethodPost, "/apply", `{"sites":{"a.test":{"https":false,"backends":"h:1","paths":{
		"/api":"h:2","/admin":{"access":{"allow":["10.0.0.1","10.0.0.2"]}},"/admin/upload":{"max_body":1000}}}}}`).want(http.StatusOK)
	return h
}

// readRoute is a route as a client has read it.
type readRoute struct {
	id      string
	index   uint64
	members map[string]json.RawMessage
}

func (h *harness) readRoute(id string) readRoute {
	h.t.Helper()
	var head api.Route
	r := readRoute{id: id}
	h.do(http.MethodGet, "/routes/"+id, "").want(http.StatusOK).into(&r.members).into(&head)
	r.index = head.ModifyIndex
	return r
}

func (r readRoute) ifMatch() header { return header("If-Match: " + api.ETag(r.index)) }

// with returns the route's JSON with one member replaced.
func (r readRoute) with(name, value string) string {
	r.members[name] = json.RawMessage(value)
	text, _ := json.Marshal(r.members)
	return string(text)
}

func (h *harness) effectiveRoute(id string) *state.Route {
	r, _ := h.store.View().Route(id)
	return r
}

// writeAs changes an object as another user.
func (h *harness) writeAs(actor string, k state.Kind, id, patch string) {
	h.t.Helper()
	op := state.Op{Verb: state.VerbPatch, Kind: k, ID: id, Value: json.RawMessage(patch)}
	if res, err := h.store.Do(h.t.Context(), state.Command{Type: state.TypeTxn, Actor: actor, Ops: []state.Op{op}}); err != nil || res.Refusal != nil {
		h.t.Fatal(err, res.Refusal)
	}
}

func TestIfMatch_listAndWriteBack(t *testing.T) {
	t.Parallel()
	const timeouts = `{"connect":"4s"}`
	writers := map[string]func(*harness, readRoute) reply{
		"put": func(h *harness, r readRoute) reply {
			return h.do(http.MethodPut, "/routes/"+r.id, r.with("timeouts", timeouts), r.ifMatch())
		},
		"put of 0.4.0": func(h *harness, r readRoute) reply {
			delete(r.members, "site")
			delete(r.members, "overrides")
			return h.do(http.MethodPut, "/routes/"+r.id, r.with("timeouts", timeouts), r.ifMatch(), api.HeaderProtocol+": 6")
		},
		"patch": func(h *harness, r readRoute) reply {
			return h.do(http.MethodPatch, "/routes/"+r.id, `{"timeouts":`+timeouts+`}`, r.ifMatch())
		},
		"transaction": func(h *harness, r readRoute) reply {
			return h.do(http.MethodPost, "/txn", fmt.Sprintf(`{"ops":[{"op":"put","kind":"route","id":%q,"if_match":%d,"value":%s}]}`, r.id, r.index, r.with("timeouts", timeouts)))
		},
	}
	for name, write := range writers {
		for _, parallel := range []bool{false, true} {
			h := newSiteHarness(t)
			if name == "put" && !parallel {
				for i := range 1001 { // the history no longer has the routes' last changes
					h.writeAs("other", state.KindPool, "site-a.test", fmt.Sprintf(`{"max_connections":%d}`, i+1))
				}
			}
			var routes []readRoute
			for r := range h.store.View().Routes() {
				routes = append(routes, h.readRoute(r.ID))
			}
			var writes sync.WaitGroup
			for _, r := range routes {
				writes.Go(func() {
					if got := write(h, r); got.status != http.StatusOK || strings.Contains(fmt.Sprint(got.header["Warning"]), "inherit") {
						t.Errorf("%s of %s = %d %v %s", name, r.id, got.status, got.header, got.body)
					}
				})
				if !parallel {
					writes.Wait()
				}
			}
			writes.Wait()
			for r := range h.store.View().Routes() {
				isStated := name == "patch" && r.Parent != "" // a whole route also has the values that it inherits
				if r.Timeouts.Connect.String() != "4s" || r.Site == "" || !parallel && r.Overridden("timeouts.connect") != isStated {
					t.Errorf("after the %s, the route is %+v", name, r)
				}
			}
		}
	}
}

func TestIfMatch_concurrentWriteStillFails(t *testing.T) {
	t.Parallel()
	const own, inherited = uploadRoute, adminRoute
	for _, writes := range [][]string{{own}, {own, inherited}, {inherited, own}, {inherited, own, inherited}} {
		h := newSiteHarness(t)
		r := h.readRoute(uploadRoute)
		for i, id := range writes {
			patch := fmt.Sprintf(`{"retries":%d}`, i+3)
			if id == own {
				patch = `{"max_body":5}`
			}
			h.do(http.MethodPatch, "/routes/"+id, patch).want(http.StatusOK)
		}
		h.do(http.MethodPut, "/routes/"+r.id, r.with("priority", "1"), r.ifMatch()).want(http.StatusPreconditionFailed)
		h.do(http.MethodDelete, "/routes/"+r.id, "", r.ifMatch()).want(http.StatusPreconditionFailed)
	}

	h := newSiteHarness(t)
	r := h.readRoute(uploadRoute)
	h.writeAs("other", state.KindPool, "site-a.test", `{"max_connections":1}`)
	neverHad := readRoute{index: h.store.View().Index}
	h.writeAs("other", state.KindRoute, adminRoute, `{"retries":3}`)
	h.do(http.MethodDelete, "/routes/"+r.id, "", neverHad.ifMatch()).want(http.StatusPreconditionFailed)
	h.do(http.MethodDelete, "/routes/"+r.id, "", r.ifMatch()).want(http.StatusNoContent)
}

func TestIfMatch_staleBodyUndoesNothing(t *testing.T) {
	t.Parallel()
	for _, method := range []string{http.MethodPut, http.MethodPatch} {
		h := newSiteHarness(t)
		r := h.readRoute(uploadRoute)
		h.writeAs("other", state.KindRoute, adminRoute, `{"access":{"allow":["10.0.0.1"]},"auth":{"basic":{"users":[{"name":"olga","password_hash":"{SHA}GpHWL3ymc5liWkNopqtdSjuqYHM="}]}}}`)
		h.writeAs("other", state.KindRoute, "site-a.test", `{"request_headers":{"remove":["X-User"]},"maintenance":{"on":true}}`)
		h.writeAs("other", state.KindFrontend, "site-a.test", `{"hosts":["a.test","b.test"]}`)
		want := *h.effectiveRoute(uploadRoute)
		body := r.with("max_body", "7")
		if method == http.MethodPatch {
			body = fmt.Sprintf(`{"max_body":7,"match":%s,"access":%s}`, r.members["match"], r.members["access"])
		}
		for range 2 { // the second request is a retry
			got := h.do(method, "/routes/"+r.id, body, r.ifMatch(), "Idempotency-Key: once").want(http.StatusOK)
			if warnings := fmt.Sprint(got.header["Warning"]); !strings.Contains(warnings, "keeps the access") {
				t.Errorf("%s warns %s", method, warnings)
			}
		}
		got := h.effectiveRoute(uploadRoute)
		if !slices.Equal(got.Differences(&want.RouteSpec), []string{"max_body"}) || !slices.Equal(got.Overrides, want.Overrides) || len(got.Match.Hosts) != 2 || got.Site == "" {
			t.Errorf("after the %s, the route is\n%+v, want another max_body in\n%+v", method, got, want)
		}
	}
}

// A path must not come to own a guard that the writer has never seen.
func TestIfMatch_staleClaimFails(t *testing.T) {
	t.Parallel()
	const overrides = `["access","max_body"]`
	h := newSiteHarness(t)
	r := h.readRoute(uploadRoute)
	h.do(http.MethodPatch, "/routes/"+adminRoute, `{"access":{"allow":["0.0.0.0/0"]}}`).want(http.StatusOK)
	h.do(http.MethodPatch, "/routes/"+r.id, `{"overrides":`+overrides+`}`, r.ifMatch()).want(http.StatusPreconditionFailed)
	h.do(http.MethodPut, "/routes/"+r.id, r.with("overrides", overrides), r.ifMatch()).want(http.StatusPreconditionFailed)
}

func TestIfMatch_replacesInheritedGuard(t *testing.T) {
	t.Parallel()
	const (
		narrowed = `{"access":{"allow":["10.0.0.1"]}}`
		extended = `{"allow":["10.0.0.1","10.0.0.2","10.0.0.3"]}`
	)
	h := newSiteHarness(t)
	r := h.readRoute(uploadRoute)
	h.writeAs("other", state.KindRoute, adminRoute, narrowed)
	h.do(http.MethodPatch, "/routes/"+r.id, fmt.Sprintf(`{"access":%s}`, r.members["access"]), r.ifMatch()).want(http.StatusPreconditionFailed)
	h.do(http.MethodPut, "/routes/"+r.id, r.with("access", extended), r.ifMatch()).want(http.StatusPreconditionFailed)

	h = newSiteHarness(t)
	r = h.readRoute(uploadRoute)
	h.do(http.MethodPatch, "/routes/"+adminRoute, narrowed).want(http.StatusOK)
	got := h.do(http.MethodPut, "/routes/"+r.id, r.with("access", extended), r.ifMatch()).want(http.StatusOK)
	if warnings := fmt.Sprint(got.header["Warning"]); !strings.Contains(warnings, "replaces the access") || len(h.effectiveRoute(r.id).Access.Allow) != 3 {
		t.Errorf("a program that gives each route its own list gets %s and %+v", warnings, h.effectiveRoute(r.id).Access)
	}
}
