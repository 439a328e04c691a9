package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
)

func TestWarnings_responseSettings(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do("PUT", "/backends/b", `{"address":"h:1","pool":"p"}`).want(http.StatusCreated)
	for _, tt := range []struct{ method, path, body, warning string }{
		{"PUT", "/routes/r", `{"backend_pool":"p","max_body":10,"cors":{"origins":["https://*.example.com","https://*.internal"],"credentials":true}}`, ""},
		{"PATCH", "/routes/r", `{"cors":{"origins":["https://*.com"]}}`, "anyone can register"},
		{"PATCH", "/routes/r", `{"cors":{"origins":["https://*.github.io:*"]}}`, "anyone can register"},
		{"PUT", "/routes/r", `{"backend_pool":"p"}`, "no longer has max_body, cors"},
		{"PATCH", "/routes/r", `{"max_body":10}`, ""},
		{"PATCH", "/routes/r", `{"max_body":0}`, ""},
		{"PUT", "/routes/r", `{"respond":{"status":200},"mirror":{"pool":"p"}}`, "no mirrored requests"},
		{"PUT", "/routes/r", `{"respond":{"status":200},"compress":{"types":["text/*"]}}`, "never compressed"},
		{"PUT", "/pools/p", `{"tls":{"sni_from_host":true}}`, ""},
		{"PUT", "/pools/p", `{}`, "no longer has tls.sni_from_host"},
	} {
		got := h.do(tt.method, tt.path, tt.body)
		texts := strings.Join(api.Warnings(got.header), "\n")
		if got.status >= 300 || !strings.Contains(texts, tt.warning) || tt.warning == "" && texts != "" {
			t.Errorf("%s %s: status %d and warnings %q, want the warning %q", tt.method, tt.body, got.status, texts, tt.warning)
		}
	}
}
