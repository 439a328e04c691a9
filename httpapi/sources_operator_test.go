package httpapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/state"
)

func TestSources_tokensEndWithSource(t *testing.T) {
	t.Parallel()
	l := newSourceLab(t)
	admin := bearer(l.token("admin", state.RoleAdmin, ""))
	l.do("PUT", "/sources/other", `{}`, admin).want(201)
	saved := l.do("GET", "/snapshot", "", admin).want(200).body
	l.do("PUT", "/sources/new", `{}`, admin).want(201)
	tokens := map[string]string{}
	for _, source := range []string{"s", "other", "new"} {
		var token api.TokenSecret
		l.do("POST", "/tokens", fmt.Sprintf(`{"id":%q,"source":%[1]q}`, source), admin).want(201).into(&token)
		tokens[source] = token.Text
	}
	want := func(source string, status int) {
		t.Helper()
		if r := l.do("GET", "/whoami", "", bearer(tokens[source])); r.status != status {
			t.Errorf("with the token of source %s, GET /whoami = %d, want %d", source, r.status, status)
		}
	}

	if r := l.do("DELETE", "/sources/s", "", admin).want(204); !strings.Contains(fmt.Sprint(r.header), "revoked") {
		t.Errorf("response headers = %v, want a warning about the token", r.header)
	}
	want("s", 401)
	l.do("POST", fmt.Sprintf("/history/%d/rollback", l.store.View().Index), "", admin).want(200)
	want("s", 200)
	l.do("DELETE", "/sources/s", "", admin).want(204)
	l.do("PUT", "/sources/s", `{}`, admin).want(201)
	want("s", 401)

	l.do("PUT", "/snapshot?keep=token", saved, noType, ofBackup, admin).want(200)
	want("new", 401)
	want("other", 200)
}

func TestSources_operatorDisablesLast(t *testing.T) {
	t.Parallel()
	l := newSourceLab(t)
	l.put("c1", container(1, "shop"))
	admin := bearer(l.token("admin", state.RoleAdmin, ""))
	var token api.TokenSecret
	l.do("POST", "/tokens", `{"source":"s"}`, admin).want(201).into(&token)
	own := bearer(token.Text)

	l.do("POST", "/backends/b1/disable", "", own).want(200)
	l.do("PATCH", "/backends/b1", `{"weight":2}`, admin).want(200)
	l.do("POST", fmt.Sprintf("/history/%d/rollback", l.store.View().Index), "", admin).want(200)
	l.do("POST", "/backends/b1/enable", "", own).want(200) // the operator changed only the weight

	for _, query := range []string{"", "?deadline=1m"} {
		var first, second, third api.Backend
		l.do("POST", "/backends/b1/disable", "", own).want(200).into(&first)
		l.do("POST", "/backends/b1/disable"+query, "", admin).want(200).into(&second)
		l.do("POST", "/backends/b1/disable", "", admin).want(200).into(&third)
		if second.ModifyIndex == first.ModifyIndex || third.ModifyIndex != second.ModifyIndex {
			t.Errorf("modify indexes = %d, %d, %d; want only the operator's first request to change the backend", first.ModifyIndex, second.ModifyIndex, third.ModifyIndex)
		}
		if _, ok := l.store.View().Change(second.ModifyIndex); !ok {
			t.Error("the history does not record the operator's request")
		}
		l.do("POST", "/backends/b1/enable", "", own).problem(403, api.CodeForbidden)
		l.do("POST", "/backends/b1/enable", "", admin).want(200)
	}
}

func TestSources_waitNeedsQuorum(t *testing.T) {
	t.Parallel()
	l := newSourceLab(t)
	l.put("c1", container(1, "shop"))
	l.put("gw", `"listeners":[{"id":"l","port":5000}]`)
	for _, tt := range []struct {
		second string
		quorum bool
	}{{"alive", true}, {"dead", false}} {
		l.fake.Update(func(f *apitest.Fake) {
			f.Nodes = []httpapi.Member{
				{ID: "n1", Voter: true, Self: true, Status: "alive", AppliedIndex: 1000},
				{ID: "n2", Voter: true, Status: tt.second, AppliedIndex: 1000},
				{ID: "n3", Voter: true, Status: "dead"},
				{ID: "n4", Status: "alive", AppliedIndex: 1000},
			}
		})
		var res api.WaitResult
		l.do("GET", "/sources/s/wait?timeout=0s", "").into(&res)
		if res.Reached != tt.quorum || slices.Contains(res.Unconfirmed, "n3") == tt.quorum {
			t.Errorf("with n2 %s, the wait returned %+v", tt.second, res)
		}
		if g := l.do("GET", "/sources/s/groups/gw", "").want(200); strings.Contains(g.body, "no quorum") == tt.quorum {
			t.Errorf("with n2 %s, the group is %s", tt.second, g.body)
		}
		// Version 0.2.0 promised that the wait for a backend skips dead nodes.
		if r := l.do("GET", "/backends/b1/wait?wait=applied&timeout=0s", "").want(200); strings.Contains(fmt.Sprint(r.header), "no quorum") == tt.quorum {
			t.Errorf("with n2 %s, the backend's wait has the headers %v", tt.second, r.header)
		}
	}
}

func TestSources_narrowHosts(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		listeners, hosts string
		want             string // the hosts of listener l, or "" if the new limits are rejected
	}{
		{`{"id":"l","port":443,"hosts":["a.example","b.example"]}`, `"a.example"`, "a.example"},
		{`{"id":"l","port":443,"hosts":["*.example"]}`, `"*.a.example","b.example","c.test"`, "*.a.example b.example"},
		{`{"id":"l","port":443}`, `"*.example"`, "*.example"},
		{`{"id":"l","port":443,"hosts":["b.example"]}`, `"a.example"`, ""}, // an empty list would match every host
		{`{"id":"l","port":443,"hosts":["*.example"]},{"id":"m","port":443,"hosts":["a.example"]}`, `"a.example"`, ""},
	} {
		l := newSourceLab(t)
		l.do("PATCH", "/sources/s", `{"hosts":["*"]}`).want(200)
		l.put("g", `"listeners":[`+tt.listeners+`]`)
		r := l.do("PATCH", "/sources/s", `{"hosts":[`+tt.hosts+`]}`)
		if tt.want == "" {
			r.problem(409, api.CodeInUse)
			continue
		}
		r.want(200)
		if got, _ := l.store.View().Listener("l"); strings.Join(got.Hosts, " ") != tt.want {
			t.Errorf("with the limits %s, listener %s has the hosts %v, want %s", tt.hosts, tt.listeners, got.Hosts, tt.want)
		}
		l.try("g", `"listeners":[`+tt.listeners+`]`).problem(403, api.CodeForbidden)
		l.do("PATCH", "/sources/s", `{"hosts":["*"]}`).want(200)
		l.put("g", `"listeners":[`+tt.listeners+`]`)
		if got, _ := l.store.View().Listener("l"); strings.Join(got.Hosts, " ") == tt.want {
			t.Errorf("listener %s stays narrowed after its group was written again", tt.listeners)
		}
	}
}

func TestSources_advice(t *testing.T) {
	t.Parallel()
	l := newSourceLab(t)
	l.put("c1", container(1, "shop"))
	l.put("c1", `"routes":[{"id":"shop","match":{"host":"shop.apps.example"},"backend_pool":"shop"}],"frontends":[{"id":"f","hosts":["f.apps.example"]}]`)
	for range 2 { // while the last backend drains, and after its removal
		var health api.ServiceHealth
		l.do("GET", "/health", "").into(&health)
		i := slices.IndexFunc(health.Findings, func(f api.Finding) bool { return f.Kind == "pool" })
		if i < 0 || health.Findings[i].Level != api.LevelWarning || !strings.Contains(health.Findings[i].Fix, "source s") {
			t.Errorf("findings = %+v, want a warning that names the source", health.Findings)
		}
		l.finishDrains()
	}
	for _, host := range []string{"shop", "f"} {
		r := l.do("POST", "/expose", fmt.Sprintf(`{"hosts":["%s.apps.example"],"backends":["10.2.0.1:80"],"https":false}`, host))
		if r.problem(409, api.CodeInUse); !strings.Contains(r.body, "source's platform") {
			t.Errorf("exposing host %s = %s, want advice that names the source", host, r.body)
		}
	}
	for objects, want := range map[string]string{
		`"backends":[{"id":"b","address":"no port"}]`:                              `backend "b" is not valid; /objects/backends/0/address `,
		`"pools":[{"id":"p"},7]`:                                                   `a pool is not valid; /objects/pools/1 `,
		`"routes":[{"id":"r","match":{"host":"bank.example"},"backend_pool":"p"}]`: `route "r" exceeds the limits of source "s"; /objects/routes/0/match/host `,
		`"backends":[{"id":"b","address":"10.1.0.1:80"}]`:                          `backend "b": pool "default" does not exist, and its id is reserved for the operator; use another pool`,
	} {
		l.try("bad", objects)
		if g, _ := l.store.View().Group("s", "bad"); !strings.HasPrefix(g.Error, want) || strings.Count(g.Error, "does not exist") > 1 {
			t.Errorf("after writing %s, the group's error is %q, want it to start with %q", objects, g.Error, want)
		}
	}
}

func TestSources_weightSurvivesReturn(t *testing.T) {
	t.Parallel()
	l := newSourceLab(t)
	l.put("c1", container(1, "shop"))
	for _, weight := range []int{1, 7} { // the declared weight, then an override
		l.do("PATCH", "/backends/b1", fmt.Sprintf(`{"weight":%d}`, weight)).want(200)
		l.drop("c1")
		l.put("c1", container(1, "shop"))
		if b, _ := l.store.View().Backend("b1"); b.Weight != weight || b.AdminState != state.AdminReady {
			t.Errorf("after its return, the backend is %s with weight %d, want ready with weight %d", b.AdminState, b.Weight, weight)
		}
	}
}
