package acme

import (
	"errors"
	"strings"
	"time"

	ca "github.com/mholt/acmez/v3/acme"

	"github.com/lbnode/lbnode/entry/acme/problem"
	"github.com/lbnode/lbnode/state"
)

const maxError = 2000

// explain describes a failed order for the operator: the problem, and then the fix. until is the CA's Retry-After time,
// or zero if it sent none.
func explain(err error, issuer *state.Issuer, names []string) (text string, until time.Time) {
	var limit *limitError
	if errors.As(err, &limit) {
		until = limit.until.UTC().Truncate(time.Second).Add(time.Second)
	}
	name := strings.Join(names, ", ")
	var about *nameError
	if errors.As(err, &about) {
		name = about.name
	}
	var p ca.Problem
	if !errors.As(err, &p) {
		return problem.Reword(truncate(err.Error())), until
	}
	detail := p.Detail
	for _, sub := range p.Subproblems {
		detail += "; " + strings.TrimPrefix(sub.Identifier.Value+": "+sub.Detail, ": ")
	}
	text = problem.Describe(strings.TrimPrefix(p.Type, ca.ProblemTypeNamespace), truncate(strings.TrimPrefix(detail, "; ")), name, &issuer.IssuerSpec)
	if about != nil && about.unconfirmed != nil && p.Type != ca.ProblemTypeCAA {
		text = truncate(about.unconfirmed.Error()) + ", and " + text
	}
	return text, until
}

func truncate(text string) string {
	if len(text) > maxError {
		return strings.ToValidUTF8(text[:maxError], "") + "…"
	}
	return text
}
