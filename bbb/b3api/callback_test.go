package b3api

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// told is a fake implementation of Callbacks that records the most recent callback.
type told struct{ got string }

func (c *told) ServeB3scale(_ http.ResponseWriter, r *http.Request, frontend, to string) {
	c.got = fmt.Sprint(r.Method, " ", frontend, " ", to)
}

// Callback URLs that b3scale issued keep working after a migration.
func TestCallback(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	c := &told{}
	w.s.cfg.Callbacks = c
	ask := func(method, claims, by string) (int, string) {
		c.got = ""
		rec := httptest.NewRecorder()
		w.s.ServeHTTP(rec, httptest.NewRequestWithContext(t.Context(), method, Path+"/callbacks/proxy/"+mint("HS384", claims, by), nil))
		return rec.Code, c.got
	}
	const lms = "https://lms.example.org/cb?x=1"
	for _, aud := range []string{`"` + lms + `"`, `["` + lms + `"]`} {
		claims := `{"sub":"f1","scope":"b3scale:callback","aud":` + aud + `}`
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			if code, got := ask(method, claims, secret); code != http.StatusOK || got != method+" f1 "+lms {
				t.Errorf("%s with %s: %d, %q", method, claims, code, got)
			}
		}
		if code, got := ask(http.MethodGet, claims, "another"); code != http.StatusNotFound || got != "" {
			t.Errorf("signed by another: %d, %q, want 404", code, got)
		}
	}
	for _, claims := range []string{`{"sub":"f1","scope":"b3scale:admin","aud":"x"}`, `{"sub":"f1","scope":"b3scale:callback"}`, `{"sub":"f1","scope":"b3scale:callback","aud":7}`} {
		if code, got := ask(http.MethodGet, claims, secret); code != http.StatusNotFound || got != "" {
			t.Errorf("%s: %d, %q, want 404", claims, code, got)
		}
	}
}
