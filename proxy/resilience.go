package proxy

import (
	"cmp"
	"time"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// MaxReplay is the size of the largest request body that is kept for a retry.
const MaxReplay = 64 << 10

// pickState is the part of an Exchange that tracks sticky cookies, pinned logins, retries and queueing.
type pickState struct {
	preferred     *upstream.Upstream // the backend to try first, from the sticky cookie or Pins.Guide; may be nil
	preferredMode upstream.Mode      // the eligibility rules that apply to the preferred backend
	only          bool               // the request may go only to the preferred backend
	current       bool               // the client's sticky cookie needs no renewal
	cookie        *route.Sticky      // set if the client sent the sticky cookie, even with an invalid value
	otherPools    string             // the entries of other pools in that cookie
	session       route.Session      // set only during a rollout
	retryable     bool               // the request may be retried even after a backend has received it
	next          upstream.Attempt   // an attempt begun in advance, to be returned by the next call to Next
	ticket        *upstream.Ticket   // the request's place in the pool's queue, or nil
}

var (
	// Parked is returned by Exchange.Next when it has put the request in the pool's queue.
	Parked = &Refusal{Code: "parked"}

	refuseQueueFull    = refusal(503, "queue_full", "all backends are at max_connections and the queue is full", stats.QueueFull, false)
	refuseQueueTimeout = refusal(503, "queue_timeout", "timed out in the queue because all backends stayed at max_connections", stats.QueueFull, false)
)

// inspectRequest finds the backend that the sticky cookie selects, and determines whether the request is safe to retry.
func (x *Exchange) inspectRequest(r *route.Request) {
	t := x.Target
	if t.Sticky != nil && r.Header != nil {
		if v := t.Sticky.Read(r.Header.Values("Cookie"), x.Group); v.Sent {
			x.cookie = t.Sticky
			x.preferred = v.Backend
			x.current = v.Current
			x.otherPools = v.Others
			x.preferredMode = upstream.Sticky
		}
	}
	if t.Retry.Any() {
		x.retryable = t.Retry.NonIdempotent || http1.VerbOf(r.Method).Idempotent() ||
			r.Header != nil && len(r.Header.Values("Idempotency-Key")) > 0
	}
}

// spillIfEmpty switches to the backup backends or a fallback pool if no regular backend is usable. A sticky session
// stays on its backend as long as that backend accepts it. During a rollout, spillIfEmpty first chooses the version.
func (x *Exchange) spillIfEmpty(r *route.Request) {
	if x.Group.InRollout() {
		x.Sender, x.session = x.ChooseVersion(r, x.preferred)
	}
	if x.preferred != nil && x.preferred.Allowed(x.preferredMode) {
		return
	}
	if x.Spill(nil) {
		sent := x.cookie
		x.pickState = pickState{session: x.session}
		if x.inspectRequest(r); x.cookie == nil {
			x.cookie = sent
		}
	}
	x.key = x.Target.AnyKey(r)
}

// KeepsBody reports whether the engine should keep up to MaxReplay bytes of the request body for a retry.
func (x *Exchange) KeepsBody() bool { return x.retryable && x.retriesLeft > 0 }

// Retry reports whether to try another backend after an attempt failed with k before any response arrived. If so, it
// uses up one retry. replayable means that the part of the body consumed so far can be sent again.
func (x *Exchange) Retry(k upstream.Kind, replayable bool) bool {
	x.delivered = x.delivered || !k.NothingSent()
	switch {
	case x.retriesLeft <= 0 || !replayable:
		return false
	case k.NothingSent():
	case !x.retryable || !x.Target.Retry.After(k):
		return false
	case !x.Target.Runtime.Spend():
		x.Target.Count(stats.RetryRefused)
		return false
	}
	x.retriesLeft--
	return true
}

// RetryStatus is like Retry, for a response that has not been forwarded yet. If it returns true, an attempt on another
// backend has begun and the caller must call Next immediately. Otherwise the caller forwards the response.
func (x *Exchange) RetryStatus(status int, replayable bool) bool {
	if !x.retryable || x.retriesLeft <= 0 || !replayable || !x.Target.Retry.AfterStatus(status) {
		return false
	}
	a, ok := x.pick()
	if !ok {
		return false
	}
	if !x.Target.Runtime.Spend() {
		x.Target.Count(stats.RetryRefused)
		a.Abandon()
		return false
	}
	x.markTried(a.Upstream)
	x.next = a
	x.delivered = true
	x.retriesLeft--
	return true
}

// pick begins an attempt on an untried backend with free capacity, using backup backends and fallback pools if
// necessary. The caller must call markTried.
func (x *Exchange) pick() (upstream.Attempt, bool) {
	for range lostRaces {
		u, mode := x.Group.Pick(x.key, &x.tried)
		if u == nil && x.Refresh() { // the backends were replaced after the request was routed
			continue
		}
		if (u == nil || mode == upstream.Panic) && x.Reserve() && x.Spill(&x.tried) {
			continue
		}
		if u == nil || x.waitsForBetter(u) {
			break
		}
		if a, ok := u.Begin(mode); ok {
			return a, true
		} // if Begin failed, the backend has just become unavailable, so pick again
	}
	return upstream.Attempt{}, false
}

// waitsForBetter reports whether the request should rather queue for a full backend than go to u, which is failing.
func (x *Exchange) waitsForBetter(u *upstream.Upstream) bool {
	if x.tried.Len() > 0 || len(x.Group.Required) > 0 || !u.PassedOver() || !x.Target.Runtime.HasQueue() {
		return false
	}
	_, full := x.Group.Full(&x.tried)
	return full
}

// markTried records an attempt on u, and counts a retry if it is not the first attempt.
func (x *Exchange) markTried(u *upstream.Upstream) {
	if x.Attempts() > 0 {
		x.Target.Count(stats.Retry)
	}
	x.tried.Add(u)
}

// Next begins an attempt on a backend that the request has not tried, starting with the backend of its sticky cookie or
// pinned login.
//
// If the pool is overloaded, or all eligible backends are at their connection limit, Next queues the request and returns
// Parked. ready is then called as described at upstream.Ticket, and the caller must pass its arguments to Resume. If ready
// is nil, the request is not queued. Any other Refusal is the response to send.
func (x *Exchange) Next(ready func(*upstream.Ticket, upstream.Attempt)) (upstream.Attempt, *Refusal) {
	if x.guard != nil {
		if f := x.passGate(ready); f != nil {
			return upstream.Attempt{}, f
		}
	}
	for range lostRaces {
		a, f := x.attempt(ready)
		if f != nil {
			return a, f
		}
		if a.Endpoint != nil {
			return a, nil
		}
		a.End(upstream.Outcome{Kind: upstream.ConnectFailed, Err: ErrNoEndpoint})
	}
	return upstream.Attempt{}, refuseNoBackend
}

func (x *Exchange) attempt(ready func(*upstream.Ticket, upstream.Attempt)) (upstream.Attempt, *Refusal) {
	if a := x.next; a.Upstream != nil {
		x.next = upstream.Attempt{}
		return a, nil
	}
	if home := x.preferred; home != nil && x.tried.Len() == 0 {
		if a, ok := home.Begin(x.preferredMode); ok {
			x.markTried(home)
			return a, nil
		}
		if home.Allowed(x.preferredMode) && home.Full() {
			return x.wait(home, x.preferredMode, ready) // queue for this backend, because no other backend has the client's session
		}
	}
	if x.only {
		return upstream.Attempt{}, refuseNoBackend
	}
	if a, ok := x.pick(); ok {
		x.markTried(a.Upstream)
		return a, nil
	}
	if mode, full := x.Group.Full(&x.tried); full {
		return x.wait(nil, mode, ready)
	}
	return upstream.Attempt{}, refuseNoBackend
}

// wait puts the request into the pool's queue.
func (x *Exchange) wait(only *upstream.Upstream, m upstream.Mode, ready func(*upstream.Ticket, upstream.Attempt)) (upstream.Attempt, *Refusal) {
	t := &upstream.Ticket{Only: only, Required: x.Group.Required, Tried: x.tried, Mode: m, Backup: x.Group.Backup(), Canary: x.Group.Canary(), Ready: ready}
	t.Admitted = x.slot.Limited()
	queue := x.Target.Runtime
	if ready == nil || !queue.Wait(t) {
		x.noteExcess()
		return upstream.Attempt{}, refuseQueueFull
	}
	x.ticket = t
	// A backend may have become free just before the request entered the queue.
	var a upstream.Attempt
	var ok bool
	if only != nil {
		a, ok = only.Begin(m)
	} else {
		here := x.Match
		if a, ok = x.pick(); !ok {
			x.Match = here // restore the match: pick may have switched pools, but the request is queued in this one
		}
	}
	switch {
	case !ok:
		return a, Parked
	case !queue.Leave(t): // the queue has already assigned a backend to this request
		a.Abandon()
		return upstream.Attempt{}, Parked
	}
	x.ticket = nil
	x.markTried(a.Upstream)
	return a, nil
}

// Resume accepts the attempt that the queue assigned to the request, which the next call to Next returns. If the
// request is no longer waiting, Resume abandons the attempt and returns false.
func (x *Exchange) Resume(t *upstream.Ticket, a upstream.Attempt) bool {
	if x.ticket != t {
		a.Abandon()
		t.Slot.Cancel()
		return false
	}
	x.ticket = nil
	if x.waitsAtGate() {
		x.slot = t.Slot
		x.claim.waiting = false
		x.claim.refused = !t.Slot.Held()
	}
	if a.Upstream != nil { // if the queue assigned no backend, Next picks one again
		x.markTried(a.Upstream)
		x.next = a
	}
	return true
}

// Leave removes the request from the pool's queue. It returns true if the queue had already assigned an attempt to the
// request. The ready callback then receives that attempt and must pass it to Resume, which releases it.
func (x *Exchange) Leave() (handed bool) {
	if x.ticket == nil {
		return false
	}
	if x.waitsAtGate() {
		handed = !x.guard.Leave(&x.claim.Waiter, x.guard.Now())
	} else {
		handed = !x.Target.Runtime.Leave(x.ticket)
	}
	x.ticket = nil
	return handed
}

// QueueWait returns how long a request may wait after Next has returned Parked.
func (x *Exchange) QueueWait() time.Duration {
	if x.waitsAtGate() {
		return cmp.Or(x.Target.FirstByte, maxGateWait)
	}
	if x.slot.Limited() {
		return max(x.Target.Runtime.QueueWait(), minAdmittedWait)
	}
	return x.Target.Runtime.QueueWait()
}

// QueueTimeout counts a queue timeout and returns the response for it.
func (x *Exchange) QueueTimeout() *Refusal {
	if x.waitsAtGate() {
		return RefusalOf(upstream.FirstByteTimeout) // as if it had waited at the backend
	}
	x.Target.Runtime.TimedOut()
	x.noteExcess()
	return refuseQueueTimeout
}

// AppendCookie appends the Set-Cookie value that pins the client to the backend u. It appends nothing if the pool is
// not sticky or the client's cookie is up to date.
func (x *Exchange) AppendCookie(dst []byte, u *upstream.Upstream) []byte {
	s := x.Target.Sticky
	if s == nil || u == x.preferred && x.current {
		return dst
	}
	dst = append(append(dst, s.Name...), '=')
	dst = x.session.Append(append(dst, u.Tokens()[0]...))
	dst = append(dst, x.otherPools...)
	return append(dst, s.Attributes...)
}

// StripCookie removes the sticky cookie and the pass from a request before it is forwarded. The
// new Cookie value is appended to scratch, which must stay valid as long as r is in use.
func (x *Exchange) StripCookie(r *http1.Request, scratch []byte) []byte {
	if x.cookie != nil {
		scratch = stripCookie(r, scratch, x.cookie)
	}
	if x.hasPass {
		scratch = stripCookie(r, scratch, passCookie)
	}
	return scratch
}

func stripCookie(r *http1.Request, scratch []byte, cookie *route.Sticky) []byte {
	start := len(scratch)
	fields := r.Fields()
	for i := range fields {
		if fields[i].ID() == http1.Cookie {
			scratch = cookie.Strip(scratch, start, text(fields[i].Value()))
		}
	}
	r.Drop(http1.Cookie)
	if left := scratch[start:len(scratch):len(scratch)]; len(left) > 0 {
		r.Add(nameCookie, left) // cannot fail, because the value is part of a header that was already validated
	}
	return scratch
}

var nameCookie = []byte("Cookie") // read-only
