package state

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// Undoing is what it takes to undo a change, for a command of its own.
type Undoing struct {
	Ops     []Op     // in an order in which each of them is accepted
	Changed []string // objects that are not as the change left them, as kind/id; then it is not to be undone without force
	Kept    []string // pools that stay, as backends drain in them
}

// Undo plans to undo a change on a view. With force, what has changed since is overwritten. What cannot be done is among
// the operations all the same, so that their refusal says why.
func Undo(v *View, ch *Change, force bool) Undoing {
	r := newReverting(v, ch)
	r.plan = newUndoPlan(v)
	r.plan.force = force
	r.run()
	return Undoing{Ops: r.plan.ops, Changed: r.changed, Kept: r.kept}
}

// reverting undoes one change. Without a plan it is the automatic revert, which is part of the log's format: what it does then
// must stay as it is.
type reverting struct {
	*applier
	change  *Change
	changed []string // objects that are not as the change left them
	kept    []string // objects that others need by now
	plan    *undoPlan
	repairs *repairs // set, together with plan, for a [Reversal]
}

// newReverting returns a reverting that works on a copy of v.
func newReverting(v *View, ch *Change) *reverting {
	return &reverting{applier: &applier{t: v.txn(), index: v.Index + 1, at: ch.At, protocol: v.Protocol()}, change: ch}
}

// undoPlan notes as operations what is done to a copy.
type undoPlan struct {
	v       *View
	force   bool
	ops     []Op
	touched map[ref]bool    // by the operations so far
	drained map[string]bool // pools in which a backend drains by them
}

func newUndoPlan(v *View) *undoPlan {
	return &undoPlan{v: v, touched: map[ref]bool{}, drained: map[string]bool{}}
}

// KindsInWriteOrder returns the order in which a transaction should write objects. Unlike [KindsByDependency], whose order is part of
// the log format, it puts frontends before routes: a route may use the {user} of a frontend's auth.
func KindsInWriteOrder() []Kind {
	order := KindsByDependency()
	routes, frontends := slices.Index(order, KindRoute), slices.Index(order, KindFrontend)
	order[routes], order[frontends] = KindFrontend, KindRoute
	return order
}

// run makes every object of the change again what it was before, but for those that are not as the change left them. It
// restores first, what is named before what names it, and then deletes, the other way round; backends drain.
func (r *reverting) run() {
	order := KindsByDependency()
	if r.plan != nil {
		order = KindsInWriteOrder()
	}
	for _, k := range order {
		if k == KindFrontend {
			r.restoreFrontends()
		} else {
			r.restore(k)
		}
	}
	for _, o := range r.change.Objects {
		if o.Kind == KindPool && o.Before == nil {
			r.leaving = append(r.leaving, o.ID)
		}
	}
	for _, k := range slices.Backward(order) {
		if k != KindFrontend {
			r.each(k, r.remove)
		}
	}
}

func (r *reverting) each(k Kind, f func(ObjectChange, Object)) {
	for _, o := range r.change.Objects {
		if o.Kind != k {
			continue
		}
		cur := r.t.get(o.Kind, o.ID)
		if r.untouched(o, cur) {
			f(o, cur)
		} else if name := string(o.Kind) + "/" + o.ID; !contains(r.changed, name) {
			r.changed = append(r.changed, name)
		}
	}
}

// untouched says that an object is as the change left it, or as this revert does. A backend that the change
// took out may have drained and gone by now; that is still the change's doing.
func (r *reverting) untouched(o ObjectChange, cur Object) bool {
	switch {
	case r.plan != nil && r.plan.force:
		return true
	case cur == nil:
		return o.After == nil || o.Kind == KindBackend && decommissions(o)
	case cur.Stamps().ModifyIndex == r.index:
		return true
	}
	return o.After != nil && cur.Stamps().ModifyIndex == r.change.Index
}

func decommissions(o ObjectChange) bool {
	spec, errs := DecodeSpec(o.Kind, o.After, nil)
	b, ok := spec.(*BackendSpec)
	return len(errs) == 0 && ok && b.AdminState == AdminDecommissioned
}

// restore brings back what was there before the change.
func (r *reverting) restore(k Kind) {
	r.each(k, func(o ObjectChange, cur Object) {
		if o.Before != nil && !r.bring(o, cur) {
			r.failed(o)
		}
	})
}

// failed notes an object that cannot be what it was.
func (r *reverting) failed(o ObjectChange) {
	switch {
	case r.repairs != nil:
		r.salvage(o)
	case r.plan != nil:
		r.plan.put(o)
	default:
		r.changed = append(r.changed, string(o.Kind)+"/"+o.ID)
	}
}

// bring puts an object back, and says whether it could.
func (r *reverting) bring(o ObjectChange, cur Object) bool {
	spec, errs := DecodeSpec(o.Kind, o.Before, nil)
	if len(errs) > 0 {
		return false
	}
	if r.repairs != nil {
		r.recreateDependencies(spec)
	}
	if cur == nil || !reflect.DeepEqual(cur.Spec(), spec) {
		if r.check(spec, cur) != nil {
			return false
		}
		r.store(spec, cur)
	}
	if r.plan != nil { // also if it is so already: the answer says so
		r.plan.put(o)
	}
	return true
}

// restoreFrontends brings frontends back in whatever order their hosts and keys become free; one whose host
// somebody else has by now stays away.
func (r *reverting) restoreFrontends() {
	waiting := map[string]ObjectChange{}
	r.each(KindFrontend, func(o ObjectChange, cur Object) {
		if o.Before == nil && cur != nil { // first, as it may have what the others want back
			r.applier.remove(o.Kind, o.ID)
			if r.plan != nil {
				r.plan.push(Op{Verb: VerbDelete, Kind: o.Kind, ID: o.ID})
			}
		} else if o.Before != nil {
			waiting[o.ID] = o
		}
	})
	r.bringFrontends(waiting)
	if r.plan != nil && len(waiting) > 0 { // they may have what each other wants back
		for _, id := range sortedKeys(waiting) {
			r.vacate(id)
		}
		r.bringFrontends(waiting)
	}
	for _, id := range sortedKeys(waiting) {
		r.failed(waiting[id])
	}
}

// bringFrontends brings back those that can be, and leaves the others in waiting.
func (r *reverting) bringFrontends(waiting map[string]ObjectChange) {
	for progress := true; progress; {
		progress = false
		for _, id := range slices.Backward(sortedKeys(waiting)) {
			if r.bring(waiting[id], r.t.get(KindFrontend, id)) {
				delete(waiting, id)
				progress = true
			}
		}
	}
}

// vacate takes hosts and key from a frontend that gets others in a moment.
func (r *reverting) vacate(id string) {
	cur, ok := r.t.get(KindFrontend, id).(*Frontend)
	if !ok {
		return
	}
	spec := cur.FrontendSpec
	spec.Hosts, spec.Key = []string{}, ""
	r.store(&spec, cur)
	r.plan.push(Op{Verb: VerbPatch, Kind: KindFrontend, ID: id, Value: json.RawMessage(`{"hosts":null,"key":null}`)})
}

// remove takes away what the change created.
func (r *reverting) remove(o ObjectChange, cur Object) {
	if o.Before != nil || cur == nil {
		return
	}
	if r.plan != nil {
		r.planRemoval(o, cur)
		return
	}
	if _, refusal := r.delete(Op{Verb: VerbDelete, Kind: o.Kind, ID: o.ID}, cur); refusal != nil {
		r.kept = append(r.kept, string(o.Kind)+"/"+o.ID)
	}
}

// planRemoval is remove for a plan: only a pool in which backends drain by this very undoing is kept, and anything else that
// stands in the way is for the refusal to say. A [Reversal] must not be refused, so it keeps such objects too.
func (r *reverting) planRemoval(o ObjectChange, cur Object) {
	if b, ok := cur.(*Backend); ok {
		r.plan.drained[b.Pool] = true
	}
	if o.Kind == KindPool && r.plan.drained[o.ID] {
		r.kept = append(r.kept, string(o.Kind)+"/"+o.ID)
		return
	}
	op := Op{Verb: VerbDelete, Kind: o.Kind, ID: o.ID}
	if _, refusal := r.delete(op, cur); refusal != nil && r.repairs != nil {
		r.kept = append(r.kept, string(o.Kind)+"/"+o.ID)
		return
	}
	r.plan.push(op)
}

// push adds an operation. The first one on an object insists on what the plan was made from.
func (p *undoPlan) push(op Op) {
	at := ref{op.Kind, op.ID}
	if cur := p.v.Get(op.Kind, op.ID); cur != nil && !p.force && !p.touched[at] {
		op.IfMatch = cur.Stamps().ModifyIndex
	}
	p.touched[at] = true
	p.ops = append(p.ops, op)
}

// put adds what makes an object what it was before the change.
func (p *undoPlan) put(o ObjectChange) {
	op := Op{Verb: VerbPut, Kind: o.Kind, ID: o.ID, Value: o.Before}
	cur := p.v.Get(o.Kind, o.ID)
	if cur == nil && !p.force {
		op.Verb = VerbCreate
	}
	if patch := withoutInherited(o.Before, cur); patch != nil {
		p.push(Op{Verb: VerbPatch, Kind: o.Kind, ID: o.ID, Value: patch})
	}
	p.push(op)
}

// withoutInherited returns a patch that removes the secrets and the maintenance which an object did not have before. A put
// that leaves them out would keep them. It returns nil if there is nothing to remove.
func withoutInherited(before json.RawMessage, cur Object) json.RawMessage {
	if cur == nil {
		return nil
	}
	was := NewSpec(cur.Kind())
	if json.Unmarshal(before, was) != nil {
		return nil
	}
	had := map[string]bool{}
	for _, f := range SecretsOf(was) {
		had[f.Pointer] = f.set()
	}
	patch := map[string]any{}
	if maintenanceOf(was) == nil && maintenanceOf(cur.Spec()) != nil {
		patch["maintenance"] = nil
	}
	was.Inherit(cur)
	for _, f := range SecretsOf(was) {
		if f.set() && !had[f.Pointer] {
			setNull(patch, f.Pointer[1:]) // only the secret: the object may be invalid without the fields around it
		}
	}
	if len(patch) == 0 {
		return nil
	}
	raw, err := json.Marshal(patch)
	if err != nil {
		return nil
	}
	return raw
}

func maintenanceOf(spec Spec) *Maintenance {
	switch s := spec.(type) {
	case *RouteSpec:
		return s.Maintenance
	case *FrontendSpec:
		return s.Maintenance
	case *SettingsSpec:
		return s.Maintenance
	}
	return nil
}

// setNull makes a merge patch remove the field at a path such as "dns/secret".
func setNull(patch map[string]any, path string) {
	name, rest, nested := strings.Cut(path, "/")
	if !nested {
		patch[name] = nil
		return
	}
	inner, ok := patch[name].(map[string]any)
	if !ok {
		inner = map[string]any{}
		patch[name] = inner
	}
	setNull(inner, rest)
}

// Without returns a copy of the view in which the objects of a change are as they were before it. The copy is meant for
// comparisons: its objects are not checked against each other. The change must not be truncated.
func (v *View) Without(ch *Change) *View {
	a := applier{t: v.txn(), index: v.Index, at: ch.At}
	for _, o := range ch.Objects {
		if o.Before == nil {
			a.t.delete(o.Kind, o.ID)
		} else if spec, errs := DecodeSpec(o.Kind, o.Before, nil); len(errs) == 0 { // Apply has accepted it before
			a.t.put(spec.stored(&a, Stamp{}, a.t.get(o.Kind, o.ID)))
		}
	}
	return a.t.commit()
}
