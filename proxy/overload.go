package proxy

import (
	"cmp"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/admission"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// This file takes a request through the overload protection of its pool. See package admission.

// maxGateWait limits the wait at a gate for a route without a first-byte timeout. A gate refuses requests much earlier,
// unless its backends hang.
const maxGateWait = 90 * time.Second

// minAdmittedWait is how long a request that has passed a gate's limit may wait for max_connections, even without a queue.
const minAdmittedWait = 5 * time.Second

// passCookie is the cookie that holds a visitor's pass. It is read-only.
var passCookie = &route.Sticky{
	Name:       "lbnode_pass",
	Attributes: "; Path=/; Max-Age=" + strconv.Itoa(int(admission.PassLifetime.Seconds())) + "; HttpOnly; SameSite=Lax",
}

// guardState is the part of an Exchange that concerns overload protection.
type guardState struct {
	guard   *upstream.Guard // nil if the pool has no protection
	slot    admission.Slot
	place   admission.Place
	hasPass bool       // the request has the pass cookie, even an invalid one
	entered bool       // the request has asked for a slot
	polls   bool       // see SetPolling
	claim   *gateClaim // nil unless the pool had a limit when the request arrived
}

// gateClaim is a request that competes for a slot.
type gateClaim struct {
	admission.Waiter
	waiting   bool
	refused   bool
	host      string
	pass      admission.Pass
	https     bool
	navigates bool // a browser would show the response as a page
}

// SetPolling tells the overload protection whether the request is known to be a long poll. Call it before Protect.
func (x *Exchange) SetPolling(polls bool) { x.polls = polls }

// Protect puts a request under the overload protection of its pool, if the pool has one. Call it before the first call
// to Next.
func (x *Exchange) Protect(r *route.Request, now time.Time) {
	if x.Target.Guarded { // kept small so that it is inlined
		x.protect(r, now)
	}
}

func (x *Exchange) protect(r *route.Request, now time.Time) {
	g := x.Target.Runtime.Guard()
	x.guard = g
	if g.Phase() == admission.Off {
		g.Note(r.Client, g.At(now))
		return
	}
	c := &gateClaim{host: strings.Clone(r.HostName()), https: r.HTTPS, navigates: reply.Navigates(r.Method, r.Header)}
	if value, ok := passCookie.Find(r.Header.Values("Cookie")); ok {
		c.pass = g.PassKeys().Verify(value, c.host, now)
	}
	from := admission.Sender{Addr: r.Client, Pass: c.pass, Verified: x.User() != "", Program: !claimsBrowser(r)}
	submits := r.Method == http.MethodPost
	from.Returns = submits || firstValue(r, "Cookie") != ""
	c.Rank = g.Rank(from, g.At(now))
	c.Stays = submits || from.Program
	c.Polls = x.polls
	x.claim = c
}

// passGate gets the request a slot. It returns nil if the request may pick a backend, and otherwise the result of Next.
func (x *Exchange) passGate(ready func(*upstream.Ticket, upstream.Attempt)) *Refusal {
	c := x.claim
	switch {
	case x.entered && c != nil && c.refused:
		return x.overloadResponse()
	case x.entered:
		return nil
	}
	x.entered = true
	if c == nil {
		x.slot = x.guard.Enter(x.guard.Now())
		return nil
	}
	if c.Exempt() {
		return nil
	}
	t := &upstream.Ticket{}
	c.Ready = func(s admission.Slot) {
		t.Slot = s
		ready(t, upstream.Attempt{})
	}
	x.slot = x.guard.Wait(&c.Waiter, x.guard.Now())
	if x.slot.Held() {
		return nil
	}
	c.waiting = true
	x.ticket = t
	return Parked
}

func (x *Exchange) waitsAtGate() bool { return x.claim != nil && x.claim.waiting }

// overloadResponse returns the response for a request that the gate has refused. A browser gets a page that reloads itself,
// and a pass with which the next request goes ahead of strangers.
func (x *Exchange) overloadResponse() *Refusal {
	c := x.claim
	if !c.navigates {
		return action.Overloaded
	}
	wait := "1"
	if c.pass.ID != 0 || c.Rank == admission.Heavy {
		wait = "2"
	}
	pass := c.pass
	pass.Served = pass.Served || c.Rank == admission.Visitor
	return action.WaitingPage(wait, reply.Field{Name: "Set-Cookie", Value: x.signPass(pass)})
}

// signPass returns the Set-Cookie value for a renewed pass.
func (x *Exchange) signPass(p admission.Pass) string {
	p.ID = cmp.Or(p.ID, rand.Uint64()|1)
	p.Expires = time.Now().Add(admission.PassLifetime).Unix()
	return setPass(x.guard.PassKeys().Sign(p, x.claim.host), x.claim.https)
}

// setPass returns the Set-Cookie value that gives the pass cookie a value.
func setPass(value string, https bool) string {
	cookie := passCookie.Name + "=" + value + passCookie.Attributes
	if https {
		cookie += "; Secure"
	}
	return cookie
}

// GrantPass adds a pass to a backend's response, if the pool is refusing requests and the client needs one. The response
// then forbids caching, or a cache would give the same pass to everyone. A response that is meant for caches stays as it is,
// because a cached copy relieves the backends.
func (x *Exchange) GrantPass(r *http1.Response) {
	c := x.claim
	if c == nil || c.Rank == admission.Heavy || x.guard.Phase() != admission.Shedding || !c.pass.NeedsRenewal(time.Now()) {
		return
	}
	if isForCaches(r) {
		return
	}
	header := wireFields{&r.Head}
	header.Remove("Cache-Control")
	header.Add("Cache-Control", "private, no-store")
	header.Add("Set-Cookie", x.signPass(admission.Pass{ID: c.pass.ID, Served: true}))
}

// isForCaches reports whether a response has a header that lets a shared cache reuse it (RFC 9111 §4.2, RFC 9213).
func isForCaches(r *http1.Response) bool {
	if slices.ContainsFunc(r.Fields(), func(f http1.Field) bool { return action.OverridesCacheControl(text(f.Name())) }) {
		return true
	}
	header := wireFields{&r.Head}
	control := strings.ToLower(strings.Join(header.Values("Cache-Control"), ","))
	if strings.Contains(control, "private") || strings.Contains(control, "no-store") || strings.Contains(control, "no-cache") {
		return false
	}
	return control != "" || header.Values("Expires") != nil || header.Values("Last-Modified") != nil
}

// Responded frees the request's slot, because the response with the given status has begun.
func (x *Exchange) Responded(status int, now time.Time) {
	if stats.Class(0).Or(status, stats.OK).Failed() {
		x.FreeSlot(admission.Failed, now)
	} else {
		x.FreeSlot(admission.Answered, now)
	}
}

// FreeSlot frees the request's slot and its place in the cookie check, if it has them.
func (x *Exchange) FreeSlot(r admission.Result, now time.Time) {
	if x.place.Held() {
		x.place.Release(r, x.Target.Runtime.At(now))
	}
	if x.slot.Held() {
		x.slot.Release(r, x.guard.At(now))
	}
}

// noteExcess frees the slot of a request that max_connections has refused. A request that could use only some of the
// backends says nothing about the pool.
func (x *Exchange) noteExcess() {
	if x.preferred == nil && len(x.Group.Required) == 0 {
		x.FreeSlot(admission.Excess, time.Now())
	}
}

// resultOf returns the result of a request that has ended without a response from a backend.
func resultOf(k stats.Kind) admission.Result {
	switch {
	case k == stats.ClientGone:
		return admission.Abandoned
	case k == upstream.ConnectFailed.Stats(): // the backend is down rather than busy
	case stats.Class(0).Or(0, k) == stats.BackendFailed:
		return admission.Failed
	}
	return admission.Unknown
}

// Congested reports whether the request's pool has a backlog, which explains a long wait better than long polling does.
func (x *Exchange) Congested() bool { return x.guard != nil && x.claim == nil && x.guard.Backlogged() }
