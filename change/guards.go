package change

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

// A setting that a path states is its own, even if it equals its parent's. state.Apply tells a route's own settings from
// inherited ones by their values, so a command must say where that would be wrong.

// GuardsProtocol is the first command protocol with state.Command.KeepGuards and state.Command.Claims.
const GuardsProtocol = 8

// writesPaths reports whether the command may change the routes of a site.
func (c *Change) writesPaths() bool {
	if c.Writer&(edits|Rollback) == 0 {
		return false
	}
	v := c.Store.View()
	return len(c.Command.Adopt) > 0 || slices.ContainsFunc(c.Command.Ops, func(op state.Op) bool {
		if op.Kind != state.KindRoute {
			return false
		}
		r, exists := v.Route(op.ID)
		return exists && r.Site != "" || statesSite(op)
	})
}

// statesSite reports whether an operation assigns a route to a site.
func statesSite(op state.Op) bool {
	var given struct{ Site string }
	return json.Unmarshal(op.Value, &given) == nil && given.Site != ""
}

// routeOp is the value of an operation on a route, by field.
type routeOp map[string]json.RawMessage

func readRouteOp(op state.Op) (fields routeOp) {
	_ = json.Unmarshal(op.Value, &fields) // a deletion has no value, and Apply rejects an invalid one
	return fields
}

// hasHosts reports whether the value is in the effective form, as a response or an export has it. Its guards may then be
// inherited ones.
func (o routeOp) hasHosts() bool {
	var m state.Match
	_ = json.Unmarshal(o["match"], &m) // the field may be absent
	return len(m.AllHosts()) > 0
}

// states reports whether a patch gives the route a guard. Removing accounts does not, because the command may have left
// none to remove from this route.
func (o routeOp) states(guard string) bool {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(o[guard], &members) // not every guard is an object
	onlyRemoves := len(members) == 1 && members["remove"] != nil
	return o[guard] != nil && !onlyRemoves && !o.hasHosts()
}

// tryWithGuards makes the trial run of a command that writes paths, and completes the command with what it shows.
func (c *Change) tryWithGuards() {
	c.Command.KeepGuards = len(c.from.GuardsKeptBy(c.Command.Adopt)) > 0
	c.try()
	if c.result.Refusal == nil && c.claimGuards() {
		c.try()
	}
	if c.result.Refusal == nil && c.claimEndedMaintenance() {
		c.try()
	}
}

// claimGuards sets the command's claims from the result of a trial run, and reports whether they change that result.
func (c *Change) claimGuards() (changes bool) {
	before := c.from.Adopted(c.Command.Adopt)
	written := map[string][]state.Op{}
	for _, op := range c.Command.Ops {
		if op.Kind == state.KindRoute && c.Writer&edits != 0 {
			written[op.ID] = append(written[op.ID], op)
		}
	}
	ids := slices.AppendSeq(c.next.Changed(before, state.KindRoute), maps.Keys(written))
	slices.Sort(ids)
	var compare comparer
	for _, id := range slices.Compact(ids) {
		r, ok := c.next.Route(id)
		if !ok || r.Parent == "" {
			continue
		}
		claim := state.GuardClaim{Route: id, Own: statedGuards(r, written[id], c.Command.At)}
		if values := statedValues(r, written[id]); len(values) > 0 && c.Supports(GuardsProtocol) {
			claim.Own = append(claim.Own, values...)
		}
		for _, guard := range doubtfulGuards() {
			if !slices.Contains(r.Settled, guard) && compare.settles(before, c.next, r, guard, written[id]) {
				claim.Settled = append(claim.Settled, guard)
			}
		}
		if len(claim.Own)+len(claim.Settled) > 0 {
			c.Command.Claims = append(c.Command.Claims, claim)
		}
		changes = changes || len(claim.Own) > 0
	}
	return changes
}

// statedGuards returns the guards that r inherits, although one of the patches states them.
func statedGuards(r *state.Route, ops []state.Op, now time.Time) (names []string) {
	for _, op := range ops {
		if op.Verb != state.VerbPatch {
			continue
		}
		patch := readRouteOp(op)
		for _, guard := range r.ActiveGuards() {
			hasEnded := guard == state.SettingMaintenance && r.Maintenance.Over(now)
			if !r.Overridden(guard) && patch.states(guard) && !hasEnded {
				names = append(names, guard)
			}
		}
	}
	return names
}

// settles reports whether a change shows who owns a guard of the path r. ops holds its operations on r.
func (c *comparer) settles(before, after *state.View, r *state.Route, guard string, ops []state.Op) bool {
	doubt := c.doubtOf(after, r, guard)
	if doubt == 0 && !slices.Contains(r.ActiveGuards(), guard) {
		return false // there is nothing to record, and the command may not need the newer protocol
	}
	was, existed := before.Route(r.ID)
	if !existed || was.Overridden(guard) && !r.Overridden(guard) {
		return true
	}
	inherits := doubt == MayHaveLost || doubt == CountsApart
	if inherits && c.doubtOf(before, was, guard) != doubt { // the parent's guard is new
		return true
	}
	return slices.ContainsFunc(ops, func(op state.Op) bool {
		value := readRouteOp(op)
		if op.Verb != state.VerbPatch {
			return !value.hasHosts() && doubt != CountsApart // an unrelated edit of a file must not merge the counts
		}
		onlyOverrides := len(value) == 1 && value["overrides"] != nil
		confirms := onlyOverrides && slices.Equal(was.Overrides, r.Overrides) && slices.Contains(c.doubtsOf(before, was).Guards, guard)
		changesOwner := onlyOverrides && was.Overridden(guard) != r.Overridden(guard)
		return confirms || changesOwner || value.states(guard)
	})
}

// commitWithOldMember commits a command whose KeepGuards or Claims a member does not support. The paths get their own
// guards through patches, which change no effective value. Nothing is recorded as settled.
func (c *Change) commitWithOldMember(ctx context.Context) (state.Result, error) {
	cmd := c.Command
	cmd.KeepGuards = false
	cmd.Claims = nil
	var err error
	if cmd.Ops, err = c.opsWithClaims(); err != nil {
		return state.Result{}, err
	}
	if c.Command.KeepGuards {
		if c.result.Refusal != nil {
			return c.result, nil
		}
		first, err := c.adoptWithGuards(ctx)
		if err != nil {
			return state.Result{}, err
		}
		cmd.Ops = withIndexes(cmd.Ops, c.from, first.Ops)
	}
	res, err := c.Store.Do(ctx, cmd)
	return withoutPatches(res, len(c.Command.Ops)), err
}

// opsWithClaims returns the command's operations, followed by a patch for each path that claims a guard.
func (c *Change) opsWithClaims() ([]state.Op, error) {
	ops := slices.Clone(c.Command.Ops)
	for _, claim := range c.Command.Claims {
		r, ok := c.next.Route(claim.Route)
		if !ok || len(claim.Own) == 0 {
			continue
		}
		patch, err := overridesPatch(r.ID, r.Overrides)
		if err != nil {
			return nil, err
		}
		ops = append(ops, patch)
		// The patch replaces the whole list, so it must not follow a concurrent change of the route.
		first := slices.IndexFunc(ops, func(op state.Op) bool { return op.Kind == state.KindRoute && op.ID == r.ID })
		if was, existed := c.from.Route(r.ID); existed && ops[first].IfMatch == 0 {
			ops[first].IfMatch = was.ModifyIndex
		}
	}
	return ops, nil
}

func overridesPatch(route string, overrides []string) (state.Op, error) {
	value, err := json.Marshal(map[string][]string{"overrides": overrides})
	return state.Op{Verb: state.VerbPatch, Kind: state.KindRoute, ID: route, Value: value}, err
}

// withoutPatches returns only the results of the first n operations, which the client sent. If one of them changed
// nothing, it gets the result of the patch that opsWithClaims added for the same route.
func withoutPatches(res state.Result, n int) state.Result {
	if len(res.Ops) <= n {
		return res
	}
	patches := res.Ops[n:]
	res.Ops = slices.Clone(res.Ops[:n])
	for i, op := range res.Ops {
		at := slices.IndexFunc(patches, func(p state.OpResult) bool { return p.Kind == op.Kind && p.ID == op.ID })
		if at >= 0 && op.Effect == state.EffectUnchanged {
			res.Ops[i] = patches[at]
		}
	}
	return res
}

// repeats reports whether the command is a retry of one that had patches from opsWithClaims. A retry has nothing left to
// claim, so state.Apply would take it for a different request.
func (c *Change) repeats(prior state.Result) bool {
	ops := c.Command.Ops
	if len(prior.Ops) <= len(ops) {
		return false
	}
	for i, op := range ops {
		o := c.from.Get(op.Kind, op.ID)
		isAsLeft := o != nil && o.Stamps().ModifyIndex <= prior.Index
		changesMore := isAsLeft && c.result.Refusal == nil && c.result.Ops[i].Effect != state.EffectUnchanged
		if op.Kind != prior.Ops[i].Kind || op.ID != prior.Ops[i].ID || changesMore {
			return false
		}
	}
	written := RefsOf(ops)
	return !slices.ContainsFunc(prior.Ops[len(ops):], func(p state.OpResult) bool { return !slices.Contains(written, Ref{p.Kind, p.ID}) })
}

// adoptWithGuards commits a separate command that adopts the sites, and has the effect of state.Command.KeepGuards.
func (c *Change) adoptWithGuards(ctx context.Context) (state.Result, error) {
	adopt := c.Command.Adopt
	v := c.from.Adopted(adopt)
	cmd := state.Command{Type: state.TypeTxn, Actor: c.Command.Actor, At: c.Command.At, Open: c.Command.Open, Note: "paths keep their own guards", Adopt: adopt}
	for _, claim := range c.from.GuardsKeptBy(adopt) {
		r, ok := v.Route(claim.Route)
		if !ok || len(claim.Own) == 0 {
			continue
		}
		patch, err := overridesPatch(r.ID, slices.Concat(r.Overrides, claim.Own))
		if err != nil {
			return state.Result{}, err
		}
		patch.IfMatch = r.ModifyIndex
		cmd.Ops = append(cmd.Ops, patch)
	}
	if len(cmd.Ops) == 0 {
		return state.Result{}, nil
	}
	res, err := c.Store.Do(ctx, cmd)
	if err == nil && res.Refusal != nil {
		res.Refusal.Op = -1 // it is no operation of the writer
		err = res.Refusal
	}
	return res, err
}

// withIndexes returns ops with the preconditions that held in v moved to the indexes in results.
func withIndexes(ops []state.Op, v *state.View, results []state.OpResult) []state.Op {
	indexes := map[string]uint64{}
	for _, res := range results {
		indexes[res.ID] = res.ModifyIndex
	}
	ops = slices.Clone(ops)
	for i, op := range ops {
		r, ok := v.Route(op.ID)
		if ok && op.Kind == state.KindRoute && indexes[op.ID] != 0 && op.IfMatch == r.ModifyIndex {
			ops[i].IfMatch = indexes[op.ID]
		}
	}
	return ops
}
