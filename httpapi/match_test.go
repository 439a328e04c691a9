package httpapi_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
)

func TestRoutes_severalHosts(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, method, body, host, hosts, warning, problem string }{
		{name: "response written back", method: "PUT", body: `{"backend_pool":"p","match":{"host":"b.test","hosts":["b.test","a.test"]}}`, host: "b.test", hosts: "b.test a.test"},
		{name: "written back by an older client", method: "PUT", body: `{"backend_pool":"p","match":{"host":"b.test"}}`, host: "b.test", warning: "no longer matches a.test"},
		{name: "patch of host", method: "PATCH", body: `{"match":{"host":"c.test"}}`, host: "c.test", warning: "a.test/ are no longer served"},
		{name: "patch of hosts", method: "PATCH", body: `{"match":{"hosts":["C.test","d.test","c.test"]}}`, host: "c.test", hosts: "c.test d.test", warning: "a.test/ are no longer served"},
		{name: "list of one", method: "PATCH", body: `{"match":{"hosts":["c.test"]}}`, host: "c.test", warning: "a.test/ are no longer served"},
		{name: "empty list", method: "PATCH", body: `{"match":{"hosts":null}}`, host: "b.test", warning: "no longer matches a.test"},
		{name: "any host", method: "PATCH", body: `{"match":{"host":""}}`},
		{name: "patch of another field", method: "PATCH", body: `{"match":{"path":"/x"}}`, host: "b.test", hosts: "b.test a.test", warning: "a.test/ are no longer served"},
		{name: "duplicate on one host", method: "PATCH", body: `{"match":{"hosts":["b.test","taken.test"]}}`, host: "b.test", hosts: "b.test taken.test", warning: "same requests for taken.test"},
		{name: "host outside the list", method: "PUT", body: `{"backend_pool":"p","match":{"host":"c.test","hosts":["b.test","a.test"]}}`, problem: "not in match.hosts"},
		{name: "empty entry", method: "PATCH", body: `{"match":{"hosts":[""]}}`, problem: "/match/hosts/0"},
		{name: "port", method: "PATCH", body: `{"match":{"hosts":["a.test","b.test:80"]}}`, problem: "/match/hosts/1"},
		{name: "subdomain without wildcard", method: "PATCH", body: `{"match":{"hosts":["*.a.test","b.test"]},"redirect":{"status":301,"host":"{subdomain}.c.test"}}`, problem: "requires a wildcard"},
		{name: "unknown network", method: "PATCH", body: `{"match":{"clients":["@nowhere"]}}`, problem: "/match/clients/0"},
	} {
		h := newHarness(t)
		h.do("PUT", "/backends/b", `{"address":"h:1","pool":"p"}`).want(http.StatusCreated)
		h.do("PUT", "/routes/other", `{"backend_pool":"p","match":{"host":"taken.test"}}`).want(http.StatusCreated)
		h.do("PUT", "/routes/r", `{"backend_pool":"p","match":{"hosts":["b.test","a.test"]}}`).want(http.StatusCreated)
		got := h.do(tt.method, "/routes/r", tt.body)
		if tt.problem != "" {
			if got.status/100 != 4 || !strings.Contains(got.body, tt.problem) {
				t.Errorf("%s: got %d %s, want an error with %q", tt.name, got.status, got.body, tt.problem)
			}
			continue
		}
		var r api.Route
		if err := json.Unmarshal([]byte(got.body), &r); err != nil || r.Match.Host != tt.host || !slices.Equal(r.Match.Hosts, strings.Fields(tt.hosts)) {
			t.Errorf("%s: got %d %+v (%v), want host %q and hosts %q", tt.name, got.status, r.Match, err, tt.host, tt.hosts)
		}
		if texts := strings.Join(api.Warnings(got.header), "\n"); !strings.Contains(texts, tt.warning) || tt.warning == "" && texts != "" {
			t.Errorf("%s: warnings %q, want %q", tt.name, texts, tt.warning)
		}
	}
}

func TestRoutes_clients(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do("PUT", "/networks/office", `{"addresses":["10.0.0.0/8"]}`).want(http.StatusCreated)
	h.do("PUT", "/routes/r", `{"backend_pool":"p","match":{"clients":["@office"]}}`).want(http.StatusCreated)
	h.do("DELETE", "/networks/office", "").want(http.StatusConflict)
	got := h.do("PUT", "/routes/r", `{"backend_pool":"p"}`)
	if texts := strings.Join(api.Warnings(got.header), "\n"); !strings.Contains(texts, "now matches all clients") {
		t.Errorf("warnings %q, want a warning about the lost clients", texts)
	}
}

// A client from an older release drops unknown fields when it writes an object back. The API warns if that removes a
// route's listeners or an HTTPS redirect.
func TestWarnings_lostListenersAndRedirect(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do("PUT", "/listeners/office", `{"port":8443}`).want(http.StatusCreated)
	for _, tt := range []struct{ path, before, after, warning string }{
		{"/routes/r", `{"backend_pool":"p","listeners":["office"]}`, `{"backend_pool":"p"}`, "now applies on every port"},
		{"/listeners/l", `{"port":81,"address":"192.0.2.1","http3":true}`, `{"port":81,"http3":true}`, "reopen UDP port 81"},
		{"/frontends/f", `{"hosts":["a.test"],"https":{"redirect":true}}`, `{"hosts":["a.test"]}`, "no longer redirects to HTTPS"},
	} {
		h.do("PUT", tt.path, tt.before).want(http.StatusCreated)
		if texts := strings.Join(api.Warnings(h.do("PUT", tt.path, tt.after).header), "\n"); !strings.Contains(texts, tt.warning) {
			t.Errorf("%s: warnings %q, want %q", tt.path, texts, tt.warning)
		}
	}
}

func TestRoutes_addedHostExposesPath(t *testing.T) {
	t.Parallel()
	const guarded = `"backend_pool":"p","access":{"allow":["10.0.0.0/8"]}`
	for _, tt := range []struct {
		name, admin, match string
		warns              bool
	}{
		{"added host", `"match":{"host":"a.test","path":"/admin"},` + guarded, `{"hosts":["a.test","b.test"]}`, true},
		{"replaced host", `"match":{"host":"a.test","path":"/admin"},` + guarded, `{"host":"b.test"}`, true},
		{"fixed error", `"match":{"host":"a.test","path":"/admin"},"respond":{"status":403}`, `{"hosts":["a.test","b.test"]}`, true},
		{"both hosts protected", `"match":{"hosts":["a.test","b.test"],"path":"/admin"},` + guarded, `{"hosts":["a.test","b.test"]}`, false},
		{"every host", `"match":{"host":"a.test","path":"/admin"},` + guarded, `{"host":""}`, true},
		{"unrelated host", `"match":{"host":"c.test","path":"/admin"},` + guarded, `{"hosts":["a.test","b.test"]}`, false},
		{"unrelated path", `"match":{"host":"a.test","path":"/admin"},` + guarded, `{"hosts":["a.test","b.test"],"path":"/shop"}`, false},
		{"unprotected", `"match":{"host":"a.test","path":"/admin"},"backend_pool":"p"`, `{"hosts":["a.test","b.test"]}`, false},
	} {
		h := newHarness(t)
		h.do("PUT", "/backends/b", `{"address":"h:1","pool":"p"}`).want(http.StatusCreated)
		h.do("PUT", "/routes/r", `{"backend_pool":"p","match":{"host":"a.test"}}`).want(http.StatusCreated)
		h.do("PUT", "/routes/admin", "{"+tt.admin+"}").want(http.StatusCreated)
		texts := strings.Join(api.Warnings(h.do("PATCH", "/routes/r", `{"match":`+tt.match+`}`).want(http.StatusOK).header), "\n")
		if got := strings.Contains(texts, "lbctl set route admin --host"); got != tt.warns || !tt.warns && strings.Contains(texts, "protect") {
			t.Errorf("%s: warnings %q, want a warning: %t", tt.name, texts, tt.warns)
		}
	}
}
