package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"

	"github.com/lbnode/lbnode/internal/btree"
)

// Apply applies the command at the given log index to v, and returns the new view and the result. It does not modify v.
// A rejected command only advances the index and caches its result under its request id. Apply accepts any command that
// [Decode] accepts and never panics.
func Apply(v *View, index, term uint64, c Command) (next *View, res Result) {
	return new(Sequence).Apply(v, index, term, c)
}

// A Sequence applies consecutive commands with less copying than [Apply]. Only the most recently returned view is
// valid, because the next command modifies it in place. After a view has been published, the Sequence must not be used
// again.
type Sequence struct{ batch btree.Batch }

// Apply is like the function [Apply], but may reuse memory from earlier commands in the sequence.
func (s *Sequence) Apply(v *View, index, term uint64, c Command) (next *View, res Result) {
	if c.Type == TypePart {
		next, res = applyPart(v, index, term, c)
	} else {
		next, res = s.apply(v, index, term, c, maxHistoryBytes)
	}
	next.protocol = max(next.protocol, c.Protocol)
	return next, res
}

// replayResult returns the cached result if the request id has been used before, and reports whether it has.
func replayResult(v *View, index, term uint64, requestID, fingerprint string) (*View, Result, bool) {
	k, ok := v.results.Get(requestID)
	if !ok || requestID == "" {
		return nil, Result{}, false
	}
	next := *v
	next.Index, next.Term = index, term
	if k.Fingerprint != fingerprint {
		return &next, Result{Index: index, Refusal: &Refusal{
			Code:    CodeReused,
			Message: "this request id was used for a different request; use a new one",
		}}, true
	}
	return &next, k.Result, true
}

// apply applies a complete command, as opposed to one part of a command that spans several log entries. If the change
// exceeds limit bytes, its history entry is truncated.
func (s *Sequence) apply(v *View, index, term uint64, c Command, limit int) (*View, Result) {
	fingerprint := fingerprintOf(c)
	if next, res, ok := replayResult(v, index, term, c.RequestID, fingerprint); ok {
		return next, res
	}
	a := applier{t: v.txn(), index: index, at: c.At, scope: c.Scope, undelete: c.Undelete, protocol: max(v.Protocol(), c.Protocol), journal: newJournal(limit, len(c.Ops))}
	res := Result{Index: index}
	switch {
	case c.Source != nil:
		res.Ops, res.Refusal = a.changeSource(c)
	case c.Type == TypeInit:
		res.Refusal = a.init(c)
	case c.Type == TypeTxn:
		res.Refusal = cmp.Or(a.checkOpen(c), a.enterSite(c.SiteToken))
		if res.Refusal == nil {
			a.adopt(c.Adopt, c.KeepGuards)
			res.Ops, res.Refusal = a.ops(c.Ops)
		}
		if res.Refusal == nil {
			a.claim(c.Claims, res.Ops)
			res.Refusal = cmp.Or(a.resolveSites(), a.checkSiteResult())
			a.noteApplied(c.Applied)
		}
		if res.Refusal == nil && c.Confirm != nil {
			c.Note, res.Refusal = a.confirm(*c.Confirm, c)
		}
		if res.Refusal == nil {
			res.Refusal = a.checkJudgments(c.Judgments)
		}
		if res.Refusal == nil && c.CheckPorts {
			res.Refusal = a.checkPorts(v, c.Ops)
		}
		if res.Refusal == nil && c.Recheck {
			res.Refusal = a.recheck(v, c.Ops)
		}
	case c.Type == TypeStates:
		a.applyStateChanges(c.Changes)
		a.applyNodeChanges(c.Nodes)
		a.applyVIPChanges(c.VIPs)
		a.applyAccountChanges(c.Accounts)
		a.applyIssuanceChanges(c.Certificates)
		a.applyDiscoveryChanges(c.Discoveries)
	case c.Type == TypeRestore:
		if res.Refusal = a.checkOpen(c); res.Refusal == nil {
			res.Refusal = a.restore(c.Restore)
		}
	case c.Type == TypeBBB:
		res.BBB, res.Refusal = a.bbb(c.BBB)
	case c.Type == TypeReseal:
		res.Refusal = a.reseal(c.Reseal)
	}
	if res.Refusal == nil {
		res.Refusal = a.resolveSites()
	}
	var next *View
	var change *Change
	if res.Refusal == nil {
		a.stampFollowers(res.Ops)
		a.sweep()
		a.interruptRollouts(c)
		change = a.journal.change(a.t, index, c)
		res.Refusal = a.awaitConfirmation(c, change)
	}
	if change == nil && res.Refusal == nil {
		if change = endedMeetingsChange(c, res); c.Type == TypeEvent {
			change = eventChange(c, res)
		} else if a.event != "" {
			c.Event = a.event
			change = eventChange(c, res)
		}
	}
	if res.Refusal != nil {
		res.Ops, res.BBB, change = nil, nil, nil
		same := *v
		next = &same
	} else {
		next = a.t.commit()
		next.recordJudgments(&s.batch, c.Judgments)
		if a.config {
			next.ConfigGen = index
		}
		if a.state {
			next.StateGen = index
		}
	}
	next.Index, next.Term = index, term
	next.cacheResult(&s.batch, c.RequestID, fingerprint, res)
	next.record(&s.batch, change)
	return next, res
}

// fingerprintOf returns a hash of the command's content, used to detect the reuse of a request id. It excludes metadata
// such as the actor, the time and the request id, which may differ between retries.
func fingerprintOf(c Command) string {
	if c.RequestID == "" {
		return ""
	}
	b, err := Command{ClusterID: c.ClusterID, Ops: c.Ops, Changes: c.Changes, VIPs: c.VIPs, Nodes: c.Nodes, Certificates: c.Certificates, Accounts: c.Accounts, Discoveries: c.Discoveries, ConfirmWithin: c.ConfirmWithin, Confirm: c.Confirm, Restore: c.Restore, BBB: c.BBB, Reseal: c.Reseal, Source: c.Source}.appendJSON(nil)
	if err != nil { // only invalid raw JSON can fail here, and Decode has already parsed it
		b = []byte(err.Error())
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:8])
}

// applier applies one command to a transaction.
type applier struct {
	t            *txn
	index        uint64
	at           time.Time
	scope        []string // pools that the command is restricted to
	undelete     bool     // copied from Command.Undelete
	protocol     uint8    // command protocol version that selects the validation rules
	deletedPools []string // pools that the command deletes

	site *siteScope // nil unless the command is restricted to a site

	config, state bool // whether the command changed the configuration and the observed state, respectively
	journal       journal
	unresolved    unresolved

	changesRollout bool // the command starts or updates a rollout

	source   string // the source that the command acts for, if any
	event    string // summary for the history if the command changes no spec; see markDisabled
	released []ref  // owned objects that may have lost their last declaration or user; see sweep
}

func (a *applier) init(c Command) *Refusal {
	switch a.t.v.ClusterID {
	case c.ClusterID:
		return nil
	case "":
		a.t.v.ClusterID = c.ClusterID
		return nil
	}
	return &Refusal{Code: CodeCluster, Message: fmt.Sprintf("this is cluster %s, not %s", a.t.v.ClusterID, c.ClusterID)}
}

func (a *applier) ops(ops []Op) ([]OpResult, *Refusal) {
	out := make([]OpResult, 0, len(ops))
	for _, op := range ops {
		if op.Kind == KindPool && op.Verb == VerbDelete {
			a.deletedPools = append(a.deletedPools, op.ID)
		}
	}
	for i, op := range ops {
		if op.Verb == VerbDelete && inheritsRefsTo(op.Kind) {
			if refusal := a.resolveSites(); refusal != nil {
				return nil, refusal
			}
		}
		a.unresolved.op = i
		r, refusal := a.op(op)
		if refusal != nil {
			refusal.Op = i
			return nil, refusal
		}
		out = append(out, r)
	}
	if refusal := a.resolveSites(); refusal != nil {
		return nil, refusal
	}
	return out, nil
}

// inheritsRefsTo reports whether a route can inherit references to objects of kind k. Sites must be resolved before such
// an object is deleted, to tell whether it is still in use.
func inheritsRefsTo(k Kind) bool { return k == KindPool || k == KindNetwork || k == KindListener }

func (a *applier) op(op Op) (OpResult, *Refusal) {
	res := OpResult{Kind: op.Kind, ID: op.ID}
	if kindIndex(op.Kind) < 0 {
		return res, &Refusal{Code: CodeInvalid, Message: fmt.Sprintf("unknown kind %q", op.Kind)}
	}
	if op.Kind == KindBlock {
		a.dropEndedBlocks()
	}
	old := a.t.get(op.Kind, op.ID)
	if refusal := a.site.checkTarget(op, old); refusal != nil {
		return res, refusal
	}
	base := old
	if old == nil && op.Kind == KindSettings && op.Verb == VerbPatch {
		base = defaultSettings() // default settings exist even before the first write
	}
	if base == nil && (op.Verb == VerbPatch || op.Verb == VerbDelete || op.IfMatch != 0) {
		return res, &Refusal{Code: CodeNotFound, Message: fmt.Sprintf("there is no %s %q", op.Kind, op.ID)}
	}
	if op.IfMatch != 0 && base.Stamps().ModifyIndex != op.IfMatch {
		return res, &Refusal{Code: CodeMismatch, Message: fmt.Sprintf("%s %q has modify_index %d, not %d: read it again",
			op.Kind, op.ID, base.Stamps().ModifyIndex, op.IfMatch)}
	}
	if op.Verb == VerbDelete {
		if refusal := a.outOfScope(op, old, nil); refusal != nil {
			return res, refusal
		}
		return a.delete(op, old)
	}
	if op.Kind == KindRollout {
		return a.rolloutOp(op, old)
	}
	revives := a.undelete && Undeletes(op, old)
	if revives {
		base = undeleted(old)
	}
	spec, refusal := specForOp(op, base)
	if refusal != nil {
		return res, refusal
	}
	if refusal := a.outOfScope(op, old, spec); refusal != nil {
		return res, refusal
	}
	if r, ok := spec.(*RouteSpec); ok && r.Site != "" {
		a.noteRouteWrite(op, r, old)
	}
	disablesAgain := a.disablesAgain(op, spec, old)
	switch {
	case old == nil, revives:
		res.Effect = EffectCreated
	case Describes(spec, old) && !disablesAgain:
		res.Effect, res.ModifyIndex = EffectUnchanged, old.Stamps().ModifyIndex
		return res, nil
	case op.Verb == VerbCreate:
		return res, &Refusal{Code: CodeExists, Message: fmt.Sprintf("%s %q exists and is different; use PUT or PATCH to change it", op.Kind, op.ID)}
	default:
		res.Effect = EffectUpdated
	}
	if refusal := a.check(spec, old); refusal != nil {
		return res, refusal
	}
	a.store(spec, old)
	if disablesAgain {
		a.markDisabled(op.ID)
	}
	res.ModifyIndex = a.index
	return res, nil
}

// specForOp returns the validated spec that results from a create, put or patch operation.
func specForOp(op Op, old Object) (Spec, *Refusal) {
	raw, base := op.Value, old
	if op.Verb == VerbPatch {
		base = nil // do not inherit fields from the stored object, so that null in a patch resets a field
		merged, err := mergePatch(patchTarget(old, op.Value), op.Value)
		if err != nil {
			return nil, &Refusal{Code: CodeInvalid, Message: "the patch cannot be merged", Errors: []FieldError{{Message: err.Error()}}}
		}
		raw = merged
	} else if op.Verb != VerbPut && op.Verb != VerbCreate {
		return nil, &Refusal{Code: CodeInvalid, Message: fmt.Sprintf("unknown verb %q", op.Verb)}
	}
	spec, errs := decodeSpec(op.Kind, op.ID, raw, base)
	if r, ok := spec.(hashKeeper); ok && op.Verb == VerbPatch { // a patch replaces whole account lists, so restore the omitted credential hashes
		r.keepHashes(old)
	}
	if len(errs) == 0 && spec.ObjectID() != op.ID {
		errs = []FieldError{{Pointer: "/id", Message: fmt.Sprintf("must be %q, or left out; an id cannot be changed", op.ID)}}
	}
	if len(errs) > 0 {
		return nil, &Refusal{Code: CodeInvalid, Message: fmt.Sprintf("%s %q is not valid", op.Kind, op.ID), Errors: errs}
	}
	return spec, nil
}

// check rejects a spec that may not replace old, or that checkSpec rejects.
func (a *applier) check(spec Spec, old Object) *Refusal {
	if refusal := a.checkOverride(spec, old); refusal != nil {
		return refusal
	}
	return a.checkSpec(spec, old)
}

// checkSpec rejects a spec that conflicts with other objects, refers to missing objects, or uses values that need a newer
// command protocol version.
func (a *applier) checkSpec(spec Spec, old Object) *Refusal {
	if s, ok := spec.(protocolChecked); ok {
		if errs := s.newValues(a.protocol); len(errs) > 0 {
			return &Refusal{Code: CodeInvalid, Message: fmt.Sprintf("%s %q is not valid", spec.Kind(), spec.ObjectID()), Errors: errs}
		}
	}
	if s, ok := spec.(conflictChecker); ok {
		if refusal := s.check(a, old); refusal != nil {
			return refusal
		}
	}
	return a.checkRefs(spec)
}

// checkRefs rejects a spec that refers to missing objects.
func (a *applier) checkRefs(spec Spec) *Refusal {
	if s, ok := spec.(refChecker); ok {
		return s.checkRefs(a)
	}
	return nil
}

func contains(list []string, s string) bool {
	for _, x := range list {
		if x == s {
			return true
		}
	}
	return false
}

// store saves a valid spec, preserving the creation index and status of the object that it replaces.
func (a *applier) store(spec Spec, old Object) {
	if ownerOf(old) != nil && a.source == "" && a.declared(old) { // the history records an operator's override
		a.journal.touch(a.t, spec.Kind(), spec.ObjectID())
	}
	a.storeAs(spec, old, a.keptOwner(spec, old))
	if s, ok := spec.(*SourceSpec); ok {
		a.narrowListeners(s)
	}
}

// storeAs is like store, but sets the object's owner. Owned objects stay out of the history.
func (a *applier) storeAs(spec Spec, old Object, own *Ownership) {
	stamp := Stamp{CreateIndex: a.index, ModifyIndex: a.index, Owner: own}
	if old != nil {
		stamp.CreateIndex = old.Stamps().CreateIndex
	}
	a.config = true
	if own == nil {
		a.journal.touch(a.t, spec.Kind(), spec.ObjectID())
	}
	a.release(old)
	if s, ok := spec.(pooled); ok {
		for _, id := range s.Pools() {
			a.ensurePool(id)
		}
	}
	next := spec.stored(a, stamp, old)
	a.t.put(next)
	a.touchSite(old)
	a.touchSite(next)
}

// ensurePool creates a pool with default settings if it does not exist, so that registering a backend takes a single
// API call.
func (a *applier) ensurePool(id string) {
	if a.t.get(KindPool, id) != nil {
		return
	}
	p := &Pool{PoolSpec: PoolSpec{ID: id}, Stamp: Stamp{CreateIndex: a.index, ModifyIndex: a.index}}
	p.Normalize()
	a.journal.touch(a.t, KindPool, id)
	a.t.put(p)
}

// backendStatus returns the status of an updated backend. It keeps the previous status, except for fields that a new
// address, pool or admin state invalidates.
func (a *applier) backendStatus(prev *Backend, s *BackendSpec) BackendStatus {
	if prev == nil {
		return BackendStatus{Gen: a.index, AdminIndex: a.index, AdminSince: a.at, Verdict: VerdictUnknown, StateSince: a.at, StateIndex: a.index}
	}
	st := prev.BackendStatus
	if prev.Address != s.Address || prev.Pool != s.Pool {
		st.Gen, st.Verdict, st.VerdictText = a.index, VerdictUnknown, ""
		st.StateSince, st.StateIndex = a.at, a.index
	}
	if prev.Pool != s.Pool {
		st.Canary, st.Replaced = Canary{}, false
	}
	if prev.AdminState != s.AdminState {
		st.AdminIndex, st.AdminSince, st.Replaced = a.index, a.at, false
		if st.Drained {
			st.Drained, st.StateSince, st.StateIndex = false, a.at, a.index
		}
	}
	return st
}

func (a *applier) delete(op Op, old Object) (OpResult, *Refusal) {
	if refusal := a.checkDeleteOwned(op, old); refusal != nil {
		return OpResult{}, refusal
	}
	if o, ok := old.(deletable); ok {
		switch instead, refusal := o.delete(a, op); {
		case refusal != nil:
			return OpResult{}, refusal
		case instead != nil:
			return *instead, nil
		}
	}
	a.remove(op.Kind, op.ID)
	return OpResult{Kind: op.Kind, ID: op.ID, Effect: EffectDeleted, ModifyIndex: a.index}, nil
}

func (a *applier) remove(k Kind, id string) {
	old := a.t.get(k, id)
	if ownerOf(old) == nil {
		a.journal.touch(a.t, k, id)
	}
	a.release(old)
	a.t.delete(k, id)
	a.touchSite(old)
	a.config = true
	if k == KindFrontend {
		a.unbindTokens(id)
	}
	if o, ok := old.(forgettable); ok {
		o.forget(a.t.v)
	}
}

func (a *applier) decommission(b *Backend, value json.RawMessage) (OpResult, *Refusal) {
	res := OpResult{Kind: KindBackend, ID: b.ID, Effect: EffectUpdated, ModifyIndex: a.index}
	s, refusal := decommissioned(b, value)
	if refusal != nil {
		return res, refusal
	}
	if s.AdminState == b.AdminState && s.Drain == b.Drain {
		res.Effect, res.ModifyIndex = EffectUnchanged, b.ModifyIndex
		return res, nil
	}
	a.store(s, b)
	return res, nil
}

func summarizeRefs(refs []string) string {
	const most = 5
	s := ""
	for i, r := range refs {
		if i == most {
			return fmt.Sprintf("%s and %d more", s, len(refs)-most)
		}
		if i > 0 {
			s += ", "
		}
		s += r
	}
	return s
}

func (a *applier) applyStateChanges(changes []StateChange) {
	for _, ch := range changes {
		b, ok := a.t.get(KindBackend, ch.ID).(*Backend)
		if !ok {
			continue
		}
		next, changed := *b, false
		if ch.To != "" && ch.Gen == b.Gen && ch.From == b.Verdict && ch.To != b.Verdict {
			next.Verdict, next.VerdictText, changed = ch.To, ch.Text, true
		}
		if ch.Drained != 0 && ch.Drained == b.AdminIndex && b.Draining() && !a.t.v.HasMeetings(b.ID) {
			next.Drained, changed = true, true
		}
		if !changed {
			continue
		}
		a.state = true
		if next.Drained && next.AdminState == AdminDecommissioned {
			a.remove(KindBackend, b.ID)
			continue
		}
		next.StateSince, next.StateIndex = a.at, a.index
		a.t.put(&next)
	}
}
