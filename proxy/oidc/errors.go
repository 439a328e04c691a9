package oidc

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
)

// The codes of errors.
const (
	CodeInvalid     = "login_invalid"     // the login is expired, repeated or forged; a new one may succeed
	CodeDenied      = "login_denied"      // the provider or a rule does not admit the user
	CodeUnavailable = "login_unavailable" // the operator must act, or the provider must recover
)

// failureLifetime is how long a failure is reported if no login succeeds.
const failureLifetime = 15 * time.Minute

// Error describes why a login failed.
type Error struct {
	Status int
	Code   string
	Text   string // sentences that any user may see
	Cause  error  // details for the log; may be nil

	problem, fix string       // set if the operator must act
	refuted      *atomic.Bool // if not nil, becomes true when another user shows that the operator need not act
}

// Error implements error.
func (e *Error) Error() string {
	if e.Cause == nil {
		return e.Text
	}
	return e.Text + " Cause: " + e.Cause.Error()
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

func (e *Error) isRefuted() bool { return e.refuted != nil && e.refuted.Load() }

// ErrorOf returns err as an [*Error].
func ErrorOf(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	return &Error{Status: http.StatusServiceUnavailable, Code: CodeUnavailable, Text: "The login was interrupted.", Cause: err}
}

func invalidLogin(text string) *Error {
	return &Error{Status: http.StatusBadRequest, Code: CodeInvalid, Text: text}
}

// operatorError returns an error that the user cannot resolve.
func operatorError(status int, problem, fix string, cause error) *Error {
	text := fmt.Sprintf("The login failed, because %s. For the operator: %s.", problem, fix)
	return &Error{Status: status, Code: CodeUnavailable, Text: text, Cause: cause, problem: problem, fix: fix}
}

// unreachable returns the error for a request to the provider that got no usable response.
func (p *Provider) unreachable(cause error) *Error {
	fix := fmt.Sprintf("make the provider reachable from the nodes, or correct it with `lbctl set provider %s --issuer URL`", p.Spec.ID)
	return operatorError(http.StatusServiceUnavailable, "the provider is not available", fix, cause)
}

// quote returns a provider's text in a form that is safe in a message.
func (p *Provider) quote(text string) string {
	return clip(strings.ReplaceAll(text, p.secret, "[secret]"))
}

// clip shortens a text to one line of a few hundred bytes.
func clip(text string) string {
	printable := func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}
	return fmt.Sprintf("%.300s", strings.Map(printable, text))
}

// Failure describes why logins at a provider fail on this node.
type Failure struct {
	Provider     string
	Since        time.Time
	Problem, Fix string
}

// health remembers a provider's last failure. It gets only the errors that a client cannot provoke at will.
type health struct {
	mu          sync.Mutex // guards the fields below
	err         *Error
	since, last time.Time
	logged      time.Time
}

// report records a failure for [Providers.Failures], and returns it.
func (p *Provider) report(e *Error) *Error {
	now := p.all.cfg.Now()
	h := p.health
	h.mu.Lock()
	defer h.mu.Unlock()
	isNew := h.err == nil || h.err.problem != e.problem || now.Sub(h.last) > failureLifetime
	if isNew {
		h.since = now
	}
	h.err = e
	h.last = now
	if isNew || now.Sub(h.logged) >= time.Minute {
		h.logged = now
		p.all.cfg.Log.Warn("logins fail", "provider", p.Spec.ID, "problem", e.problem, "fix", e.fix, "error", e.Cause)
	}
	return e
}

func (h *health) succeeded() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.err = nil
}

// recovered forgets the failure e, unless another one has followed it.
func (h *health) recovered(e *Error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err == e {
		h.err = nil
	}
}

func (h *health) failure(now time.Time) (*Error, time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err == nil || h.err.isRefuted() || now.Sub(h.last) > failureLifetime {
		return nil, time.Time{}
	}
	return h.err, h.since
}

// Failures returns the providers whose last login on this node failed for a reason that the operator must fix.
func (ps *Providers) Failures() (out []Failure) {
	for _, p := range ps.All() {
		e, since := p.health.failure(ps.cfg.Now())
		if p.broken != nil {
			e = p.broken
		}
		if e == nil {
			continue
		}
		f := Failure{Provider: p.Spec.ID, Since: since, Problem: e.problem, Fix: e.fix}
		if e.Cause != nil {
			f.Problem += ": " + e.Cause.Error()
		}
		out = append(out, f)
	}
	return out
}
