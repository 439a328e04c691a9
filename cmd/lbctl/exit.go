package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

// Exit codes. Scripts depend on these values.
const (
	exitDone      = 0
	exitOther     = 1
	exitUsage     = 2
	exitNotFound  = 3
	exitConflict  = 4
	exitAuth      = 5
	exitNoLeader  = 6
	exitUnknown   = 7 // the outcome is unknown, or --wait timed out
	exitInvalid   = 8
	exitHarmful   = 9 // clients got much worse responses after the change
	exitUnchanged = 64
)

var (
	// errUnchanged means that the command had nothing to change. The message has already been printed.
	errUnchanged = errors.New("nothing to change")
	// errDry means that a request was printed instead of sent.
	errDry = errors.New("dry run")
	// errIncomplete means that --wait timed out. The message has already been printed.
	errIncomplete = errors.New("wait incomplete")
)

// usageError is an error in the command line.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

func usagef(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

// hintedError is an error with a command-specific suggestion for fixing it.
type hintedError struct {
	error
	hint string
}

func (e *hintedError) Unwrap() error { return e.error }

// invalidError returns a validation error that lbctl detected locally, in the same format as the API's errors.
func invalidError(detail string, errs ...api.FieldError) error {
	return &localProblem{api.Problem{
		Type: "about:blank", Title: http.StatusText(http.StatusBadRequest), Status: http.StatusBadRequest,
		Detail: detail, Code: api.CodeInvalid, Errors: errs, Refs: []string{}, Outcome: api.OutcomeNotApplied,
	}}
}

// notFoundError returns an error for an object that is missing from a list, in the same format as the API's errors.
func notFoundError(kind, id string) error {
	return &localProblem{api.Problem{
		Type: "about:blank", Title: http.StatusText(http.StatusNotFound), Status: http.StatusNotFound,
		Detail: fmt.Sprintf("there is no %s %q", kind, id), Code: api.CodeNotFound, Outcome: api.OutcomeNotApplied,
	}}
}

// localProblem is an API-style problem that lbctl detected without contacting a node.
type localProblem struct{ p api.Problem }

func (e *localProblem) Error() string { return e.p.Error() }

// exitCode maps an error to an exit code. For a multiError, the first error other than errUnchanged determines the
// code.
func exitCode(err error) int {
	var usage *usageError
	var local *localProblem
	switch {
	case err == nil:
		return exitDone
	case errors.As(err, &usage):
		return exitUsage
	case errors.As(err, &local) && local.p.Code == api.CodeNotFound:
		return exitNotFound
	case errors.As(err, &local) && local.p.Code == api.CodeInUse:
		return exitConflict
	case errors.As(err, &local):
		return exitInvalid
	}
	if several, ok := err.(multiError); ok { //nolint:errorlint // only the outermost is a list of objects
		return several.exitCode()
	}
	for _, c := range []struct {
		is   error
		code int
	}{
		{errDry, exitDone},
		{errUnchanged, exitUnchanged},
		{errIncomplete, exitUnknown},
		{errHarmful, exitHarmful},
		{errWarnings, exitConflict},
		{client.ErrNotFound, exitNotFound},
		{client.ErrConflict, exitConflict},
		{client.ErrUnauthorized, exitAuth},
		{client.ErrNoLeader, exitNoLeader},
		{client.ErrOutcomeUnknown, exitUnknown},
		{client.ErrInvalid, exitInvalid},
	} {
		if errors.Is(err, c.is) {
			return c.code
		}
	}
	return exitOther
}

// multiError holds one result per object for a command that acts on several objects. Entries are nil on success.
type multiError []error

// Error implements error.
func (m multiError) Error() string { return errors.Join(m...).Error() }

func (m multiError) exitCode() int {
	unchanged := 0
	for _, err := range m {
		switch code := exitCode(err); code {
		case exitDone:
		case exitUnchanged:
			unchanged++
		default:
			return code
		}
	}
	if unchanged > 0 && unchanged == len(m) {
		return exitUnchanged
	}
	return exitDone
}

// report prints an error to standard error: one line per invalid field, or the problem document with -o json.
func (a *app) report(err error) {
	if several, ok := err.(multiError); ok { //nolint:errorlint // as in exitCode
		for _, err := range several {
			a.report(err)
		}
		return
	}
	switch {
	case err == nil, errors.Is(err, errDry), errors.Is(err, errUnchanged), errors.Is(err, errIncomplete), errors.Is(err, errFound), errors.Is(err, errHarmful):
		return
	}
	p, ok := problemOf(err)
	if ok && a.output == formatJSON {
		if b, err := json.MarshalIndent(p, "", "  "); err == nil {
			fmt.Fprintf(a.stderr, "%s\n", b)
			return
		}
	}
	if len(p.Errors) == 0 {
		a.notef("%s", sanitize(err.Error()))
	}
	for _, e := range p.Errors {
		a.notef("%s", sanitize(formatFieldError(a.cmd, e)))
	}
	if hint := hintFor(err); hint != "" {
		a.notef("%s", hint)
	}
}

func problemOf(err error) (api.Problem, bool) {
	var local *localProblem
	var remote *client.Error
	var p api.Problem
	switch {
	case errors.As(err, &local):
		p = local.p
	case errors.As(err, &remote):
		p = remote.Problem
		p.Type, p.Detail = "about:blank", firstOf(remote.Problem.Detail, remote.Problem.Title)
		if cause := remote.Unwrap(); cause != nil {
			p.Detail += ": " + cause.Error()
		}
		if p.Code == "" && errors.Is(err, client.ErrUnreachable) {
			p.Code = "unreachable"
		}
	default:
		return p, false
	}
	if p.Errors == nil {
		p.Errors = []api.FieldError{}
	}
	if p.Refs == nil {
		p.Refs = []string{}
	}
	return p, true
}

// hintFor returns a suggested next step for errors whose message has none.
func hintFor(err error) string {
	var hinted *hintedError
	if errors.As(err, &hinted) {
		return hinted.hint
	}
	var remote *client.Error
	if !errors.As(err, &remote) {
		return ""
	}
	switch {
	case errors.Is(err, client.ErrOutcomeUnknown):
		return fmt.Sprintf("repeat the command with --request-id %s: the change is applied only once", remote.Problem.RequestID)
	case errors.Is(err, context.Canceled):
		return ""
	case strings.Contains(remote.Problem.Detail, "`lbctl set site"), strings.Contains(remote.Problem.Detail, " is for the site "): // the message has the fix
		return ""
	case remote.Problem.Code == api.CodeExists:
		return "use `lbctl set` to change the existing object"
	case remote.Problem.Code == api.CodeWarnings:
		return "nothing was changed, because of --fail-on-warning"
	case remote.Problem.Code == api.CodeChanged:
		return "use --force to overwrite the later change"
	case errors.Is(err, client.ErrUnreachable):
		return "set the nodes' API addresses with --api or " + envAPI
	case errors.Is(err, client.ErrUnauthorized):
		return "pass a token with the required role using --token-file or " + envToken
	case errors.Is(err, client.ErrNoLeader):
		return "`lbctl cluster status` shows which nodes are missing"
	}
	return ""
}
