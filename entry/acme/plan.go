package acme

import (
	"crypto/x509"
	"slices"
	"time"

	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/state"
)

const (
	// Authorities stop at five failures an hour for a name and account (Let's Encrypt). One is left for the operator.
	maxRefusals    = 4
	refusalsWithin = time.Hour
)

// pauses are how long is waited after that many tries in a row that failed, and after any more the last one. The first four fit into
// the limit above.
var pauses = [...]time.Duration{time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour, 2 * time.Hour, 4 * time.Hour, 6 * time.Hour}

// askedPause is the least time between a try that failed and one that a client brings about.
const askedPause = 10 * time.Second

func pauseAfter(tries int) time.Duration { return pauses[min(max(tries, 1), len(pauses))-1] }

// dueAt says when issuers are to be asked for a certificate. leaf is what is in force, nil for nothing.
func dueAt(v *state.View, c *state.Certificate, leaf *x509.Certificate, now time.Time) time.Time {
	i := c.Issuance
	switch {
	case i.Order != nil: // somebody has begun
		return now
	case i.Tries > 0 && slices.ContainsFunc(c.Issuers, func(id string) bool { o, ok := v.Issuer(id); return ok && o.ModifyIndex > i.Epoch }):
		return now // an operator has seen to the cause
	case !i.Due.IsZero():
		return i.Due
	case leaf == nil || !tlsstore.Covers(leaf, c.Names):
		return now
	}
	return renewAt(leaf, 0)
}

// renewAt is a moment to renew a certificate for which the authority names none: after two thirds of its lifetime, and up to a twentieth of
// it later. spread is from 0 to 1.
func renewAt(leaf *x509.Certificate, spread float64) time.Time {
	lifetime := leaf.NotAfter.Sub(leaf.NotBefore)
	return leaf.NotBefore.Add(lifetime*2/3 + time.Duration(spread*float64(lifetime/20))).Truncate(time.Second)
}

// MayRetry says whether a certificate that no issuer has given is worth another try before its time, as a client has come by the name.
func MayRetry(c *state.Certificate, now time.Time) bool {
	i := c.Issuance
	if i == nil || i.Order != nil || i.Tries == 0 || !i.Due.After(now) || slices.ContainsFunc(i.Refusals, func(r state.Refused) bool { return now.Sub(r.At) < askedPause }) {
		return false
	}
	ids, _ := open(c, now)
	return len(ids) > 0
}

// open lists the issuers of a certificate that may be asked now, in order, and says when the first of the others may be.
func open(c *state.Certificate, now time.Time) (ids []string, next time.Time) {
	for _, id := range c.Issuers {
		at := openAt(c.Issuance.Refusals, id, now)
		switch {
		case !at.After(now):
			ids = append(ids, id)
		case next.IsZero() || at.Before(next):
			next = at
		}
	}
	if o := c.Issuance.Order; o != nil { // which goes on where it began
		if i := slices.Index(ids, o.Issuer); i > 0 {
			ids = append([]string{o.Issuer}, slices.Delete(ids, i, i+1)...)
		}
	}
	return ids, next
}

// openAt is when an issuer may be asked again.
func openAt(refusals []state.Refused, id string, now time.Time) (at time.Time) {
	var recent []time.Time
	for _, r := range refusals {
		if r.Issuer != id {
			continue
		}
		if r.Until.After(at) {
			at = r.Until
		}
		if r.At.Add(refusalsWithin).After(now) {
			recent = append(recent, r.At)
		}
	}
	if n := len(recent) - maxRefusals; n >= 0 {
		if free := recent[n].Add(refusalsWithin); free.After(at) {
			at = free
		}
	}
	return at
}

// remembered are the refusals that limits still go by.
func remembered(refusals []state.Refused, now time.Time) []state.Refused {
	return slices.DeleteFunc(slices.Clone(refusals), func(r state.Refused) bool {
		return !r.At.Add(refusalsWithin).After(now) && !r.Until.After(now)
	})
}
