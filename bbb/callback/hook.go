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

// event passes an event of bbb-webhooks on to the tenant at once, and the receiver's answer back: the server keeps events
// in order and repeats what was not taken, and nothing of people's coming and going enters the log.
func (p *Proxy) event(w http.ResponseWriter, r *http.Request, v *state.View, f *state.Frontend, t target, body []byte) {
	h, ok := v.Hook(t.Frontend, t.Hook)
	if n, _ := strconv.ParseUint(t.Hook, 10, 64); !ok && n > v.Index {
		http.Error(w, "this node has not heard of the hook yet", http.StatusServiceUnavailable)
		return
	}
	if !ok { // the tenant has taken it back, and the server does not know
		w.WriteHeader(http.StatusOK)
		return
	}
	form, err := url.ParseQuery(string(body))
	if err != nil {
		http.Error(w, "the body is no form", http.StatusBadRequest)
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
		form.Set("domain", via.Hostname()) // to the tenant we are the server
	}
	status, err := p.passOn(r.Context(), f, h, form, style)
	switch Decide(status) {
	case Delivered, Gone:
		w.WriteHeader(http.StatusOK)
	case Wrong:
		http.Error(w, "the receiver accepts none of the tenant's secrets", http.StatusUnauthorized)
	default:
		p.Log.Info("the receiver of a hook does not take an event; the server will repeat it", "frontend", f.ID, "hook", h.ID, "error", err)
		http.Error(w, "the receiver does not take it", http.StatusBadGateway)
	}
}

// passOn sends an event, signed as the server has signed it but with the tenant's secrets, until one is accepted.
func (p *Proxy) passOn(ctx context.Context, f *state.Frontend, h *state.Hook, form url.Values, style hookStyle) (status int, err error) {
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
			return status, fmt.Errorf("the receiver answers %d", status)
		}
	}
	return status, err
}

// hookStyle is how a version of bbb-webhooks shows whom an event is from. Tenants get the same, as from a server of
// their own.
type hookStyle struct {
	bearer bool // the secret itself in the Authorization header
	hash   sign.Algorithm
	fields []string // of the form, whose JSON is signed with the URL; none from version 3 on
}

// styles are those of checksums, the newest first.
func styles() [][]string {
	return [][]string{nil, {"event", "timestamp", "domain"}, {"event", "timestamp"}}
}

// styleOf finds the style in which one of the servers' secrets has signed an event.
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

// data is the form as JavaScript writes an object with its fields.
func (s hookStyle) data(form url.Values) string {
	var b strings.Builder
	for i, name := range s.fields {
		value := form.Get(name)
		if _, err := strconv.ParseUint(value, 10, 64); err != nil { // a time is a number there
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

// target is the receiver's URL with the checksum, if there is one.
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
