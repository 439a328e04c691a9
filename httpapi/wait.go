package httpapi

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// Drain tracks how far a change to a backend has taken effect on the nodes.
type Drain interface {
	// Await blocks until every live member has reached level (api.WaitApplied or api.WaitIdle) for the given log index,
	// or until ctx is done. It returns the status at that time and has no side effects.
	Await(ctx context.Context, backendID string, index uint64, level string) DrainStatus
}

// DrainStatus is the progress of a drain. Each member's ID appears in exactly one of the lists.
type DrainStatus struct {
	Reached     bool
	Confirmed   []string
	Unconfirmed []string // live members that have not reached the requested wait level or did not respond
	Dead        []string // dead members, which Await does not wait for
	Fenced      []string // unreachable members known to have stopped serving; Await does not wait for them
	InFlight    int64    // in-flight requests to the backend, summed over the members that responded
}

const (
	paramWait    = "wait"
	paramTimeout = "timeout"
	paramIndex   = "index"
)

// waitSpec holds the parsed wait and timeout parameters.
type waitSpec struct {
	level   string // empty if the client does not want to wait
	timeout time.Duration
}

func (c *call) waitSpec(levels ...string) (waitSpec, error) {
	w := waitSpec{level: c.params.get(paramWait), timeout: api.DefaultWait}
	if err := oneOf(c.params, paramWait, levels...); err != nil {
		return w, err
	}
	if !url.Values(c.params).Has(paramTimeout) {
		return w, nil
	}
	if w.level == "" {
		return w, badParam(paramTimeout, "requires the parameter %q", paramWait)
	}
	d, err := time.ParseDuration(c.params.get(paramTimeout))
	if err != nil || d < 0 || d > api.MaxWait {
		return w, badParam(paramTimeout, "must be a duration from 0s to %s, such as 30s, got %q", api.MaxWait, c.params.get(paramTimeout))
	}
	w.timeout = d
	return w, nil
}

// withWait adds support for the wait parameter to a handler that changes a backend. The parameter is validated before
// anything is changed.
func withWait(change func(*call) (response, error), levels ...string) func(*call) (response, error) {
	return func(c *call) (response, error) {
		w, err := c.waitSpec(levels...)
		if err != nil {
			return response{}, err
		}
		if w.level == "" {
			return change(c)
		}
		id, _, err := resourceOf(state.KindBackend).target(c)
		if err != nil {
			return response{}, err
		}
		a, err := change(c)
		if err != nil {
			return response{}, err
		}
		inService := !slices.Contains(levels, api.WaitIdle) // the enable endpoint is the only one that does not support wait=idle
		return c.await(w, id, a.view.Index, func(s state.AdminState) bool { return (s == state.AdminReady) == inService }), nil
	}
}

// setReadDeadline sets the deadline for reading the request; the zero time clears it. Long-running handlers must clear
// it, or the server's ReadTimeout would cancel their context.
func (c *call) setReadDeadline(t time.Time) {
	_ = http.NewResponseController(c.w).SetReadDeadline(t) // not every ResponseWriter supports deadlines
}

// await waits for a backend change to take effect and returns the result. The holds callback reports whether a given
// admin_state matches what the change set. If another operator has undone the change, the result says that the wait
// condition was not reached. An empty id waits for a change of a source, which a majority of the voters must confirm.
func (c *call) await(w waitSpec, id string, index uint64, holds func(state.AdminState) bool) response {
	c.setReadDeadline(time.Time{})
	st := DrainStatus{Reached: true}
	if w.level != api.WaitCommitted { // wait=committed is already satisfied, so there is nothing to wait for
		ctx, stop := c.s.untilRevoked(c.r, c.caller)
		defer stop()
		ctx, cancel := context.WithTimeout(ctx, w.timeout)
		defer cancel()
		st = c.s.cfg.Drain.Await(ctx, id, index, w.level)
		if st.Reached && !c.isMajority(func(m Member) bool { return slices.Contains(st.Confirmed, m.ID) }) {
			c.warnings.add("%s, so the nodes that it considers dead may still serve an older configuration", noQuorum)
			if id == "" { // the wait for a backend keeps skipping dead nodes, as in version 0.2.0
				st.Reached, st.Unconfirmed, st.Dead, st.Fenced = false, slices.Concat(st.Unconfirmed, st.Dead, st.Fenced), nil, nil
			}
		}
	}
	v := c.s.cfg.Store.View()
	revoked := c.s.revoked(c.r, c.caller)
	if revoked != nil { // warn instead of failing; an error would suggest that the change was not made
		c.warnings.add("the wait ended early: %s", revocationText(revoked))
		st = DrainStatus{}
	}
	out := api.WaitResult{
		Wait: w.level, Reached: st.Reached, Index: index, InFlight: st.InFlight,
		Confirmed: orEmptyList(st.Confirmed), Unconfirmed: orEmptyList(st.Unconfirmed), Dead: orEmptyList(st.Dead), Fenced: orEmptyList(st.Fenced),
	}
	a := response{view: v}
	if b, ok := v.Backend(id); ok && revoked == nil {
		now := c.s.converter(v).backend(b)
		out.Backend, out.Reached = &now, st.Reached && holds(b.AdminState)
		if w.level == api.WaitCommitted {
			out.InFlight = now.InFlight
		}
		a.header = http.Header{"Etag": {api.ETag(b.ModifyIndex)}}
	}
	if !out.Reached {
		a.status = http.StatusAccepted
	}
	a.body = out
	return a
}

const noQuorum = "this node has no quorum"

// isMajority reports whether counts returns true for a majority of the voters.
func (c *call) isMajority(counts func(Member) bool) bool {
	voters, counted := 0, 0
	for _, m := range c.s.cfg.Cluster.Members() {
		if m.Voter {
			voters++
			if counts(m) {
				counted++
			}
		}
	}
	return 2*counted > voters
}

// getWait handles GET /backends/{id}/wait. It waits like the wait parameter of a change, but changes nothing.
func getWait(c *call) (response, error) {
	w, err := c.waitSpec(api.WaitApplied, api.WaitIdle)
	if err != nil {
		return response{}, err
	}
	if w.level == "" {
		return response{}, badParam(paramWait, "is required and must be %s or %s", api.WaitApplied, api.WaitIdle)
	}
	index, given, err := c.params.number(paramIndex, 1, 1<<63-1)
	if err != nil {
		return response{}, err
	}
	v, res := c.s.cfg.Store.View(), resourceOf(state.KindBackend)
	id, old, err := res.resolve(c, v)
	if err != nil {
		return response{}, err
	}
	if !given {
		if old == nil {
			return response{}, res.notFound(id)
		}
		index = v.Index
	}
	return c.await(w, id, index, func(s state.AdminState) bool { return w.level != api.WaitIdle || s != state.AdminReady }), nil
}
