package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/timeline"
	"github.com/lbnode/lbnode/status"
)

// twoNodes is a Dashboard in which two nodes report the same traffic and a third does not respond.
type twoNodes struct {
	httpapi.Dashboard
	recorder *timeline.Recorder
}

func (d twoNodes) Timelines(_ context.Context, q timeline.Query) (map[string]timeline.Report, []string) {
	return map[string]timeline.Report{"n1": d.recorder.Report(q), "n2": d.recorder.Report(q)}, []string{"n3"}
}

func TestDashboard_rowsAndChart(t *testing.T) {
	t.Parallel()
	reg, _ := stats.New(stats.DefaultConfig())
	rec := timeline.New(timeline.Source{Stats: reg, PoolOf: func(id string) string { return id[:1] }, Queued: func() map[string]uint64 { return nil }}, 0)
	h := newHarness(t, func(c *httpapi.Config) { c.Dashboard = twoNodes{c.Dashboard, rec} })
	h.do(http.MethodPut, "/pools/a", `{"health":{"type":"none"}}`).want(http.StatusCreated)
	for id, o := range map[string]stats.Outcome{
		"a1": {Status: 200, Duration: time.Millisecond}, "a2": {Status: 200, Duration: time.Second}, "a3": {Status: 504, Kind: stats.Timeout, Duration: time.Millisecond},
		"b1": {Status: 200, Duration: 2 * time.Second},
	} {
		h.do(http.MethodPut, "/backends/"+id, fmt.Sprintf(`{"address":"%s.test:80","pool":%q}`, id, id[:1])).want(http.StatusCreated)
		for range 50 {
			reg.Backend(id).Add(o)
		}
	}
	rec.Record(1)
	for query, want := range map[string]string{
		"":                       "a1 a2 a3 b1",
		"sort=-p95":              "b1 a2 a1 a3",
		"sort=-failed&limit=1":   "a3",
		"offset=3":               "b1",
		"offset=99":              "",
		"pool=b":                 "b1",
		"state=trouble":          "a2 a3", // b1 is the slowest, but has no peers in its pool, so it is not an outlier
		"q=A2.TEST&fold=none":    "a(3) a2",
		"fold=all&except=b":      "a(3) b(1) b1",
		"fold=none&except=a,b,c": "a(3) b(1)",
	} {
		var got struct {
			Rows []struct {
				ID     string
				Head   bool
				Number int
			}
		}
		lenient(t, h.do(http.MethodGet, "/dashboard/rows?kind=backend&"+query, ""), &got)
		var ids []string
		for _, r := range got.Rows {
			if r.Head {
				r.ID += fmt.Sprintf("(%d)", r.Number)
			}
			ids = append(ids, r.ID)
		}
		if strings.Join(ids, " ") != want {
			t.Errorf("rows?%s = %v, want %s", query, ids, want)
		}
	}
	var chart struct {
		Lines         map[string][]float64
		Codes, Errors map[string]int
		Missing       []string
	}
	lenient(t, h.do(http.MethodGet, "/dashboard/chart?kind=pool&id=a", ""), &chart)
	if got, want := fmt.Sprint(chart.Lines["requests"], chart.Lines["failed"], chart.Codes, chart.Errors, chart.Missing), "[60] [20] map[504 Gateway Timeout:100] map[timeout:100] [n3]"; got != want {
		t.Errorf("chart = %s, want %s", got, want)
	}
	for _, bad := range []string{"rows", "rows?kind=pool&sort=-", "rows?kind=pool&limit=1001", "chart?kind=token", "object?kind=x"} {
		h.do(http.MethodGet, "/dashboard/"+bad, "").problem(http.StatusBadRequest, api.CodeInvalid)
	}
}

// GET /health, the dashboard's tables and its detail pages agree on which objects have too many errors.
func TestErrors_sameInHealthAndDashboard(t *testing.T) {
	t.Parallel()
	reg, _ := stats.New(stats.DefaultConfig())
	rec := timeline.New(timeline.Source{Stats: reg, PoolOf: func(id string) string { return id[:1] }, Queued: func() map[string]uint64 { return nil }}, 0)
	h := newHarness(t, func(c *httpapi.Config) {
		c.Dashboard = twoNodes{c.Dashboard, rec}
		c.Reports = func(context.Context) status.Reports {
			var r status.Report
			r.AddTraffic(rec, reg)
			return status.Reports{ByNode: map[string]status.Report{"n1": r, "n2": r}, Missing: []string{"n3"}}
		}
	})
	for _, pool := range []string{"a", "b"} {
		h.do(http.MethodPut, "/pools/"+pool, `{"health":{"type":"none"}}`).want(http.StatusCreated)
	}
	h.do(http.MethodPut, "/routes/r", `{"match":{"path":"/"},"split":[{"pool":"a","weight":9},{"pool":"b","weight":1}]}`).want(http.StatusCreated)
	for id, n := range map[string]struct{ ok, failed int }{"a1": {90, 0}, "b1": {5, 0}, "b2": {2, 3}} {
		h.do(http.MethodPut, "/backends/"+id, fmt.Sprintf(`{"address":"%s.test:80","pool":%q}`, id, id[:1])).want(http.StatusCreated)
		for i := range n.ok + n.failed {
			o := stats.Outcome{Status: 200}
			if i < n.failed {
				o.Status = 500
			}
			reg.Backend(id).Add(o)
			reg.Route("r").Add(o)
			reg.Route("deleted").Add(o)
		}
	}
	rec.Record(1)

	const want = "[route r pool b backend b2]"
	var health api.ServiceHealth
	h.do(http.MethodGet, "/health", "").want(http.StatusOK).into(&health)
	var inHealth, inTables, onPages []string
	for _, f := range health.Findings {
		if f.Code == "errors" {
			inHealth = append(inHealth, f.Kind, f.ID)
		}
	}
	type row struct{ ID, State, Why string }
	for _, kind := range []string{"route", "pool", "backend"} {
		var table struct{ Rows []row }
		lenient(t, h.do(http.MethodGet, "/dashboard/rows?kind="+kind, ""), &table)
		for _, r := range table.Rows {
			var page struct{ Row row }
			lenient(t, h.do(http.MethodGet, "/dashboard/object?kind="+kind+"&id="+r.ID, ""), &page)
			if r.State == "errors" && strings.Contains(r.Why, "% errors") {
				inTables = append(inTables, kind, r.ID)
			}
			if page.Row.State == "errors" {
				onPages = append(onPages, kind, r.ID)
			}
		}
	}
	// The findings name only the cause.
	if fmt.Sprint(inHealth) != "[backend b2]" || fmt.Sprint(inTables) != want || fmt.Sprint(onPages) != want || fmt.Sprint(health.Missing) != "[n3]" {
		t.Errorf("errors in /health %v (missing %v), in tables %v, on pages %v; want %s", inHealth, health.Missing, inTables, onPages, want)
	}
}

// lenient decodes a response into v, ignoring unknown fields.
func lenient(t *testing.T, r reply, v any) {
	t.Helper()
	var raw json.RawMessage
	r.want(http.StatusOK).into(&raw)
	if err := json.Unmarshal(raw, v); err != nil {
		t.Fatal(err)
	}
}

func previewOf(write string) string { return "/dashboard/preview?of=" + url.QueryEscape(write) }

func TestDashboard_previewChangesNothing(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	var got api.Diff
	lenient(t, h.do(http.MethodPost, previewOf("POST /pools"), `{"id":"p"}`), &got)
	if len(got.Objects) != 1 || got.Objects[0].Effect != api.EffectCreated {
		t.Errorf("preview = %+v, want a new pool", got)
	}
	h.do(http.MethodGet, "/pools/p", "").want(http.StatusNotFound)
	h.do(http.MethodPost, previewOf("POST /backends"), `{"address":"a.test:80","weight":-1}`).at("/weight", "must")
	h.do(http.MethodPost, previewOf("POST /nodes/{id}/drain")+"&id=n1", "").problem(http.StatusBadRequest, api.CodeInvalid)
}

func TestDashboard_previewOfSiteCountsUsableBackends(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.expose(`{"hosts":["shop.test"],"backends":["10.0.0.1:80"]}`)
	h.do(http.MethodPost, "/sites/shop.test%2Fapi", `{"backends":["10.0.0.2:80","10.0.0.3:80"]}`).want(http.StatusOK)
	target := previewOf("PATCH /sites/{site}") + "&id=shop.test/api"
	const body = `{"backends":["10.0.0.2:80"]}`
	for range 2 { // the first preview must change nothing
		var got struct{ Pools []struct{ Usable int } }
		lenient(t, h.do(http.MethodPost, target, body), &got)
		if len(got.Pools) != 1 || got.Pools[0].Usable != 1 {
			t.Errorf("preview = %+v, want a pool with one usable backend", got)
		}
	}
	scoped := bearer(h.token("o", state.RoleOperator, `,"pools":["site-shop.test_api"]`))
	h.do(http.MethodPost, target, body, scoped).problem(http.StatusForbidden, api.CodeForbidden)
}

func TestDashboard_previewWithOldMember(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.fake.ProtocolErr = fmt.Errorf("%w: upgrade n3", state.ErrOldMember)
	h.do(http.MethodPost, previewOf("POST /listeners"), `{"port":8001}`).problem(http.StatusConflict, api.CodeOldMember)
}

// The dashboard's endpoints reveal nothing that the caller could not read through the regular API.
func TestDashboard_access(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	operator := bearer(h.token("o", state.RoleOperator, ""))
	h.do(http.MethodGet, "/dashboard/rows?kind=token", "", operator).problem(http.StatusForbidden, api.CodeForbidden)
	h.do(http.MethodGet, "/dashboard/object?kind=token&id=o", "", operator).problem(http.StatusForbidden, api.CodeForbidden)
	h.do(http.MethodPost, previewOf("PATCH /tokens/{id}")+"&id=o", `{"role":"admin"}`, operator).problem(http.StatusForbidden, api.CodeForbidden)
}

// An import sees only the uploaded files, not the node's files or environment. The test uses Setenv, so it cannot be
// parallel.
func TestDashboard_importReadsNothingHere(t *testing.T) {
	h := newHarness(t)
	file, site := filepath.Join(t.TempDir(), "site.conf"), "server { location / { proxy_pass http://private.test:80; } }"
	if err := os.WriteFile(file, []byte(site), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("UPSTREAM", "private.test:80")
	for _, in := range []map[string]any{
		{"format": "nginx", "text": "include " + file + ";", "files": map[string]any{file: []any{map[string]string{"name": "a", "text": site}}}},
		{"format": "nginx", "text": "http { include " + file + "; include " + filepath.Dir(file) + "/*; }"},
		{"format": "haproxy", "text": "listen a\n mode http\n bind :443 ssl crt " + file + "\n errorfile 503 " + file + "\n server s ${UPSTREAM}"},
	} {
		body, _ := json.Marshal(in)
		var got map[string]any
		lenient(t, h.do(http.MethodPost, "/dashboard/import", string(body)), &got)
		if strings.Contains(fmt.Sprint(got), "private.test") != (in["files"] != nil) || !strings.Contains(fmt.Sprint(got["named"]), file) {
			t.Errorf("import of %s = %v", body, got)
		}
	}
	h.do(http.MethodPost, "/dashboard/import", `{"format":"envoy","text":"x"}`).at("/format", "must be one of")
	h.do(http.MethodPost, "/dashboard/import", `{"format":"b3scale","text":" "}`).problem(http.StatusBadRequest, api.CodeInvalid)
}
