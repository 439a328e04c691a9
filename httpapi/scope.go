package httpapi

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// state.Apply restricts a pool-scoped token to the objects of its pools. That check is part of the log format and
// cannot change, so the stricter checks are in this file.

// owns reports whether o is within the pools that the principal is allowed to change.
func (p principal) owns(o state.Object) bool {
	return len(p.pools) == 0 || slices.Contains(p.pools, state.Owner(state.EffectiveSpec(o)))
}

// checkPoolRefs rejects operations by a pool-scoped token that would create, or send requests to, a pool outside the
// token's scope.
func (c *call) checkPoolRefs(ops []state.Op) (err error) {
	if len(c.caller.pools) == 0 {
		return nil
	}
	c.lookUp(func(v *state.View) bool {
		for _, op := range ops {
			if pool := c.caller.foreignPool(op, v.Get(op.Kind, op.ID)); pool != "" {
				err = forbidden(fmt.Sprintf("the token may change only backends and routes of %s, so its %s cannot refer to pool %q; add that pool to the token",
					strings.Join(c.caller.pools, ", "), op.Kind, c.names().Pool(pool)))
				return false
			}
		}
		err = nil
		return true
	})
	if err != nil {
		c.s.countDenial(deniedPool)
	}
	return err
}

// foreignPool returns a pool that op refers to and that is outside the principal's scope, or "" if there is none.
// References that the stored object already has are allowed, so a route can keep a forward-auth pool that an operator
// configured.
func (p principal) foreignPool(op state.Op, old state.Object) string {
	var known []string
	if old != nil {
		known = state.PoolsOf(state.EffectiveSpec(old))
	}
	for _, pool := range state.PoolsOf(state.GivenSpec(op)) {
		if pool != "" && !slices.Contains(p.pools, pool) && !slices.Contains(known, pool) {
			return pool
		}
	}
	return ""
}

// probesSecret reports whether an operation supplies a secret for an object that the principal may not change. The
// response must then not reveal whether the secret equals the stored one.
func (p principal) probesSecret(op state.Op, old state.Object) bool {
	if p.owns(old) {
		return false
	}
	spec := state.GivenSpec(op)
	return len(state.URLsWithUserinfo(spec)) > 0 || slices.ContainsFunc(state.SecretsOf(spec), func(f state.SecretField) bool {
		return slices.ContainsFunc(f.Texts, func(text *string) bool { return *text != "" })
	})
}

// checkReplay rejects a write by a token for pools or a site that reuses another client's Idempotency-Key. These keys are
// visible in the change history, and a replay succeeds only if the body is identical, so replays could be used to guess
// secrets.
func (c *call) checkReplay() error {
	isBound := len(c.caller.pools) > 0 || c.caller.site != ""
	if !isBound || !isWrite(c.r) {
		return nil
	}
	if ch, ok := c.priorChange(c.s.cfg.Store.View()); ok && ch.Actor != c.actor() {
		return &failure{status: http.StatusUnprocessableEntity, code: api.CodeReused, detail: "another client has used this Idempotency-Key; use a new one"}
	}
	return nil
}
