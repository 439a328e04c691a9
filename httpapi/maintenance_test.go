package httpapi_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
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
		{adminRoute, on, true},
	} {
		got := h.do(http.MethodPatch, "/routes/"+step.route, `{"maintenance":`+step.maintenance+`}`).want(http.StatusOK)
		if warnings := strings.Join(got.header.Values("Warning"), " "); strings.Contains(warnings, "stays online") != step.warns {
			t.Errorf("step %d warns %q", i+1, warnings)
		}
	}
}
