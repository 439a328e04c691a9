package httpapi

import (
	"encoding/json"

	"github.com/lbnode/lbnode/state"
)

// checkOps validates ops before they are submitted. These checks are not in state.Apply, whose rules are part of the
// log format and cannot change. pointers[i] is the JSON pointer of ops[i] in the request body.
func (c *call) checkOps(ops []state.Op, pointers []string) error {
	if err := c.checkPoolRefs(ops); err != nil {
		return err
	}
	if err := c.checkLocalKeys(ops, pointers); err != nil {
		return err
	}
	return c.checkWebhooks(ops, pointers)
}

// givenSpec returns the fields that an operation sets, without defaults or stored values. It returns nil for a
// deletion, and for a value that state.Apply will reject as malformed.
func givenSpec(op state.Op) state.Spec {
	spec := state.NewSpec(op.Kind)
	if op.Verb == state.VerbDelete || spec == nil || json.Unmarshal(op.Value, spec) != nil {
		return nil
	}
	return spec
}
