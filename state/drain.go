package state

import (
	"encoding/json"
	"time"
)

// DrainSpec controls how a stopped or decommissioned backend is drained. The zero value lets in-flight requests finish
// and keeps sticky sessions. The spec is cleared when the backend is enabled again.
type DrainSpec struct {
	Deadline   string      `json:"deadline,omitempty"`    // RFC 3339 in UTC, compared with each node's own clock; empty for no deadline
	OnDeadline OnDeadline  `json:"on_deadline,omitempty"` // defaults to [DeadlineKeep]
	Sticky     DrainSticky `json:"sticky,omitempty"`      // defaults to [StickyKeep]
}

// OnDeadline determines what happens to requests that are still in flight at the drain deadline.
type OnDeadline string

// The values of OnDeadline.
const (
	DeadlineKeep  OnDeadline = "keep"  // let in-flight requests continue
	DeadlineClose OnDeadline = "close" // close in-flight requests on every node
)

// DrainSticky determines what happens to the sticky sessions of a stopped backend.
type DrainSticky string

// The values of DrainSticky.
const (
	StickyKeep    DrainSticky = "keep"    // sticky sessions keep using the backend
	StickyRelease DrainSticky = "release" // sticky sessions move to other backends
)

// Closes reports whether requests still in flight at the deadline are closed.
func (d DrainSpec) Closes() bool { return d.OnDeadline == DeadlineClose && d.Deadline != "" }

// When returns the drain deadline, or the zero time if there is none.
func (d DrainSpec) When() time.Time {
	t, err := time.Parse(time.RFC3339Nano, d.Deadline)
	if err != nil { // the deadline is empty; Validate rejects other invalid values
		return time.Time{}
	}
	return t.UTC()
}

// Releases reports whether sticky sessions are moved to other backends.
func (d DrainSpec) Releases() bool { return d.Sticky == StickyRelease }

// OutOfUse reports whether the state is stopped or decommissioned.
func (a AdminState) OutOfUse() bool { return a == AdminStopped || a == AdminDecommissioned }

// normalizeDrain clears default values in the drain spec. It clears the whole spec unless the backend is stopped or
// decommissioned.
func (s *BackendSpec) normalizeDrain() {
	d := &s.Drain
	if !s.AdminState.OutOfUse() {
		*d = DrainSpec{}
		return
	}
	if t := d.When(); !t.IsZero() {
		d.Deadline = t.Format(time.RFC3339Nano)
	}
	if d.OnDeadline == DeadlineKeep {
		d.OnDeadline = ""
	}
	if d.Sticky == StickyKeep {
		d.Sticky = ""
	}
}

func (c *checks) drain(d DrainSpec) {
	if d.OnDeadline != "" {
		oneOf(c, "/drain/on_deadline", d.OnDeadline, []OnDeadline{DeadlineKeep, DeadlineClose})
	}
	if d.Sticky != "" {
		oneOf(c, "/drain/sticky", d.Sticky, []DrainSticky{StickyKeep, StickyRelease})
	}
	if d.Deadline != "" && d.When().IsZero() {
		c.add("/drain/deadline", "must be a timestamp such as \"2026-01-02T15:04:05Z\", or \"\" for no deadline, got %q; to give a duration, use ?deadline= with disable or DELETE", d.Deadline)
	}
	if d.OnDeadline == DeadlineClose && d.Deadline == "" {
		c.add("/drain/deadline", "is required when on_deadline is %q", DeadlineClose)
	}
}

// Undeletes reports whether op brings back a decommissioned backend, either by creating it or by replacing it without
// an admin_state. If [Command.Undelete] is set, the backend is then recreated, and only its secrets are kept.
func Undeletes(op Op, old Object) bool {
	b, ok := old.(*Backend)
	var s BackendSpec
	if !ok || b.AdminState != AdminDecommissioned || json.Unmarshal(op.Value, &s) != nil {
		return false
	}
	return op.Verb == VerbPut && s.AdminState == "" || op.Verb == VerbCreate && s.AdminState != AdminDecommissioned
}

// MatchIndex returns the [Op.IfMatch] for an operation that was planned against cur. A put of a decommissioned backend
// has no precondition, because the leader may remove the backend at any moment, and the put must then create it again.
func MatchIndex(verb Verb, cur Object) uint64 {
	if b, ok := cur.(*Backend); ok && verb == VerbPut && b.AdminState == AdminDecommissioned {
		return 0
	}
	return cur.Stamps().ModifyIndex
}

// undeleted returns the object that a recreated backend inherits from: a copy of old with its admin state, drain and
// DNS source reset.
func undeleted(old Object) Object {
	b := *old.(*Backend)
	b.AdminState, b.Drain, b.Source = AdminReady, DrainSpec{}, DNSRecord{}
	return &b
}

// DeleteOptions is the value of an operation that deletes a backend without force.
type DeleteOptions struct {
	Drain json.RawMessage `json:"drain,omitempty"` // merge patch (RFC 7396) for the backend's drain spec
}

// decommissioned returns b's spec with the admin state set to decommissioned and the delete options in value applied.
func decommissioned(b *Backend, value json.RawMessage) (*BackendSpec, *Refusal) {
	patch := map[string]json.RawMessage{"admin_state": json.RawMessage(`"` + AdminDecommissioned + `"`)}
	if len(value) > 0 {
		var o DeleteOptions
		if err := json.Unmarshal(value, &o); err != nil {
			return nil, &Refusal{Code: CodeInvalid, Message: "the options of the delete cannot be read", Errors: []FieldError{{Message: err.Error()}}}
		}
		if len(o.Drain) > 0 {
			patch["drain"] = o.Drain
		}
	}
	raw, err := json.Marshal(patch)
	if err != nil {
		return nil, &Refusal{Code: CodeInvalid, Message: "the options of the delete cannot be read", Errors: []FieldError{{Message: err.Error()}}}
	}
	spec, refusal := specForOp(Op{Verb: VerbPatch, Kind: KindBackend, ID: b.ID, Value: raw}, b)
	if refusal != nil {
		return nil, refusal
	}
	return spec.(*BackendSpec), nil
}
