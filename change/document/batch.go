package document

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
)

// Batch holds the operations of one command, and the information needed to map their errors back to the request body.
type Batch struct {
	Ops   []state.Op
	At    []string // each operation's JSON pointer in the body
	Value []string // the JSON pointer of each operation's value
	lists []Lists  // the lists in each operation's value, in the client's order

	Names naming.Names // the names that the writer may see in errors

	ConfirmWithin time.Duration       // 0 if the change needs no confirmation
	Confirm       *state.Confirmation // the pending change to confirm, if any
}

// grow makes room for n more operations.
func (b *Batch) grow(n int) {
	b.Ops, b.At, b.Value, b.lists = slices.Grow(b.Ops, n), slices.Grow(b.At, n), slices.Grow(b.Value, n), slices.Grow(b.lists, n)
}

// Push appends an operation. at and value are the JSON pointers of the operation and of its value.
func (b *Batch) Push(op state.Op, at, value string, l Lists) {
	entries := 0
	for _, list := range l {
		entries += len(list)
	}
	if entries == 0 && op.Verb != state.VerbPatch { // save memory: without list entries, errors need no list order to map indexes back
		l = nil
	}
	b.Ops, b.At, b.Value, b.lists = append(b.Ops, op), append(b.At, at), append(b.Value, value), append(b.lists, l)
}

// LocateRefusal rewrites a state.Refusal so that its JSON pointers refer to the request body.
func (b *Batch) LocateRefusal(err error) error {
	var refusal *state.Refusal
	if !errors.As(err, &refusal) || refusal.Op < 0 || refusal.Op >= len(b.Ops) || refusal.Code == state.CodeReused {
		return err
	}
	i := refusal.Op
	fixed := *refusal
	fixed.Errors = nil
	if spec := state.NewSpec(b.Ops[i].Kind); len(refusal.Errors) > 0 && json.Unmarshal(b.Ops[i].Value, spec) == nil {
		for _, e := range b.lists[i].RemapErrors(spec, refusal.Errors) {
			fixed.Errors = append(fixed.Errors, state.FieldError{Pointer: b.Value[i] + e.Pointer, Message: e.Message})
		}
	}
	if len(fixed.Errors) == 0 {
		fixed.Errors = []state.FieldError{{Pointer: b.At[i], Message: refusal.Message}}
	}
	op := b.Ops[i]
	fixed.Message = fmt.Sprintf("nothing was changed: %s %s %q: %s", op.Verb, op.Kind, b.Names.Of(op.Kind, op.ID), strings.TrimSpace(refusal.Message))
	return &fixed
}

// Lists holds an object's lists in the client's order, keyed by JSON pointer. Normalize sorts lists, but errors must
// refer to the positions that the client sent.
type Lists map[string][]string

// ListsOf returns the lists of spec in their current order.
func ListsOf(spec state.Spec) Lists {
	if s, ok := spec.(state.Listed); ok {
		return s.Lists()
	}
	return nil
}

// RemapErrors translates list indexes in errs from the normalized spec to the client's order. It also replaces an
// unhelpful message from package state, which cannot be changed there because it is part of the log format.
func (l Lists) RemapErrors(spec state.Spec, errs []state.FieldError) []state.FieldError {
	if len(l) == 0 || len(errs) == 0 {
		return errs
	}
	spec.Normalize()
	sorted := ListsOf(spec)
	out := slices.Clone(errs)
	for i, e := range out {
		if b, ok := spec.(*state.BackendSpec); ok && e.Pointer == "/address" && strings.Count(b.Address, ":") > 2 && !strings.Contains(b.Address, "[") {
			out[i].Message = fmt.Sprintf("must enclose an IPv6 address in brackets, such as [::1]:8080, got %q", b.Address)
		}
		at := strings.LastIndexByte(e.Pointer, '/')
		if at < 0 {
			continue
		}
		list := e.Pointer[:at]
		n, err := strconv.Atoi(e.Pointer[at+1:])
		if err != nil || n < 0 || n >= len(sorted[list]) {
			continue
		}
		was := slices.IndexFunc(l[list], func(s string) bool {
			return s == sorted[list][n] || strings.ToLower(strings.TrimSpace(s)) == sorted[list][n]
		})
		if was >= 0 {
			out[i].Pointer = fmt.Sprintf("%s/%d", list, was)
		}
	}
	return out
}
