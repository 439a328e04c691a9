package httpapi_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/internal/oidctest"
	"github.com/lbnode/lbnode/proxy/oidc"
	"github.com/lbnode/lbnode/state"
)

const dashboardAddress = "https://lb.example.com/ui/"

// loginHarness is a server with the provider "company", whose groups admins, ops and staff have one role each.
type loginHarness struct {
	*harness
	provider *oidctest.Provider
	root     header // an admin token
	now      time.Time
	log      bytes.Buffer
}

func newLoginHarness(t *testing.T) *loginHarness {
	t.Helper()
	h := &loginHarness{provider: oidctest.New(t), now: time.Now()}
	h.harness = newHarness(t, h.configure)
	h.root = bearer(h.token("root", state.RoleAdmin, ""))
	h.addProvider("company")
	return h
}

func (h *loginHarness) configure(c *httpapi.Config) {
	c.Now = func() time.Time { return h.now }
	c.Logger = slog.New(slog.NewTextHandler(&h.log, nil))
}

func (h *loginHarness) addProvider(id string) {
	h.t.Helper()
	body := fmt.Sprintf(`{"issuer":%q,"client_id":%q,"client_secret":%q,
		"dashboard":{"admin":{"groups":["admins"]},"operator":{"groups":["ops"]},"viewer":{"groups":["staff"]}}}`,
		h.provider.Issuer, oidctest.ClientID, oidctest.ClientSecret)
	h.do(http.MethodPut, "/providers/"+id, body, h.root).want(http.StatusCreated)
}

func (h *loginHarness) patchProvider(patch string) {
	h.t.Helper()
	h.do(http.MethodPatch, "/providers/company", patch, h.root).want(http.StatusOK)
}

// callback holds the values that the page has after the provider's redirect.
type callback struct {
	redirectURI string
	query       url.Values
	secret      string
}

func (h *loginHarness) begin() callback {
	h.t.Helper()
	var start struct {
		URL, Secret string
		LogoutURL   string `json:"logout_url"`
	}
	h.do(http.MethodPost, "/dashboard/login", `{"provider":"company","redirect_uri":"`+dashboardAddress+`"}`).want(http.StatusOK).into(&start)
	back, err := h.provider.Authorize(start.URL)
	if err != nil {
		h.t.Fatal(err)
	}
	return callback{dashboardAddress, back.Query(), start.Secret}
}

func (c callback) finish(h *harness) reply {
	h.t.Helper()
	body, err := json.Marshal(map[string]string{"redirect_uri": c.redirectURI, "query": c.query.Encode(), "secret": c.secret})
	if err != nil {
		h.t.Fatal(err)
	}
	return h.do(http.MethodPost, "/dashboard/session", string(body))
}

func (c callback) token(h *harness) string {
	h.t.Helper()
	var session struct {
		Token     string
		Provider  string
		ExpiresIn int `json:"expires_in"`
	}
	r := c.finish(h).want(http.StatusOK).into(&session)
	if cookie := r.header.Get("Set-Cookie"); cookie != "" {
		h.t.Errorf("the API set the cookie %s", cookie)
	}
	return session.Token
}

// logIn returns the token of a member of the given groups.
func (h *loginHarness) logIn(groups ...string) string {
	h.t.Helper()
	h.provider.Set(func(s *oidctest.Settings) { s.User["groups"] = groups })
	return h.begin().token(h.harness)
}

func (h *harness) wantRole(token string, role state.Role) {
	h.t.Helper()
	var who api.Identity
	h.do(http.MethodGet, "/whoami", "", bearer(token)).want(http.StatusOK).into(&who)
	if who.Role != string(role) || who.Actor != "user/ada@example.com" {
		h.t.Errorf("whoami = %+v, want ada@example.com as %s", who, role)
	}
}

func TestSession_roleFollowsTheRules(t *testing.T) {
	t.Parallel()
	h := newLoginHarness(t)
	viewer := h.logIn("staff")
	h.wantRole(viewer, state.RoleViewer)
	h.do(http.MethodPut, "/pools/p", `{}`, bearer(viewer)).problem(http.StatusForbidden, api.CodeForbidden)

	many := []string{"staff"}
	for i := range 200 {
		many = append(many, fmt.Sprint("a group with a long name, number ", i))
	}
	token := h.logIn(append(many, "admins")...)
	h.wantRole(token, state.RoleAdmin)
	h.patchProvider(`{"dashboard":{"admin":null,"operator":{"emails":["ada@example.com"]}}}`)
	h.wantRole(token, state.RoleOperator)
}

func TestSession_namesThePerson(t *testing.T) {
	t.Parallel()
	h := newLoginHarness(t)
	token := h.logIn("ops")
	h.do(http.MethodPut, "/pools/p", `{}`, bearer(token)).want(http.StatusCreated)
	history := h.do(http.MethodGet, "/history", "", bearer(token)).want(http.StatusOK)
	var changes []api.Change
	if history.into(&changes); changes[0].Actor != "user/ada@example.com" {
		t.Errorf("the history names %q", changes[0].Actor)
	}
	if !strings.Contains(h.log.String(), `"dashboard login" actor=user/ada@example.com role=operator`) {
		t.Errorf("the log lacks the login:\n%s", &h.log)
	}
	h.do(http.MethodGet, "/whoami", "", bearer(token+"x")).want(http.StatusUnauthorized)
	for _, secret := range []string{token[len(token)-30:], oidctest.ClientSecret} {
		if strings.Contains(history.body+h.log.String(), secret) {
			t.Errorf("the history or the log contains %s", secret)
		}
	}
}

func TestSession_needsNoWriteAndNoParticularNode(t *testing.T) {
	t.Parallel()
	h := newLoginHarness(t)
	other := newHarness(t, h.configure, func(c *httpapi.Config) { c.Store = h.store })
	before := h.store.View().Index
	token := h.begin().token(other)
	h.provider.Set(func(s *oidctest.Settings) { s.Down = true })
	h.wantRole(token, state.RoleViewer)
	other.wantRole(token, state.RoleViewer)
	if after := h.store.View().Index; after != before {
		t.Errorf("the login moved the index from %d to %d", before, after)
	}
}

func TestSession_rejectsTokens(t *testing.T) {
	t.Parallel()
	// part replaces the provider (0), the expiry (1) or the sealed text (2) of a token.
	part := func(token string, i int, text string) header {
		parts := strings.Split(token, "~")
		parts[i] = text
		return bearer(strings.Join(parts, "~"))
	}
	after := func(event func(*loginHarness)) func(*loginHarness, string) header {
		return func(h *loginHarness, token string) header {
			event(h)
			return bearer(token)
		}
	}
	patched := func(patch string) func(*loginHarness, string) header {
		return after(func(h *loginHarness) { h.patchProvider(patch) })
	}
	for _, tt := range []struct {
		name   string
		send   func(h *loginHarness, token string) header
		detail string
	}{
		{"expired", after(func(h *loginHarness) { h.now = h.now.Add(time.Hour) }), "has expired"},
		{"shorter lifetime", after(func(h *loginHarness) {
			h.patchProvider(`{"session_lifetime":"10m"}`)
			h.now = h.now.Add(11 * time.Minute)
		}), "sign in again"},
		{"sessions ended", patched(endSessions), "was ended"},
		{"other client", patched(`{"client_id":"other","client_secret":"other"}`), "was ended"},
		{"rule changed", patched(`{"dashboard":{"viewer":{"groups":["others"]}}}`), "no longer gives ada@example.com a role"},
		{"dashboard closed", patched(`{"dashboard":null}`), "no longer gives"},
		{"provider removed", after(func(h *loginHarness) {
			h.do(http.MethodDelete, "/providers/company", "", h.root).want(http.StatusNoContent)
		}), "was removed"},
		{"provider added again", after(func(h *loginHarness) {
			h.do(http.MethodDelete, "/providers/company", "", h.root).want(http.StatusNoContent)
			h.addProvider("company")
		}), "was ended"},
		{"other provider", func(h *loginHarness, token string) header {
			h.addProvider("second")
			return part(token, 0, "lbs_second")
		}, "was ended"},
		{"other cluster", func(h *loginHarness, _ string) header { return bearer(newLoginHarness(h.t).logIn("admins")) }, "another cluster"},
		{"later expiry", func(_ *loginHarness, token string) header { return part(token, 1, "99999999999") }, "was ended"},
		{"no expiry", func(_ *loginHarness, token string) header { return part(token, 1, "") }, "not an lbnode token"},
		{"state as token", func(h *loginHarness, token string) header { return part(token, 2, h.begin().query.Get("state")) }, "sign in again"},
		{"truncated", func(_ *loginHarness, token string) header { return bearer(token[:len(token)-4]) }, "was ended"},
		{"only the prefix", func(*loginHarness, string) header { return bearer("lbs_") }, "not an lbnode token"},
		{"in a cookie", func(_ *loginHarness, token string) header { return header("Cookie: lbnode-token=" + token) }, "a token is required"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			h := newLoginHarness(t)
			token := h.logIn("staff")
			h.wantRole(token, state.RoleViewer)
			p := h.do(http.MethodGet, "/whoami", "", tt.send(h, token)).problem(http.StatusUnauthorized, api.CodeUnauthorized)
			if !strings.Contains(p.Detail, tt.detail) {
				t.Errorf("detail = %q, want %q", p.Detail, tt.detail)
			}
			h.do(http.MethodGet, "/whoami", "", h.root).want(http.StatusOK)
		})
	}
}

func TestSession_rejectsLogins(t *testing.T) {
	t.Parallel()
	claim := func(name string, value any) func(*oidctest.Settings) {
		return func(s *oidctest.Settings) { s.EditIDToken = func(c oidctest.Claims) { c[name] = value } }
	}
	for _, tt := range []struct {
		name     string
		provider func(*oidctest.Settings)
		edit     func(*loginHarness, *callback)
		detail   string
	}{
		{name: "no secret", detail: "another browser", edit: func(_ *loginHarness, c *callback) { c.secret = "" }},
		{name: "secret of another login", detail: "another browser", edit: func(h *loginHarness, c *callback) { c.secret = h.begin().secret }},
		{name: "code of another login", detail: "rejected the login's code", edit: func(h *loginHarness, c *callback) { c.query["code"] = h.begin().query["code"] }},
		{name: "no state", detail: "not started", edit: func(_ *loginHarness, c *callback) { c.query.Del("state") }},
		{name: "altered state", detail: "not started", edit: func(_ *loginHarness, c *callback) { c.query.Set("state", c.query.Get("state")+"AAAA") }},
		{name: "other cluster", detail: "not started", edit: func(h *loginHarness, c *callback) { *c = newLoginHarness(h.t).begin() }},
		{name: "other dashboard", detail: "not started", edit: func(_ *loginHarness, c *callback) { c.redirectURI = "https://other.example.com/ui/" }},
		{name: "address of a site", detail: "/redirect_uri", edit: func(_ *loginHarness, c *callback) { c.redirectURI = "https://lb.example.com/.lbnode/callback" }},
		{name: "expired", detail: "too long", edit: func(h *loginHarness, _ *callback) { h.now = h.now.Add(59 * time.Minute) }},
		{name: "repeated", detail: "already been used", edit: func(h *loginHarness, c *callback) { c.token(h.harness) }},
		{name: "repeated on another node", detail: "rejected the login's code", edit: func(h *loginHarness, c *callback) {
			c.token(newHarness(h.t, h.configure, func(c *httpapi.Config) { c.Store = h.store }))
		}},
		{name: "sessions ended", detail: "no longer valid", edit: func(h *loginHarness, _ *callback) { h.patchProvider(endSessions) }},
		{name: "dashboard closed", detail: "no access", edit: func(h *loginHarness, _ *callback) { h.patchProvider(`{"dashboard":null}`) }},
		{name: "provider down", detail: "not available", edit: func(h *loginHarness, _ *callback) { h.provider.Set(func(s *oidctest.Settings) { s.Down = true }) }},
		{name: "no role", provider: func(s *oidctest.Settings) { s.User["groups"] = []string{"guests"} }, detail: "ada@example.com"},
		{name: "denied", detail: "access_denied", provider: func(s *oidctest.Settings) { s.Deny = "access_denied" }},
		{name: "wrong client secret", provider: func(s *oidctest.Settings) { s.Secret = "other" }, detail: "secret"},
		{name: "wrong clock", provider: func(s *oidctest.Settings) { s.Now = func() time.Time { return time.Now().Add(-3 * time.Hour) } }, detail: "clock"},
		{name: "foreign key", detail: "signature", provider: func(s *oidctest.Settings) { s.Signing = oidctest.ForeignKey }},
		{name: "unsigned", detail: "not a signed", provider: func(s *oidctest.Settings) { s.Signing = oidctest.Unsigned }},
		{name: "other audience", detail: "audience", provider: claim("aud", "other")},
		{name: "other issuer", detail: "wrong issuer", provider: claim("iss", "https://other.example.com")},
		{name: "other nonce", detail: "another login", provider: claim("nonce", "other")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			h := newLoginHarness(t)
			if tt.provider != nil {
				h.provider.Set(tt.provider)
			}
			c := h.begin()
			if tt.edit != nil {
				tt.edit(h, &c)
			}
			r := c.finish(h.harness)
			rejected := r.status >= http.StatusBadRequest && r.status != http.StatusInternalServerError
			if !rejected || !strings.Contains(r.body, tt.detail) || strings.Contains(r.body, oidctest.ClientSecret) {
				t.Errorf("got %d %s, want a rejection with %q", r.status, r.body, tt.detail)
			}
		})
	}
}

func TestSession_beginsOnlyForTheDashboard(t *testing.T) {
	t.Parallel()
	h := newLoginHarness(t)
	begin := func(address string) reply {
		return h.do(http.MethodPost, "/dashboard/login", fmt.Sprintf(`{"provider":"company","redirect_uri":%q}`, address))
	}
	for _, address := range []string{"", "/ui/", "javascript://a/ui/", "https://a.example.com/.lbnode/callback", "https://a.example.com/?/ui/", "https://a.example.com/#/ui/", "https://a@example.com/ui/", "https://ui/"} {
		begin(address).want(http.StatusBadRequest).at("/redirect_uri", "the dashboard's address")
	}
	begin("http://127.0.0.1:9080/prefix/ui/").want(http.StatusOK)

	h.addProvider("second")
	h.patchProvider(`{"dashboard":null}`)
	begin(dashboardAddress).problem(http.StatusNotFound, api.CodeNotFound)
	if r := h.do(http.MethodGet, "/dashboard/providers", "").want(http.StatusOK); strings.TrimSpace(r.body) != `{"providers":["second"]}` {
		t.Errorf("the sign-in page offers %s", r.body)
	}
}

const endSessions = `{"session_key":"a new key that ends all sessions"}`

// No request of a session creates access that would remain after the person's removal.
func TestSession_createsNoLastingAccess(t *testing.T) {
	t.Parallel()
	h := newLoginHarness(t)
	admin := bearer(h.logIn("admins"))
	h.token("old", state.RoleAdmin, "")
	h.do(http.MethodDelete, "/tokens/old", "", admin).want(http.StatusNoContent)
	deletion := h.store.View().Index

	const rule = `{"dashboard":{"admin":{"emails":["private@example.org"]}}}`
	own := fmt.Sprintf(`{"id":"own","issuer":%q,"client_id":"c","client_secret":"s"}`, h.provider.Issuer)
	for _, r := range []struct{ method, path, body string }{
		{http.MethodPost, "/tokens", `{"id":"mine","role":"viewer"}`},
		{http.MethodPost, "/tokens/root/rotate", ""},
		{http.MethodPatch, "/tokens/root", `{"expires_at":"2100-01-01T00:00:00Z"}`},
		{http.MethodPost, fmt.Sprintf("/history/%d/rollback", deletion), ""},
		{http.MethodPost, "/providers", own},
		{http.MethodPatch, "/providers/company", rule},
		{http.MethodPatch, "/providers/company", endSessions},
		{http.MethodDelete, "/tokens/root?force=true", ""},
		{http.MethodPost, "/txn", `{"ops":[{"op":"patch","kind":"provider","id":"company","value":` + rule + `}]}`},
		{http.MethodPost, "/apply", `{"providers":[` + own + `]}`},
		{http.MethodPost, "/cluster/invitations", ""},
		{http.MethodPost, "/cluster/keys", ""},
		{http.MethodPut, "/snapshot", ""},
	} {
		p := h.do(r.method, r.path, r.body, admin).problem(http.StatusForbidden, api.CodeForbidden)
		if !strings.Contains(p.Detail, "use an admin token") {
			t.Errorf("%s %s: detail = %q, want the fix", r.method, r.path, p.Detail)
		}
	}
	if index := h.store.View().Index; index != deletion {
		t.Errorf("the requests moved the index from %d to %d", deletion, index)
	}

	h.do(http.MethodDelete, "/providers/company", "", admin).want(http.StatusNoContent)
	h.do(http.MethodGet, "/whoami", "", admin).want(http.StatusUnauthorized)
}

func TestSession_staysEnded(t *testing.T) {
	t.Parallel()
	rollBack := func(h *loginHarness, _ string) {
		h.do(http.MethodPost, fmt.Sprintf("/history/%d/rollback", h.store.View().Index), "", h.root).want(http.StatusOK)
	}
	restore := func(h *loginHarness, backup string) {
		h.do(http.MethodPut, "/snapshot", backup, h.root, noType, ofBackup).want(http.StatusOK)
	}
	end := func(h *loginHarness) { h.patchProvider(endSessions) }
	remove := func(h *loginHarness) {
		h.do(http.MethodDelete, "/providers/company", "", h.root).want(http.StatusNoContent)
	}
	const earlierKey = `{"session_key":"the value in an older file"}`
	for _, tt := range []struct {
		name string
		end  func(*loginHarness)
		undo func(h *loginHarness, backup string)
	}{
		{"rollback", end, rollBack},
		{"restore", end, restore},
		{"earlier key", end, func(h *loginHarness, _ string) { h.patchProvider(earlierKey) }},
		{"rollback of a removal", remove, rollBack},
		{"restore after a removal", remove, restore},
		{"rollback of another client", func(h *loginHarness) { h.patchProvider(`{"client_id":"other"}`) }, rollBack},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			h := newLoginHarness(t)
			h.patchProvider(earlierKey)
			token := h.logIn("staff")
			backup := h.do(http.MethodGet, "/snapshot", "", h.root).want(http.StatusOK).body
			h.patchProvider(`{"session_lifetime":"2h"}`)
			tt.undo(h, backup)
			h.wantRole(token, state.RoleViewer) // the undo of another change ends no session

			tt.end(h)
			tt.undo(h, backup)
			h.do(http.MethodGet, "/whoami", "", bearer(token)).want(http.StatusUnauthorized)
			h.wantRole(h.logIn("staff"), state.RoleViewer)
		})
	}
}

func TestSession_outlastsRestoreWithKeyFile(t *testing.T) {
	t.Parallel()
	h := newLoginHarness(t)
	token := h.logIn("staff")
	saved := h.do(http.MethodGet, "/snapshot", "", h.root).want(http.StatusOK).body
	h.patchProvider(`{"session_lifetime":"2h"}`)
	h.do(http.MethodPut, "/snapshot", decrypted(t, saved), h.root, noType, ofBackup).want(http.StatusOK)
	h.wantRole(token, state.RoleViewer)

	h.patchProvider(endSessions)
	h.do(http.MethodPut, "/snapshot", decrypted(t, saved), h.root, noType, ofBackup).want(http.StatusOK)
	h.do(http.MethodGet, "/whoami", "", bearer(token)).want(http.StatusUnauthorized)
}

func TestSession_callerCannotChooseTheKey(t *testing.T) {
	t.Parallel()
	h := &loginHarness{provider: oidctest.New(t), now: time.Now()}
	var cfg httpapi.Config
	h.harness = newHarness(t, h.configure, func(c *httpapi.Config) { cfg = *c })
	h.root = bearer(h.token("root", state.RoleAdmin, ""))
	h.addProvider("company")
	keyring, _ := cfg.Backups.Box()
	keyAfter := func(patch string) string {
		h.patchProvider(patch)
		p, _ := h.store.View().Provider("company")
		key, err := oidc.OpenSecret(keyring, p.ID, "session_key", p.SessionKey)
		if err != nil {
			t.Fatal(err)
		}
		return key
	}
	first := keyAfter(endSessions)
	if keyAfter(endSessions) != first {
		t.Error("repeating a value replaces the key")
	}
	keyAfter(`{"session_key":"a value in between"}`)
	if keyAfter(endSessions) == first {
		t.Error("the caller's value determines the key")
	}
}
