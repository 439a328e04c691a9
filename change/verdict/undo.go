package verdict

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
)

func same[T any](a, b T) bool { return reflect.DeepEqual(a, b) }

// planUndo returns the command that undoes the changes together, like a rollback of each. The changes are in log order.
// Its error says why they must stay.
func planUndo(v *state.View, changes []*state.Change) (state.Command, error) {
	changes = ownChanges(changes)
	objects, truncated := state.Compose(slices.Values(changes))
	if truncated != nil {
		return state.Command{}, errors.New("it is too large")
	}
	if err := checkUndoable(v, objects); err != nil {
		return state.Command{}, err
	}
	if name := changedSince(v, changes); name != "" {
		return state.Command{}, fmt.Errorf("%s has changed again", name)
	}
	last := changes[len(changes)-1]
	undo := state.Undo(v, &state.Change{Index: last.Index, At: last.At, Objects: objects}, true)
	if len(undo.Ops) == 0 {
		return state.Command{}, errors.New("nothing of it is left to undo")
	}
	cmd := state.Command{Type: state.TypeTxn, Ops: undo.Ops, Undelete: true, CheckPorts: true, Recheck: true}
	addPreconditions(v, cmd.Ops)
	for _, change := range changes {
		if _, pending := v.Pending(change.Index); pending { // there is nothing left to confirm
			cmd.Confirm = &state.Confirmation{Index: change.Index}
		}
	}
	return cmd, nil
}

// addPreconditions makes the operations fail if one of their objects is no longer as in v. A forced undo has no
// preconditions, but an operator may be faster.
func addPreconditions(v *state.View, ops []state.Op) {
	seen := map[string]bool{}
	for i, op := range ops {
		name := nameOf(op.Kind, op.ID)
		current := v.Get(op.Kind, op.ID)
		deleted := current == nil || isGone(current.Spec())
		switch {
		case seen[name]:
		case deleted && op.Verb == state.VerbPut && !isGone(decode(op.Kind, op.Value)):
			ops[i].Verb = state.VerbCreate
		case current != nil:
			ops[i].IfMatch = state.MatchIndex(op.Verb, current)
		}
		seen[name] = true
	}
}

// ownChanges returns the changes without their effects on the routes that inherit.
func ownChanges(changes []*state.Change) (out []*state.Change) {
	for _, change := range changes {
		out = append(out, change.Own())
	}
	return out
}

func nameOf(k state.Kind, id string) string { return string(k) + " " + id }

// label returns the kind and the name of an object for a message.
func label(v *state.View, k state.Kind, id string) string {
	return nameOf(k, naming.Names{v}.Of(k, id))
}

// changedSince names an object of the changes that something else has modified since the first of them, or returns "".
func changedSince(v *state.View, changes []*state.Change) string {
	latest := map[string]state.ObjectChange{}
	for _, change := range changes {
		for _, o := range change.Objects {
			name := nameOf(o.Kind, o.ID)
			if previous, ok := latest[name]; ok && !bytes.Equal(previous.After, o.Before) {
				return label(v, o.Kind, o.ID)
			}
			latest[name] = o
		}
	}
	for _, change := range changes {
		for _, o := range change.Objects {
			name := nameOf(o.Kind, o.ID)
			if !isAt(v, o, latest[name].After) {
				return label(v, o.Kind, o.ID)
			}
		}
	}
	return ""
}

// rolledBack reports whether all objects of the changes are as they were before them.
func rolledBack(v *state.View, changes ...*state.Change) bool {
	objects, truncated := state.Compose(slices.Values(ownChanges(changes)))
	return truncated == nil && !slices.ContainsFunc(objects, func(o state.ObjectChange) bool { return !isAt(v, o, o.Before) })
}

// isAt reports whether an object has the given version, which is nil for a deleted object. A backend that is being
// removed is as good as deleted.
func isAt(v *state.View, o state.ObjectChange, version json.RawMessage) bool {
	var current state.Spec
	if object := v.Get(o.Kind, o.ID); object != nil {
		current = object.Spec()
	}
	if isGone(current) {
		return isGone(decode(o.Kind, version))
	}
	raw, err := json.Marshal(current)
	return err == nil && bytes.Equal(raw, version)
}

func isGone(spec state.Spec) bool {
	b, isBackend := spec.(*state.BackendSpec)
	return spec == nil || isBackend && b.AdminState == state.AdminDecommissioned
}

func inService(spec state.Spec) bool {
	b, isBackend := spec.(*state.BackendSpec)
	return isBackend && b.AdminState == state.AdminReady && b.Weight > 0
}

// checkUndoable returns an error if a change must never be undone automatically, because the operator may value it more
// than the failed requests.
func checkUndoable(v *state.View, objects []state.ObjectChange) error {
	removes := map[state.Kind]string{}
	adds := map[state.Kind]bool{}
	for _, o := range objects {
		e := editOf(o)
		if changesProtection(o.Kind, e) || movesProtectedPaths(v, e) {
			return fmt.Errorf("it changes the protection or the maintenance mode of %s", label(v, o.Kind, o.ID))
		}
		was := e.before != nil
		is := e.after != nil
		if o.Kind == state.KindBackend {
			was = inService(e.before)
			is = inService(e.after)
		}
		if was && !is {
			removes[o.Kind] = o.ID
		} else if is && !was {
			adds[o.Kind] = true
		}
	}
	for _, k := range state.Kinds() {
		if id := removes[k]; id != "" && !adds[k] {
			return fmt.Errorf("it takes %s out of service", label(v, k, id))
		}
	}
	return nil
}

// protection holds the settings of an object that turn requests away or keep something from them.
type protection struct {
	Fields        map[string]any // see [state.Protections]
	Maintenance   *state.Maintenance
	OldSecretsFor state.Duration
	Lists         []string // trusted proxies, or a tenant's key
}

// changesProtection reports whether an edit may add protection. It includes every edit of a protection, because removing
// a user or a trusted address adds protection too.
func changesProtection(k state.Kind, e edit) bool {
	switch k {
	case state.KindNetwork, state.KindBlock, state.KindToken, state.KindProvider:
		return true
	case state.KindCertificate, state.KindIssuer, state.KindNotifier, state.KindZone, state.KindSource, state.KindStream:
		return e.before != nil // the edit may replace a key, or restrict access
	}
	after := protectionOf(e.after)
	if !same(protectionOf(e.before), after) {
		return true
	}
	protected := !same(after, protection{})
	switch before := e.before.(type) {
	case *state.RouteSpec:
		r, ok := e.after.(*state.RouteSpec)
		return ok && protected && (r.Priority != before.Priority || !same(r.Match, before.Match))
	case *state.FrontendSpec:
		f, ok := e.after.(*state.FrontendSpec)
		return ok && (protected && !slices.Equal(f.Hosts, before.Hosts) || !same(f.BBB, before.BBB))
	case *state.PoolSpec:
		p, ok := e.after.(*state.PoolSpec)
		return ok && changesPoolProtection(before, p)
	case *state.ListenerSpec:
		l, ok := e.after.(*state.ListenerSpec)
		return ok && changesListenerProtection(before, l)
	case *state.VIPSpec:
		vip, ok := e.after.(*state.VIPSpec)
		return ok && vip.DeclaredPortsOnly != before.DeclaredPortsOnly
	case *state.BackendSpec:
		b, ok := e.after.(*state.BackendSpec)
		return ok && !same(b.BBB, before.BBB)
	}
	return false
}

func changesPoolProtection(before, after *state.PoolSpec) bool {
	sameCookie := before.Sticky.Secure == after.Sticky.Secure && before.Sticky.SameSite == after.Sticky.SameSite
	keepsCookie := before.Sticky.Cookie != "" && after.Sticky.Cookie != ""
	return !same(state.Protections(before), state.Protections(after)) || keepsCookie && !sameCookie
}

func changesListenerProtection(before, after *state.ListenerSpec) bool {
	sameReach := before.Address == after.Address && slices.Equal(before.Hosts, after.Hosts)
	sameTLS := before.Protocol == after.Protocol && slices.Equal(before.Certificates, after.Certificates)
	return !sameReach || !sameTLS
}

// movesProtectedPaths reports whether an edit changes the hosts of a site that has a protected route. The routes follow
// without an edit of their own.
func movesProtectedPaths(v *state.View, e edit) bool {
	before, wasFrontend := e.before.(*state.FrontendSpec)
	after, isFrontend := e.after.(*state.FrontendSpec)
	if !wasFrontend || !isFrontend || slices.Equal(before.Hosts, after.Hosts) {
		return false
	}
	for r := range v.SiteRoutes(after.ID) {
		if !same(protectionOf(r.Spec()), protection{}) {
			return true
		}
	}
	return false
}

func protectionOf(spec state.Spec) (p protection) {
	switch s := spec.(type) {
	case *state.RouteSpec:
		p.Fields = state.Protections(s)
	case *state.FrontendSpec:
		p.Fields = state.Protections(s)
		if s.Secret != "" {
			p.Lists = []string{s.Key}
		}
	case *state.ListenerSpec:
		p.Lists = slices.Concat(s.ProxyProtocol)
	case *state.SettingsSpec:
		p.Maintenance = s.Maintenance
		p.Lists = s.TrustedProxies
		p.OldSecretsFor = s.OldSecretsFor
	}
	return p
}
