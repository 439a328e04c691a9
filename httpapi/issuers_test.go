package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

func issuerWith(dns string) string {
	return `{"id":"le","directory":"letsencrypt","dns":` + dns + `}`
}

func (h *harness) issuerDNS() state.IssuerDNS {
	i, _ := h.store.View().Issuer("le")
	return i.DNS
}

func TestIssuers_secretDoesNotFollowWebhook(t *testing.T) {
	t.Parallel()
	const hook, tsig = `{"webhook":"https://a.example/dns","secret":"c2VjcmV0"}`, `{"server":"ns.example:53","key":"k","secret":"c2VjcmV0"}`
	for _, tt := range []struct{ stored, webhook string }{
		{hook, "https://b.example/dns"}, {hook, "http://a.example/dns"}, {hook, "https://a.example/other"}, {tsig, "https://b.example/dns"},
	} {
		h := newHarness(t)
		h.do(http.MethodPut, "/issuers/le", issuerWith(tt.stored)).want(http.StatusCreated)
		before := h.issuerDNS()
		patch := fmt.Sprintf(`{"dns":{"server":null,"key":null,"algorithm":null,"webhook":%q}}`, tt.webhook)
		for _, w := range writesOf(state.KindIssuer, "le", issuerWith(fmt.Sprintf(`{"webhook":%q}`, tt.webhook)), patch) {
			if tt.stored == tsig && !strings.Contains(w.body, "null") { // skip PUT: it drops the stored TSIG secret, so the secret cannot reach the webhook
				continue
			}
			p := h.do(w.method, w.path, w.body).problem(http.StatusBadRequest, api.CodeInvalid)
			if len(p.Errors) != 1 || !strings.HasSuffix(p.Errors[0].Pointer, "/dns/secret") {
				t.Errorf("%s %s: errors = %v, want one about dns.secret", w.method, w.path, p.Errors)
			}
		}
		h.do(http.MethodPatch, "/issuers/le", strings.Replace(patch, `"key"`, `"secret":"c2VjcmV0","key"`, 1)).want(http.StatusOK)
		h.do(http.MethodPost, fmt.Sprintf("/history/%d/rollback", h.store.View().Index), "").want(http.StatusOK)
		if got := h.issuerDNS(); got != before {
			t.Errorf("after the rollback: %+v, want %+v", got, before)
		}
		h.do(http.MethodPatch, "/issuers/le", `{"email":"ops@example.org"}`).want(http.StatusOK)
		h.do(http.MethodPatch, "/issuers/le", strings.Replace(patch, `"key"`, `"secret":null,"key"`, 1)).want(http.StatusOK)
	}
}

func TestIssuers_secretStaysWithProvider(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do(http.MethodPut, "/issuers/le", issuerWith(`{"webhook":"https://a.example/dns","secret":"hook"}`)).want(http.StatusCreated)
	h.do(http.MethodPatch, "/issuers/le", `{"dns":{"webhook":null,"provider":"cloudflare"}}`).at("/dns/secret", "cannot be reused")
	h.do(http.MethodPut, "/issuers/le", issuerWith(`{"provider":"cloudflare"}`)).at("/dns/secret", "is required")
	h.do(http.MethodPut, "/issuers/le", issuerWith(`{"provider":"cloudflare","secret":"Bearer token"}`)).at("/dns/secret", "only the API token")
	h.do(http.MethodPut, "/issuers/le", issuerWith(`{"provider":"cloudflare","secret":"token"}`)).want(http.StatusOK)
	before := h.issuerDNS()
	if h.do(http.MethodPut, "/issuers/le", issuerWith(`{"provider":"cloudflare"}`)).want(http.StatusOK); h.issuerDNS() != before {
		t.Errorf("after a PUT without the token: %+v, want %+v", h.issuerDNS(), before)
	}
	h.do(http.MethodPatch, "/issuers/le", `{"dns":{"provider":null,"webhook":"https://a.example/dns"}}`).at("/dns/secret", "cannot be reused")
	if h.do(http.MethodPut, "/issuers/le", issuerWith(`{"zone":"LB.example.com."}`)).want(http.StatusOK); h.issuerDNS() != (state.IssuerDNS{Zone: "lb.example.com"}) {
		t.Errorf("after switching to a zone: %+v", h.issuerDNS())
	}
}

func TestIssuers_credentialsInWebhookURL(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	const webhook, shown = "https://canary-user:canary-p%40ss@a.example/dns", "https://xxxxx@a.example/dns"
	with := func(url string) string { return issuerWith(`{"webhook":"` + url + `"}`) }
	hidden := func(r reply) reply {
		t.Helper()
		canaries{"credentials": "canary"}.absent(t, r.name, r.body+fmt.Sprint(r.header))
		return r
	}
	hidden(h.do(http.MethodPut, "/issuers/le", with("ftp://canary:canary@a.example"))).want(http.StatusBadRequest)
	h.do(http.MethodPut, "/issuers/le", with(shown)).at("/dns/webhook", "user name and password")
	hidden(h.do(http.MethodPut, "/issuers/le", with("https://canary@a.example/dns"))).want(http.StatusCreated)
	hidden(h.do(http.MethodPut, "/issuers/le", with(webhook))).want(http.StatusOK)
	if got := h.do(http.MethodGet, "/history?limit=1", "").body; !strings.Contains(got, `"fields":["/dns/webhook"]`) {
		t.Errorf("the history does not report the changed password: %s", got)
	}

	// Version 0.2.0 stored error messages with the full URL, including its credentials.
	h.write(state.VerbPut, state.KindCertificate, "c", `{"issuers":["le"],"names":["a.example"]}`)
	cert, _ := h.store.View().Certificate("c")
	failed := state.IssuanceState{Tries: 1, Error: "the webhook for DNS records: " + webhook + "/present answers 500"}
	if _, err := h.store.Do(t.Context(), state.Command{Type: state.TypeStates, Certificates: []state.IssuanceChange{{ID: "c", Was: cert.Issuance.Epoch, IssuanceState: failed}}}); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{
		"/issuers", "/certificates", "/health", "/history", "/history/diff?from=1", "/apply", "/snapshot",
		"/dashboard/export", "/dashboard/status", "/dashboard/rows?kind=issuer", "/dashboard/rows?kind=certificate",
	} {
		hidden(h.do(http.MethodGet, path, "")).want(http.StatusOK)
	}

	index := h.store.View().ConfigGen
	h.do(http.MethodPost, "/apply", h.do(http.MethodGet, "/apply", "").body).want(http.StatusOK)
	for _, w := range writesOf(state.KindIssuer, "le", with(shown), with(shown)) {
		hidden(h.do(w.method, w.path, w.body)).want(http.StatusOK)
	}
	for _, w := range writesOf(state.KindIssuer, "le", with("https://xxxxx@b.example/dns"), with("https://xxxxx@b.example/dns")) {
		hidden(h.do(w.method, w.path, w.body)).want(http.StatusBadRequest)
	}
	if got := h.issuerDNS().Webhook; got != webhook || h.store.View().ConfigGen != index {
		t.Errorf("writing back what was read changed the issuer: the webhook is %q", got)
	}
}

// Rolling back to a webhook that had no secret must not keep the later webhook's secret.
func TestIssuers_rollbackRemovesSecret(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do(http.MethodPut, "/issuers/le", issuerWith(`{"webhook":"https://a.example"}`)).want(http.StatusCreated)
	for _, later := range []string{`{"webhook":"https://b.example","secret":"x"}`, `{"server":"ns.example:53","key":"k","secret":"c2VjcmV0"}`} {
		h.do(http.MethodPut, "/issuers/le", issuerWith(later)).want(http.StatusOK)
		h.do(http.MethodPost, fmt.Sprintf("/history/%d/rollback", h.store.View().Index), "").want(http.StatusOK)
		if got, want := h.issuerDNS(), (state.IssuerDNS{Webhook: "https://a.example"}); got != want {
			t.Errorf("after the rollback of %s: %+v, want %+v", later, got, want)
		}
	}
}
