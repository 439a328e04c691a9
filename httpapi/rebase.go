package httpapi

import (
	"context"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// rebase lets the preconditions of ops pass if their routes have only inherited changes since the caller read them. See
// [state.View.Rebase]. The caller must call done after it has submitted the operations.
func (c *call) rebase(ops []state.Op) (done func()) {
	if !slices.ContainsFunc(ops, func(op state.Op) bool { return op.Kind == state.KindRoute && op.IfMatch != 0 }) {
		return func() {}
	}
	done = c.takeTurn()
	v := c.latestView()
	before := v.Index + 1
	if first, isRetry := v.ResultOf(c.requestID()); isRetry { // it must repeat the operations of the first attempt exactly
		before = first.Index
	}
	for i, op := range ops {
		r, ok := v.Rebase(op, before)
		byOthers := slices.ContainsFunc(r.Actors, func(actor string) bool { return actor != c.actor() })
		conflicts := r.ReplacesGuard() && byOthers
		if !ok || conflicts {
			continue
		}
		ops[i] = r.Op
		if len(r.Kept) > 0 {
			c.warnings.add("route %q keeps the %s that it has inherited since index %d; to undo that, read the route and write it again",
				c.names().Route(op.ID), strings.Join(r.Kept, ", "), op.IfMatch)
		}
		if len(r.Replaced) > 0 {
			c.warnings.add("the write replaces the %s that route %q has inherited since index %d; read the route and check it",
				strings.Join(r.Replaced, ", "), c.names().Route(op.ID), op.IfMatch)
		}
	}
	return done
}

// takeTurn waits for this node's other conditional writes of routes, so that none of them commits between the rebase and
// the commit of another. After the write timeout, it proceeds without its turn, which at worst fails the precondition.
func (c *call) takeTurn() (done func()) {
	if c.s.routeWrites == nil { // the dashboard's preview commits nothing
		return func() {}
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), c.s.cfg.WriteTimeout)
	defer cancel()
	select {
	case c.s.routeWrites <- struct{}{}:
		return func() { <-c.s.routeWrites }
	case <-ctx.Done():
		return func() {}
	}
}
