package httpapi

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// runTxn handles POST /txn. It commits all operations atomically, as one log entry.
func runTxn(c *call) (response, error) {
	within, err := c.confirmWithin()
	if err != nil {
		return response{}, err
	}
	body, err := c.readBody()
	if err != nil {
		return response{}, err
	}
	var in api.TxnInput
	if _, err := strictjson.Decode(body, &in, strictjson.Options{MaxEntries: maxTxnEntries}); err != nil {
		return response{}, err
	}
	if len(in.Ops) == 0 || len(in.Ops) > api.MaxOps {
		return response{}, strictjson.Errors{{Pointer: "/ops", Message: fmt.Sprintf("must have 1 to %d operations, got %d", api.MaxOps, len(in.Ops))}}
	}
	latest := sync.OnceValue(c.latestView)
	for i, op := range in.Ops {
		if state.Verb(op.Op) == state.VerbPut {
			if in.Ops[i].Value, err = c.keepNewerFields(latest, state.Kind(op.Kind), op.ID, op.Value); err != nil {
				return response{}, err
			}
		}
	}
	var b document.Batch
	var errs strictjson.Errors
	c.lookUp(func(v *state.View) bool {
		b, errs = document.Batch{ConfirmWithin: within}, nil
		for i, op := range in.Ops {
			errs = append(errs, addOp(&b, v, op, fmt.Sprintf("/ops/%d", i))...)
			if len(errs) > strictjson.MaxErrors {
				break
			}
		}
		return len(errs) == 0
	})
	for i, op := range b.Ops {
		var found strictjson.Errors
		b.Ops[i].Value, found = c.sealSecrets(c.s.cfg.Store.View(), op.Kind, op.ID, op.Value)
		for _, e := range found {
			errs = append(errs, strictjson.Error{Pointer: b.Value[i] + e.Pointer, Message: e.Message})
		}
	}
	if len(errs) > 0 {
		return response{}, errs
	}
	done := c.rebase(b.Ops)
	defer done()
	res, err := c.propose(change.Txn, &b, "")
	if err != nil {
		return response{}, err
	}
	return response{body: api.TxnResult{Index: res.Index, Ops: opsResponse(res.Ops), ConfirmBy: c.confirmBy(res.Index)}}, nil
}

// maxTxnEntries returns the maximum number of entries to decode at a JSON pointer in a transaction. Only the list of
// operations is limited here; DecodeSpec limits their values later.
func maxTxnEntries(pointer string) int {
	if pointer == "/ops" {
		return 10 * api.MaxOps
	}
	return math.MaxInt
}

func opsResponse(ops []state.OpResult) []api.OpResult {
	out := make([]api.OpResult, len(ops))
	for i, r := range ops {
		out[i] = api.OpResult{Kind: string(r.Kind), ID: r.ID, Effect: string(r.Effect), ModifyIndex: r.ModifyIndex}
	}
	return out
}

// addOp validates one transaction operation, as far as possible without the stored object, and appends it. at is the
// operation's JSON pointer.
func addOp(b *document.Batch, v *state.View, in api.TxnOp, at string) strictjson.Errors {
	var errs strictjson.Errors
	bad := func(field, format string, args ...any) {
		errs = append(errs, strictjson.Error{Pointer: at + field, Message: fmt.Sprintf(format, args...)})
	}
	op := state.Op{Verb: state.Verb(in.Op), Kind: state.Kind(in.Kind), ID: in.ID, IfMatch: in.IfMatch, Force: in.Force}
	hasValue := op.Verb == state.VerbCreate || op.Verb == state.VerbPut || op.Verb == state.VerbPatch
	if !hasValue && op.Verb != state.VerbDelete {
		bad("/op", "must be one of create, put, patch, delete, got %q", in.Op)
	}
	if !slices.Contains(configKinds(), op.Kind) {
		bad("/kind", "must be one of %s, got %q", listed(configKinds()), in.Kind)
	}
	if in.Force && op.Verb != state.VerbDelete {
		bad("/force", "is valid only for delete")
	}
	switch {
	case hasValue && in.Value == nil:
		bad("/value", "is required")
	case !hasValue && in.Value != nil:
		bad("/value", "is not valid for %s", in.Op)
	}
	if len(errs) > 0 {
		return errs
	}
	if op.Kind == state.KindBackend && v.Get(op.Kind, op.ID) == nil {
		found, err := byAddress(v, op.ID)
		var ambiguous *failure
		switch {
		case errors.As(err, &ambiguous):
			bad("/id", "%s", ambiguous.detail)
		case found != nil:
			op.ID = found.ID
		}
	}
	if msg := state.CheckID(op.ID); msg != "" && len(errs) == 0 {
		bad("/id", "%s", msg)
	}
	res := document.ConfigResource(op.Kind)
	var l document.Lists
	var found strictjson.Errors
	switch op.Verb {
	case state.VerbCreate, state.VerbPut:
		var o document.Checked
		o, found = res.DecodeWhole(in.Value).Validate(op.ID)
		op.Value, l = o.Value, o.Lists
	case state.VerbPatch:
		op.Value, l, found = res.DecodePatch(in.Value)
	case state.VerbDelete:
	}
	for _, e := range found {
		bad("/value"+e.Pointer, "%s", e.Message)
	}
	b.Push(op, at, at+"/value", l)
	return errs
}

// writeTimeoutFor returns the timeout for a change to the given number of objects.
func (s *Server) writeTimeoutFor(objects int) time.Duration {
	const atOnce = 5000
	return s.cfg.WriteTimeout * time.Duration(1+objects/atOnce)
}
