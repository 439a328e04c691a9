package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// checkFallbacks rejects operations that would create a cycle of fallback pools or a port conflict. It checks only the
// final state, because a later operation may undo an earlier one. Two concurrent changes can still create a cycle, which
// the proxy handles by limiting the chain's length. pointers[i] is the JSON pointer of ops[i] in the request body.
func (c *call) checkFallbacks(ops []state.Op, pointers []string) error {
	if !slices.ContainsFunc(ops, setsFallback) && !slices.ContainsFunc(ops, opensPort) {
		return nil
	}
	v := c.latestView()
	next, res := state.Apply(v, v.Index+1, v.Term, state.Command{Type: state.TypeTxn, At: c.now(), Ops: ops, Scope: c.caller.pools, Undelete: true, Protocol: state.CommandProtocol})
	if res.Refusal != nil {
		return nil // the operations are invalid, and submitting them will report the error
	}
	return fallbackErrors(next, ops, pointers)
}

// setsFallback reports whether op sets a pool's fallback.
func setsFallback(op state.Op) bool {
	var named struct{ Fallback string }
	return op.Kind == state.KindPool && bytes.Contains(op.Value, []byte(`"fallback"`)) && json.Unmarshal(op.Value, &named) == nil && named.Fallback != ""
}

// fallbackErrors checks the fallback chains and the ports in next, which is the view that results from ops.
func fallbackErrors(next *state.View, ops []state.Op, pointers []string) error {
	errs := portErrors(next, ops, pointers)
	for i, op := range ops {
		if !setsFallback(op) {
			continue
		}
		bad := func(format string, args ...any) {
			errs = append(errs, strictjson.Error{Pointer: pointers[i] + "/fallback", Message: fmt.Sprintf(format, args...)})
		}
		pools, loops := next.Fallbacks(op.ID)
		if last, ok := next.Pool(pools[len(pools)-1]); loops {
			bad("creates a cycle of fallback pools: %s", state.ChainText(pools))
		} else if ok && last.Fallback != "" && len(pools) > state.MaxFallbacks {
			bad("creates a chain of more than %d fallback pools: %s", state.MaxFallbacks, state.ChainText(pools))
		}
	}
	if len(errs) > 0 {
		return errs
	}
	return nil
}
