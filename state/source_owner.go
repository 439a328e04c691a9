package state

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Ownership marks an object that a source manages. It is immutable.
type Ownership struct {
	Source string `json:"source"`
	// Digest identifies the declaration in effect; see [Declaration]. It is empty for a pool that groups only refer to.
	Digest string `json:"digest,omitempty"`
	// Names lists the host names in an uploaded certificate, which Apply does not parse itself.
	Names []string `json:"names,omitempty"`
	// Weight is the weight that the source declared for a backend. See [BackendSpec.Relisted].
	Weight int `json:"weight,omitempty"`
	// Disabled reports that an operator has taken a backend out of service. The backend then outlives its groups.
	Disabled bool `json:"disabled,omitempty"`
}

// OwnedBy returns the id of the source that owns the object, or "" if the object belongs to the operator.
func (s Stamp) OwnedBy() string {
	if s.Owner == nil {
		return ""
	}
	return s.Owner.Source
}

func (s *Stamp) setOwner(own *Ownership) { s.Owner = own }

// Ownable reports whether a source can own objects of a kind.
func Ownable(k Kind) bool {
	return slices.Contains([]Kind{KindBackend, KindPool, KindRoute, KindFrontend, KindCertificate, KindNetwork, KindVIP, KindListener, KindStream}, k)
}

func refOf(o Object) ref { return ref{o.Kind(), o.ObjectID()} }

func (r ref) String() string { return string(r.kind) + "/" + r.id }

func parseRef(text string) ref {
	kind, id, _ := strings.Cut(text, "/")
	return ref{Kind(kind), id}
}

// ownerOf returns the ownership of o, or nil if o is nil or belongs to the operator.
func ownerOf(o Object) *Ownership {
	if o == nil {
		return nil
	}
	return o.Stamps().Owner
}

// ownerText names the owner of an object for messages.
func ownerText(o Object) string {
	if source := o.Stamps().OwnedBy(); source != "" {
		return fmt.Sprintf("source %q", source)
	}
	return "the operator"
}

// ownedBy returns the objects that a source owns.
func (a *applier) ownedBy(source string) (out []Object) {
	for text := range a.t.index.ids(objectsBySource + source + "\x00") {
		at := parseRef(text)
		out = append(out, a.t.get(at.kind, at.id))
	}
	return out
}

// setOwner replaces the ownership of a stored object without changing its modify index.
func (a *applier) setOwner(o Object, own *Ownership) {
	c := reflect.New(reflect.TypeOf(o).Elem())
	c.Elem().Set(reflect.ValueOf(o).Elem())
	c.Interface().(interface{ setOwner(*Ownership) }).setOwner(own)
	a.t.put(c.Interface().(Object))
	a.config = true
}

// countOwned adds delta to the object count of o's source. Draining backends do not count, so that a source at its
// limit can still replace its backends.
func (t *txn) countOwned(o Object, delta int) {
	own := ownerOf(o)
	if b, ok := o.(*Backend); own == nil || ok && b.AdminState == AdminDecommissioned {
		return
	}
	if n := t.v.OwnedObjects(own.Source) + delta; n > 0 {
		t.v.owned.Set(t.batch, own.Source, n)
	} else {
		t.v.owned.Delete(t.batch, own.Source)
	}
}

// OwnedObjects returns the number of objects that a source owns, excluding draining backends.
func (v *View) OwnedObjects(source string) int {
	n, _ := v.owned.Get(source)
	return n
}

// UsedBySource reports whether a source depends on an object of the operator: either the object is a source with
// groups, or it is listed in the uses of such a source.
func (v *View) UsedBySource(o Object) bool {
	for s := range v.Sources() {
		if v.GroupCount(s.ID) > 0 && (Object(s) == o || s.MayUse(o)) {
			return true
		}
	}
	return false
}

func ownedRefusal(o Object, fix string) *Refusal {
	return &Refusal{Code: CodeOwned, Refs: []string{refOf(o).String()}, Message: fmt.Sprintf("%s %q belongs to %s; %s", o.Kind(), o.ObjectID(), ownerText(o), fix)}
}

// checkOverride rejects an operator's change to an owned object, unless it only enables or disables a backend, sets a
// backend's weight, or switches maintenance.
func (a *applier) checkOverride(spec Spec, old Object) *Refusal {
	if ownerOf(old) == nil {
		return nil
	}
	allowed, fix := old.Spec(), "change it on the source's platform"
	switch s := spec.(type) {
	case *BackendSpec:
		b := allowed.(*BackendSpec)
		b.Weight, b.Drain = s.Weight, s.Drain
		if s.AdminState != AdminDecommissioned {
			b.AdminState = s.AdminState
		}
		fix += ", or only enable it, disable it or set its weight"
	case *RouteSpec:
		allowed.(*RouteSpec).Maintenance = s.Maintenance
		fix += ", or only switch its maintenance"
	case *FrontendSpec:
		allowed.(*FrontendSpec).Maintenance = s.Maintenance
		fix += ", or only switch its maintenance"
	}
	if reflect.DeepEqual(allowed, spec) {
		return nil
	}
	return ownedRefusal(old, fix)
}

// checkDeleteOwned rejects an operator's deletion of an object that a group declares. It also rejects the forced deletion
// of an owned pool, which would remove the pool's backends.
func (a *applier) checkDeleteOwned(op Op, o Object) *Refusal {
	if ownerOf(o) == nil || !a.declared(o) && (!op.Force || op.Kind != KindPool) {
		return nil
	}
	return ownedRefusal(o, "remove it on the source's platform")
}

// keptOwner returns the ownership that an object has after an operation replaces old with spec.
func (a *applier) keptOwner(spec Spec, old Object) *Ownership {
	own := ownerOf(old)
	if s, ok := spec.(*BackendSpec); ok && own != nil && a.source == "" && s.AdminState != old.(*Backend).AdminState {
		next := *own
		next.Disabled = disables(s.AdminState)
		return &next
	}
	return own
}

// disablesAgain reports whether op is an operator's request to disable a backend that its source has already disabled.
// Only a patch that sets admin_state counts, because a put may merely repeat the current state.
func (a *applier) disablesAgain(op Op, spec Spec, old Object) bool {
	b, ok := old.(*Backend)
	if !ok || b.Owner == nil || b.Owner.Disabled || a.source != "" || op.Verb != VerbPatch || !disables(b.AdminState) {
		return false
	}
	var patch struct {
		AdminState AdminState `json:"admin_state"`
	}
	return json.Unmarshal(op.Value, &patch) == nil && patch.AdminState != "" && spec.(*BackendSpec).AdminState == b.AdminState
}

// disables reports whether an admin state takes a backend out of service without removing the backend.
func disables(s AdminState) bool { return s != AdminReady && s != AdminDecommissioned }

// markDisabled records that an operator has disabled an owned backend, so that its source cannot enable the backend.
func (a *applier) markDisabled(id string) {
	b := a.t.get(KindBackend, id)
	own := *ownerOf(b)
	own.Disabled = true
	a.setOwner(b, &own)
	a.event = fmt.Sprintf("disabled backend %s of source %s", id, own.Source)
}

// release queues o and the objects that o refers to for [applier.sweep], as far as sources own them.
func (a *applier) release(o Object) {
	if o == nil || a.t.v.owned.Len() == 0 {
		return
	}
	for _, at := range append(dependencies(o.Spec()), refOf(o)) {
		if ownerOf(a.t.get(at.kind, at.id)) != nil {
			a.released = append(a.released, at)
		}
	}
}

// declared reports whether a group of the object's source declares the object.
func (a *applier) declared(o Object) bool {
	return a.t.index.has(declarationPrefix(o.Stamps().OwnedBy(), refOf(o)))
}

// sweep removes the released objects that no group declares and nothing refers to. Backends drain first.
func (a *applier) sweep() {
	for len(a.released) > 0 {
		o := a.t.get(a.released[0].kind, a.released[0].id)
		a.released = a.released[1:]
		if ownerOf(o) == nil || a.declared(o) {
			continue
		}
		switch o := o.(type) {
		case *Backend:
			if !o.Owner.Disabled && o.AdminState != AdminDecommissioned {
				a.retire(o)
			}
			continue
		case *Pool:
			if a.t.index.has(backendsByPool+o.ID+"\x00") || a.t.index.has(routesByPool+o.ID+"\x00") {
				continue
			}
		case *Listener:
			a.unbind(o)
		case *VIP:
			a.freeAddress(o)
		}
		a.delete(Op{Verb: VerbDelete, Kind: o.Kind(), ID: o.ObjectID()}, o) //nolint:errcheck // an object in use stays until its last user releases it
	}
}

// retire starts the removal of an owned backend.
func (a *applier) retire(b *Backend) {
	spec := b.BackendSpec
	spec.AdminState = AdminDecommissioned
	a.storeAs(&spec, b, &Ownership{Source: b.Owner.Source, Weight: b.Owner.Weight})
}

// unbind detaches the routes of a listener's source from the listener, so that its port can close. A route that has no
// other listener is removed, because it would otherwise apply on every port.
func (a *applier) unbind(l *Listener) {
	for _, id := range slices.Collect(a.t.index.ids(ownedRoutesByListener + l.ID + "\x00")) {
		r := a.t.get(KindRoute, id).(*Route)
		spec := r.RouteSpec
		spec.Listeners = slices.DeleteFunc(slices.Clone(r.Listeners), func(id string) bool { return id == l.ID })
		switch {
		case r.OwnedBy() != l.OwnedBy():
		case len(spec.Listeners) == 0:
			a.remove(KindRoute, id)
		default:
			a.storeAs(&spec, r, &Ownership{Source: r.OwnedBy()})
		}
	}
}

// freeAddress records that the source no longer uses the address of a virtual IP.
func (a *applier) freeAddress(vip *VIP) {
	s, ok := a.t.get(KindSource, vip.OwnedBy()).(*Source)
	if !ok {
		return
	}
	next := *s
	next.Freed = append(slices.DeleteFunc(slices.Clone(s.Freed), func(address string) bool { return address == vip.Address }), vip.Address)
	next.Freed = next.Freed[max(0, len(next.Freed)-maxVIPs):]
	a.t.put(&next)
}
