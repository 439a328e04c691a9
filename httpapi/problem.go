package httpapi

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/outcome"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// failure is an API error that originates in this package.
type failure struct {
	status int
	code   string
	detail string
	errs   []api.FieldError
	refs   []string
	allow  string // the Allow header, for 405

	challenge  string        // the WWW-Authenticate header, for 401 and 403
	socket     string        // for 401: the Unix socket on which no token is required
	retryAfter time.Duration // the Retry-After header, for 429

	notReady []string // for /readyz: why the node is not ready
}

// Error implements error.
func (f *failure) Error() string { return f.code + ": " + f.detail }

// invalid returns a 400 error.
func invalid(detail string, errs ...api.FieldError) error {
	return &failure{status: http.StatusBadRequest, code: api.CodeInvalid, detail: detail, errs: errs}
}

// errPanicked is reported to the client when a handler panics.
var errPanicked = errors.New("handler panicked")

// refusalStatus maps a refusal code to an HTTP status and API error code. It returns 0 for codes that no API request
// can cause.
func refusalStatus(code state.Code) (int, string) {
	switch code {
	case state.CodeInvalid:
		return http.StatusBadRequest, api.CodeInvalid
	case state.CodeNotFound:
		return http.StatusNotFound, api.CodeNotFound
	case state.CodeExists:
		return http.StatusConflict, api.CodeExists
	case state.CodeMismatch:
		return http.StatusPreconditionFailed, api.CodeMismatch
	case state.CodeInUse:
		return http.StatusConflict, api.CodeInUse
	case state.CodeReused:
		return http.StatusUnprocessableEntity, api.CodeReused
	case state.CodeForbidden:
		return http.StatusForbidden, api.CodeForbidden
	case state.CodeOwned:
		return http.StatusConflict, api.CodeOwned
	case state.CodeLeaseHeld:
		return http.StatusConflict, api.CodeLeaseHeld
	case state.CodeLeaseLost:
		return http.StatusConflict, api.CodeLeaseLost
	case state.CodeCluster:
	}
	return 0, ""
}

// problemOf maps an error to its HTTP status and API error code. If write is set, an unrecognized error is reported
// with an unknown outcome, because the change may have been applied.
func problemOf(err error, write bool) api.Problem {
	var fail *failure
	var refusal *state.Refusal
	var fields strictjson.Errors
	p := api.Problem{Outcome: api.OutcomeNotApplied, Detail: err.Error()}
	set := func(status int, code string) { p.Status, p.Code = status, code }
	switch {
	case errors.As(err, &fail):
		set(fail.status, fail.code)
		p.Detail, p.Errors, p.Refs = fail.detail, fail.errs, fail.refs
	case errors.As(err, &refusal) && isKnown(refusal.Code):
		set(refusalStatus(refusal.Code))
		p.Detail, p.Refs = refusal.Message, refusal.Refs
		for _, e := range refusal.Errors {
			fields = append(fields, strictjson.Error(e))
		}
	case errors.As(err, &fields):
		set(http.StatusBadRequest, api.CodeInvalid)
		p.Detail = "the body is not valid"
	case errors.Is(err, ErrUnknownNode), errors.Is(err, ErrUnknownKey):
		set(http.StatusNotFound, api.CodeNotFound)
	case errors.Is(err, ErrUnreachable):
		set(http.StatusGatewayTimeout, api.CodeNodeUnreachable)
		p.Outcome = api.OutcomeUnknown
	case errors.Is(err, ErrNotSafe):
		set(http.StatusConflict, api.CodeNotSafe)
	case errors.Is(err, ErrBusy):
		set(http.StatusServiceUnavailable, api.CodeBusy)
	case errors.Is(err, outcome.ErrBug):
		set(http.StatusInternalServerError, api.CodeInternal)
		p.Detail = "nothing was changed; " + err.Error()
	case errors.Is(err, outcome.ErrSuspended) && errors.Is(err, state.ErrOutcomeUnknown):
		set(http.StatusGatewayTimeout, api.CodeOutcomeUnknown)
		p.Outcome, p.Detail = api.OutcomeUnknown, err.Error()+"; run `lbctl status` for the fix"
	case errors.Is(err, outcome.ErrSuspended):
		set(http.StatusServiceUnavailable, api.CodeNotReady)
		p.Detail = "nothing was changed; " + err.Error() + "; run `lbctl status` for the fix"
	// Check for an unknown outcome before ErrNoLeader. If an error wraps both, it is safer to report that the write may
	// have been applied.
	case errors.Is(err, state.ErrOutcomeUnknown), write && isContext(err) && !errors.Is(err, state.ErrNoLeader):
		set(http.StatusGatewayTimeout, api.CodeOutcomeUnknown)
		p.Outcome = api.OutcomeUnknown
		p.Detail = "the change may or may not have been applied; to retry safely, repeat the request with the Idempotency-Key header set to this request_id"
	case errors.Is(err, state.ErrNoLeader):
		set(http.StatusServiceUnavailable, api.CodeNoLeader)
		p.Detail = "the cluster has no leader; nothing was changed, try again"
	case errors.Is(err, state.ErrStoreFull):
		set(http.StatusServiceUnavailable, api.CodeStoreFull)
		p.Detail = "nothing was changed; " + err.Error()
	case errors.Is(err, state.ErrTooLarge):
		set(http.StatusRequestEntityTooLarge, api.CodeTooLarge)
		p.Detail = "nothing was changed; " + err.Error()
	case errors.Is(err, state.ErrOldMember):
		set(http.StatusConflict, api.CodeOldMember)
		p.Detail = "nothing was changed; " + err.Error()
	default:
		set(http.StatusInternalServerError, api.CodeInternal)
		p.Detail = "internal error; search this node's log for the request_id to find the cause"
		if write {
			p.Outcome = api.OutcomeUnknown
		}
	}
	for _, e := range fields.Truncated() {
		p.Errors = append(p.Errors, api.FieldError(e))
	}
	return p
}

func isKnown(code state.Code) bool {
	status, _ := refusalStatus(code)
	return status != 0
}

func isContext(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// isWrite reports whether a request's method can change state.
func isWrite(r *http.Request) bool {
	return r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodOptions
}

// completeProblem fills in the fields that are common to all error responses. h holds the response headers.
func completeProblem(p api.Problem, h http.Header) api.Problem {
	p.Type, p.Title = "about:blank", http.StatusText(p.Status)
	p.RequestID = h.Get(api.HeaderRequestID)
	if p.Errors == nil {
		p.Errors = []api.FieldError{}
	}
	for i := range p.Errors { // a message may quote a URL that contains credentials
		p.Errors[i].Message = hideMisplacedURL(p.Errors[i].Pointer, hideUserinfo(p.Errors[i].Message))
	}
	if p.Refs == nil {
		p.Refs = []string{}
	}
	return p
}

// writeProblem writes err as a problem details response (RFC 9457).
func (s *Server) writeProblem(w http.ResponseWriter, r *http.Request, err error) {
	p := completeProblem(problemOf(err, isWrite(r)), w.Header())
	if p.Status == http.StatusInternalServerError {
		s.cfg.Logger.LogAttrs(r.Context(), slog.LevelError, "api request failed", slog.String("method", r.Method),
			slog.String("path", r.URL.EscapedPath()), slog.String("request_id", p.RequestID), slog.Any("error", err))
	}
	a := response{status: p.Status, body: p, contentType: api.ContentProblem, header: http.Header{}}
	if p.Status == http.StatusServiceUnavailable {
		a.header.Set("Retry-After", "1")
	}
	var fail *failure
	if errors.As(err, &fail) {
		if fail.challenge != "" {
			a.header.Set("WWW-Authenticate", fail.challenge)
		}
		if fail.socket != "" {
			a.header.Set(api.HeaderSocket, fail.socket)
		}
		if fail.retryAfter > 0 {
			a.header.Set("Retry-After", retryAfterSeconds(fail.retryAfter))
		}
		if fail.allow != "" {
			a.header.Set("Allow", fail.allow)
		}
		if fail.notReady != nil {
			a.body = api.NotReady{Problem: p, Reasons: fail.notReady}
		}
	}
	s.writeResponse(w, r, a)
}
