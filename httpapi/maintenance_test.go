package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/state"
)

// Timed maintenance appears in responses until it expires, and a PUT that omits it leaves it unchanged.
func TestMaintenance(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	var r api.Route
	h.do(http.MethodPut, "/routes/r", `{"backend_pool":"web"}`).want(http.StatusCreated)
	h.do(http.MethodPatch, "/routes/r", `{"maintenance":{"on":true,"for":"10m","allow":["10.1.2.3/8"]}}`).want(http.StatusOK).into(&r)
	if m := r.Maintenance; !m.On || m.Until == nil || time.Until(*m.Until).Round(time.Minute) != 10*time.Minute || m.Allow[0] != "10.0.0.0/8" || len(r.Actions) != 1 {
		t.Errorf("maintenance = %+v, %v", m, r.Actions)
	}
	h.do(http.MethodPut, "/routes/r", `{"backend_pool":"other"}`).want(http.StatusOK).into(&r)
	if !r.Maintenance.On {
		t.Error("a PUT has ended maintenance")
	}
	past := h.do(http.MethodPatch, "/routes/r", `{"maintenance":{"on":true,"until":"2020-01-01T00:00:00Z"}}`).want(http.StatusOK).into(&r)
	if r.Maintenance.On || len(r.Actions) != 0 || !strings.Contains(strings.Join(past.header.Values("Warning"), " "), "has passed") {
		t.Errorf("maintenance that is over: %+v, %v, warning %q", r.Maintenance, r.Actions, past.header.Values("Warning"))
	}
	var f api.Frontend
	h.do(http.MethodPut, "/frontends/f", `{"hosts":["a.example"],"maintenance":{"on":true},"access":{"deny":["10.0.0.1"]},"error_pages":{"pages":{"5xx":"<p>sorry"}}}`).want(http.StatusCreated).into(&f)
	if len(f.Actions) != 3 || f.ErrorPages.Pages["5xx"] != "<p>sorry" {
		t.Errorf("frontend = %+v", f)
	}
	h.do(http.MethodPatch, "/frontends/f", `{"maintenance":null,"error_pages":{"pages":{"5xx":null}}}`).want(http.StatusOK).into(&f)
	if len(f.Actions) != 1 {
		t.Errorf("frontend does %v", f.Actions)
	}
	var s api.Settings
	h.do(http.MethodPatch, "/settings", `{"maintenance":{"on":true}}`).want(http.StatusOK).into(&s)
	if !s.Maintenance.On {
		t.Errorf("settings = %+v", s)
	}
	h.do(http.MethodPatch, "/settings", `{"maintenance":{"on":true,"for":"x"}}`).want(http.StatusBadRequest).at("/maintenance/for", "duration")
}

func TestMaintenance_expiresByConfiguredClock(t *testing.T) {
	t.Parallel()
	h := newHarness(t, func(c *httpapi.Config) {
		c.Now = func() time.Time { return time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC) }
	})
	for path, fields := range map[string]string{"/routes/r": `"backend_pool":"web",`, "/frontends/f": `"hosts":["a.example"],`, "/settings": ""} {
		r := h.do(http.MethodPut, path, `{`+fields+`"maintenance":{"on":true,"until":"2020-01-01T01:00:00Z"}}`)
		if !strings.Contains(r.body, `"on":true`) || strings.Contains(strings.Join(r.header.Values("Warning"), " "), "has passed") {
			t.Errorf("%s: maintenance has expired early: %s, warnings %q", path, r.body, r.header.Values("Warning"))
		}
	}
}

// A maintenance that has ended stays stored. It must neither cause nor hide the warning about a path that stays online.
func TestMaintenance_endedOnAnEnclosingOrEnclosedPath(t *testing.T) {
	t.Parallel()
	const on, off, ended = `{"on":true}`, `null`, `{"on":true,"until":"2020-01-01T00:00:00Z"}`
	h := newSiteHarness(t)
	for i, step := range []struct {
		route, maintenance string
		warns              bool
	}{
		{adminRoute, ended, false},
		{uploadRoute, `{"on":true,"until":null}`, false},
		{uploadRoute, off, false},
		{adminRoute, `{"on":true,"until":null}`, false}, // the path follows
		{uploadRoute, off, true},
		{adminRoute, ended, false},
		{adminRoute, `{"on":true,"until":null}`, true},
		{adminRoute, off, false},
		{uploadRoute, ended, false},
		{adminRoute, on, false}, // the path follows
	} {
		got := h.do(http.MethodPatch, "/routes/"+step.route, `{"maintenance":`+step.maintenance+`}`).want(http.StatusOK)
		if warnings := strings.Join(got.header.Values("Warning"), " "); strings.Contains(warnings, "stays online") != step.warns {
			t.Errorf("step %d warns %q", i+1, warnings)
		}
	}
}

// A path either is in maintenance for as long as its parent, or gets a warning.
func TestMaintenance_timedOnAnEnclosedPath(t *testing.T) {
	t.Parallel()
	const on, off, ended = `{"on":true,"until":null}`, `null`, `{"on":true,"until":"2020-01-01T00:00:00Z"}`
	const short, long = `{"on":true,"for":"10m"}`, `{"on":true,"for":"1h"}`
	const rootRoute = "site-a.test"
	type step struct{ route, maintenance string }
	for _, tt := range []struct {
		name      string
		steps     []step
		oldMember bool
		wantOn    bool
		warning   string
	}{
		{name: "ended", steps: []step{{uploadRoute, ended}, {adminRoute, on}}, wantOn: true},
		{name: "ended, and the parent's too", steps: []step{{uploadRoute, ended}, {adminRoute, on}, {adminRoute, off}}},
		{name: "ended on two levels", steps: []step{{uploadRoute, ended}, {adminRoute, ended}, {rootRoute, on}}, wantOn: true},
		{name: "ended during the parent's", steps: []step{{adminRoute, on}, {uploadRoute, ended}, {adminRoute, long}}},
		{name: "ended, with an old member", steps: []step{{uploadRoute, ended}, {adminRoute, on}}, oldMember: true, warning: "stays online"},
		{name: "ends first", steps: []step{{uploadRoute, short}, {adminRoute, long}}, wantOn: true, warning: "returns online before /admin"},
		{name: "ends, unlike the parent's", steps: []step{{adminRoute, on}, {uploadRoute, short}}, wantOn: true, warning: "returns online before /admin"},
		{name: "ends later", steps: []step{{uploadRoute, long}, {adminRoute, short}}, wantOn: true},
		{name: "outlasts the parent's", steps: []step{{uploadRoute, long}, {adminRoute, short}, {adminRoute, off}}, wantOn: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			h := newSiteHarness(t)
			if tt.oldMember {
				h.fake.ProtocolErr = fmt.Errorf("%w: upgrade n3", state.ErrOldMember)
			}
			var warnings string
			for _, s := range tt.steps {
				got := h.do(http.MethodPatch, "/routes/"+s.route, `{"maintenance":`+s.maintenance+`}`).want(http.StatusOK)
				warnings = strings.Join(got.header.Values("Warning"), " ")
			}
			var upload api.Route
			h.do(http.MethodGet, "/routes/"+uploadRoute, "").want(http.StatusOK).into(&upload)
			if upload.Maintenance.On != tt.wantOn {
				t.Errorf("the path's maintenance is %+v, want on = %t", upload.Maintenance, tt.wantOn)
			}
			warns := strings.Contains(warnings, "has its own maintenance")
			if warns != (tt.warning != "") || !strings.Contains(warnings, tt.warning) {
				t.Errorf("warnings %q, want %q", warnings, tt.warning)
			}
		})
	}
}
