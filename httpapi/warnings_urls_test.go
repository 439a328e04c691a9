package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
)

func TestWarnings_portsInURLs(t *testing.T) {
	t.Parallel()
	const jwt = `"auth":{"jwt":{"jwks_url":"https://HOST/keys"}}`
	h := newHarness(t)
	for _, tt := range []struct{ path, body, field string }{
		{"/routes/r", `{"backend_pool":"p",` + jwt + `}`, "auth.jwt.jwks_url"},
		{"/frontends/f", `{"hosts":["a.example"],` + jwt + `}`, "auth.jwt.jwks_url"},
		{"/frontends/g", `{"key":"g","secret":"s","bbb":{"default_presentation":{"url":"https://u:canary@HOST/a.pdf"}}}`, "bbb.default_presentation.url"},
		{"/issuers/a", `{"directory":"https://HOST/acme"}`, "directory"},
		{"/issuers/b", `{"directory":"https://ca.example/acme","challenge":"dns-01","dns":{"webhook":"https://u:canary@HOST/dns"}}`, "dns.webhook"},
		{"/settings", `{"public_url":"https://HOST"}`, "public_url"},
		{"/settings", `{"playback_url":"https://HOST"}`, "playback_url"},
		{"/settings", `{"player_url":"https://HOST/play"}`, "player_url"},
	} {
		for host, warns := range map[string]bool{"a.example:65536": true, "[::1]:0": true, "a.example:65535": false, "a.example": false} {
			got := h.do(http.MethodPut, tt.path, strings.ReplaceAll(tt.body, "HOST", host))
			texts := strings.Join(api.Warnings(got.header), "\n")
			if got.status >= 300 || strings.Contains(texts, tt.field+" has invalid port") != warns || strings.Contains(texts, "canary") {
				t.Errorf("%s on %s = %d %.200s with warnings %q, want a warning about the port: %t", tt.field, host, got.status, got.body, texts, warns)
			}
		}
	}
	h.do(http.MethodPut, "/routes/r", `{"backend_pool":"p","auth":{"forward":{"pool":"p","sign_in_url":"https://a.example:65536/"}}}`).at("/auth/forward/sign_in_url", "1 to 65535")
}
