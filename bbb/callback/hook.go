package callback

import (
	"bytes"
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/state"
)

// event synchronously forwards a bbb-webhooks event to the tenant and reports the result to the server. The server
// already orders and retries events, so they are not written to the replicated log.
func (p *Proxy) event(w http.ResponseWriter, r *http.Request, v *state.View, f *state.Frontend, t target, body []byte) {
	h, ok := v.Hook(t.Frontend, t.Hook)
	if n, _ := strconv.ParseUint(t.Hook, 10, 64); !ok && n > v.Index {
		http.Error(w, "the hook has not been replicated to this node yet", http.StatusServiceUnavailable)
		return
	}
	if !ok { // the tenant deleted the hook, but it is still registered on the server
		w.WriteHeader(http.StatusOK)
		return
	}
	form, err := url.ParseQuery(string(body))
	if err != nil {
		http.Error(w, "the body is not a valid form", http.StatusBadRequest)
		return
	}
	style, ok := styleOf(r, hookURL(f, h, t.MeetingID), form, p.Former.Accepted(v, p.Now()))
	if !ok {
		http.Error(w, errUnsigned.Error(), http.StatusUnauthorized)
		return
	}
	for _, values := range form {
		for i := range values {
			values[i] = tenantIDs(values[i])
		}
	}
	if via, err := url.Parse(h.Via); err == nil && form.Has("domain") {
		form.Set("domain", via.Hostname()) // show the tenant the cluster's host name, not the BigBlueButton server's
	}
	status, err := p.forwardEvent(r.Context(), f, h, form, style)
	switch Decide(status) {
	case Delivered, Gone:
		w.WriteHeader(http.StatusOK)
	case Wrong:
		http.Error(w, "the receiver rejected all of the tenant's secrets", http.StatusUnauthorized)
	default:
		p.Log.Info("cannot deliver a hook event; the server will retry", "frontend", f.ID, "hook", h.ID, "error", err)
		http.Error(w, "the receiver did not accept the event", http.StatusBadGateway)
	}
}

// forwardEvent sends a webhook event to the tenant, using the same authentication scheme that the server used. It tries
// each of the tenant's secrets until one is accepted.
func (p *Proxy) forwardEvent(ctx context.Context, f *state.Frontend, h *state.Hook, form url.Values, style hookStyle) (status int, err error) {
	client := newClient(p.Transport)
	for _, secret := range f.AllSecrets() {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, style.target(h.CallbackURL, form, secret), strings.NewReader(form.Encode()))
		if err != nil {
			return 0, err
		}
		req.Header.Set("Content-Type", formType)
		req.Header.Set("User-Agent", "lbnode-callback")
		if style.bearer {
			req.Header.Set("Authorization", "Bearer "+secret)
		}
		resp, err := client.Do(req)
		if err != nil {
			if u, ok := errors.AsType[*url.Error](err); ok {
				err = u.Err
			}
			return 0, err
		}
		_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, maxAnswer))
		resp.Body.Close()
		if status = resp.StatusCode; Decide(status) != Wrong {
			return status, fmt.Errorf("the receiver returned status %d", status)
		}
	}
	return status, err
}

// hookStyle describes how a version of bbb-webhooks authenticates its events. Events are forwarded to tenants in the
// same style.
type hookStyle struct {
	bearer bool // the secret is sent as a bearer token
	hash   sign.Algorithm
	fields []string // form fields covered by the checksum; empty for bbb-webhooks 3 and later
}

// styles returns the form fields that each bbb-webhooks version signs, newest version first.
func styles() [][]string {
	return [][]string{nil, {"event", "timestamp", "domain"}, {"event", "timestamp"}}
}

// styleOf verifies a webhook event against the servers' secrets and returns the authentication scheme that the event
// used.
func styleOf(r *http.Request, called string, form url.Values, secrets []string) (hookStyle, bool) {
	same := func(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
	token, bearer := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	sum := r.URL.Query().Get("checksum")
	hash := sign.OfLength(len(sum))
	for _, secret := range secrets {
		if secret == "" {
			continue
		}
		if bearer && same(token, secret) {
			return hookStyle{bearer: true}, true
		}
		for _, fields := range styles() {
			s := hookStyle{hash: hash, fields: fields}
			if hash != 0 && same(sum, s.sum(called, form, secret)) {
				return s, true
			}
		}
	}
	return hookStyle{}, false
}

func (s hookStyle) sum(called string, form url.Values, secret string) string {
	return s.hash.Sum(called, s.data(form), secret)
}

// data encodes the signed form fields the way JavaScript's JSON.stringify does.
func (s hookStyle) data(form url.Values) string {
	var b strings.Builder
	for i, name := range s.fields {
		value := form.Get(name)
		if _, err := strconv.ParseUint(value, 10, 64); err != nil { // numeric values such as the timestamp are not quoted
			value = jsString(value)
		}
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(`"` + name + `":` + value)
	}
	return "{" + b.String() + "}"
}

func jsString(s string) string {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if enc.Encode(s) != nil {
		return `""`
	}
	return strings.NewReplacer(`\u2028`, "\u2028", `\u2029`, "\u2029").Replace(strings.TrimSpace(b.String()))
}

// target returns the URL to which an event is forwarded. It appends a checksum unless s authenticates with a bearer
// token.
func (s hookStyle) target(callbackURL string, form url.Values, secret string) string {
	if s.bearer {
		return callbackURL
	}
	sep := "?"
	if strings.Contains(callbackURL, "?") {
		sep = "&"
	}
	return callbackURL + sep + "checksum=" + s.sum(callbackURL, form, secret)
}
