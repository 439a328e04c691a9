package acme

import (
	"crypto/x509"
	"slices"
	"time"

	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/state"
)

const (
	// maxRefusals limits the failed certificate orders per hour. Let's Encrypt allows five failed validations per hour
	// for each name and account, so this leaves one for a manual retry by the operator.
	maxRefusals    = 4
	refusalsWithin = time.Hour
)

// retryDelays lists the delay after each consecutive failure; the last value repeats. The delays keep the attempts
// within maxRefusals per hour.
var retryDelays = [...]time.Duration{time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour, 2 * time.Hour, 4 * time.Hour, 6 * time.Hour}

// Let's Encrypt suspends issuance for a name after 1,152 consecutive failures, until a person lifts the suspension. Its
// failure count drops by one per day, so these thresholds slow retries down to one per day.
const (
	eagerTries = 12 // after this many failures, client handshakes can trigger only one new order per hour
	dailyTries = 50 // after this many failures, order once a day, and never in response to a handshake

	minOnDemandDelay = 10 * time.Second // minimum time between a failed order and a retry triggered by a TLS handshake
)

// Bounds on the renewal and retry times that a CA suggests.
const (
	// minRenewalDelay is the minimum age of a certificate before a scheduled renewal. Let's Encrypt allows one more
	// certificate for the same names every 34 hours.
	minRenewalDelay = 34 * time.Hour
	// The CA's Retry-After value is clamped to this range, as in RFC 9773 §4.3.2. The minimum applies only when polling
	// for the renewal window.
	minRetryAfter, maxRetryAfter = time.Minute, 24 * time.Hour
)

func retryDelay(tries int) time.Duration {
	if tries >= dailyTries {
		return 24 * time.Hour
	}
	return retryDelays[min(max(tries, 1), len(retryDelays))-1]
}

// dueAt returns when a certificate should next be ordered. leaf is the current certificate, or nil.
func dueAt(v *state.View, c *state.Certificate, leaf *x509.Certificate, now time.Time) time.Time {
	i := c.Issuance
	switch {
	case i.Order != nil: // an order is in progress
		return now
	case i.Tries > 0 && slices.ContainsFunc(c.Issuers, func(id string) bool { o, ok := v.Issuer(id); return ok && o.ModifyIndex > i.Epoch }):
		return now // the issuer was changed after the failure, so retry immediately
	case i.Tries == 0 && v.IssuerChanged(c):
		if ids, next := availableIssuers(c, now); len(ids) == 0 {
			return next
		}
		return now
	case !i.Due.IsZero():
		return i.Due
	case !tlsstore.Satisfies(leaf, c):
		return now
	}
	return renewAt(leaf, 0)
}

// renewAt returns the renewal time for a certificate whose CA suggests none: after two thirds of its lifetime, plus a
// jitter of up to 5% of the lifetime. spread selects the jitter and must be between 0 and 1.
func renewAt(leaf *x509.Certificate, spread float64) time.Time {
	lifetime := leaf.NotAfter.Sub(leaf.NotBefore)
	return leaf.NotBefore.Add(lifetime*2/3 + time.Duration(spread*float64(lifetime/20))).Truncate(time.Second)
}

// lastRenewal returns the latest acceptable renewal time, when a quarter of the lifetime remains. That leaves time for
// retries before the expiry alert fires.
func lastRenewal(leaf *x509.Certificate) time.Time {
	return leaf.NotAfter.Add(-leaf.NotAfter.Sub(leaf.NotBefore) / 4).Truncate(time.Second)
}

// firstRenewal returns the renewal time for a newly issued certificate, based on the time that the CA suggested. It
// also returns when to first check the CA's renewal window.
//
// If a new certificate is already due for renewal, the CA is faulty or a clock is wrong. The next certificate would be
// due as well, so both the renewal and the check are postponed. If the CA later moves the window into the past, as it
// does before a revocation, the certificate is renewed immediately.
func firstRenewal(leaf *x509.Certificate, suggested, now time.Time) (due, recheck time.Time) {
	delay := minRenewalDelay
	if left := leaf.NotAfter.Sub(now); left > 0 {
		delay = min(delay, left/3)
	}
	due = earliest(suggested, lastRenewal(leaf))
	if first := now.Add(delay).UTC().Truncate(time.Second); due.Before(first) {
		return first, first
	}
	return due, now.Add(windowPause)
}

// nextWindowCheck returns when to fetch a renewal window again, given the CA's Retry-After time, which may be nil.
func nextWindowCheck(retryAfter *time.Time, now time.Time) time.Time {
	if retryAfter == nil {
		return now.Add(windowPause)
	}
	return now.Add(min(max(retryAfter.Sub(now), minRetryAfter), maxRetryAfter))
}

func earliest(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// MayRetry reports whether a failed order may be retried ahead of schedule because a client has requested one of the
// certificate's names.
func MayRetry(c *state.Certificate, now time.Time) bool {
	i := c.Issuance
	if i == nil || i.Order != nil || i.Tries == 0 || i.Tries >= dailyTries || !i.Due.After(now) {
		return false
	}
	delay := minOnDemandDelay
	if i.Tries >= eagerTries {
		delay = time.Hour
	}
	if slices.ContainsFunc(i.Refusals, func(r state.Refused) bool { return now.Sub(r.At) < delay }) {
		return false
	}
	ids, _ := availableIssuers(c, now)
	return len(ids) > 0
}

// availableIssuers returns the certificate's issuers that are not rate limited, in order of preference. next is when
// the first rate-limited issuer becomes available.
func availableIssuers(c *state.Certificate, now time.Time) (ids []string, next time.Time) {
	for _, id := range c.Issuers {
		at := availableAt(c.Issuance.Refusals, id, now)
		switch {
		case !at.After(now):
			ids = append(ids, id)
		case next.IsZero() || at.Before(next):
			next = at
		}
	}
	if o := c.Issuance.Order; o != nil { // try the issuer of an unfinished order first
		if i := slices.Index(ids, o.Issuer); i > 0 {
			ids = append([]string{o.Issuer}, slices.Delete(ids, i, i+1)...)
		}
	}
	return ids, next
}

// availableAt returns the earliest time at which an issuer may be tried again.
func availableAt(refusals []state.Refused, id string, now time.Time) (at time.Time) {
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

// activeRefusals returns the failed orders that still count toward a CA's rate limit.
func activeRefusals(refusals []state.Refused, now time.Time) []state.Refused {
	return slices.DeleteFunc(slices.Clone(refusals), func(r state.Refused) bool {
		return !r.At.Add(refusalsWithin).After(now) && !r.Until.After(now)
	})
}
