package verdict

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/fieldtest"
)

// undoable lists the fields whose change may be undone automatically, because they protect nothing. Routes, pools
// and frontends have the tag undo:"auto" instead.
var undoable = map[state.Kind]fieldtest.Excuses{
	state.KindBackend: {
		"it says where requests go":      "id address pool weight tags load_factor backup source.{name,weight,backup,missing}",
		"it protects no data":            "max_connections",
		"inService decides about drains": "admin_state drain.{deadline,on_deadline,sticky}",
	},
	state.KindFrontend: {
		"it has no effect without a secret": "key",
	},
	state.KindListener: {
		"it says where the same clients connect": "id port http3",
	},
	state.KindSettings: {
		"it concerns the nodes": "id fence_after undo_on_failure",
		"it shapes responses":   "public_url playback_url player_url",
	},
	state.KindVIP: {
		"it says which node has the address": "id address interface nodes mode without_quorum lease failback",
	},
}

// staysForProtection reports whether an edit that sets a field of before is kept because it may be a protection.
func staysForProtection(t *testing.T, before state.Spec, f fieldtest.Field) bool {
	t.Helper()
	o := state.ObjectChange{Kind: before.Kind(), ID: "x", Before: encode(t, before)}
	after := decode(o.Kind, o.Before)
	f.Set(after)
	o.After = encode(t, after)
	if decode(o.Kind, o.After) == nil {
		t.Fatalf("cannot decode %s", o.After)
	}
	err := checkUndoable(state.NewView(), []state.ObjectChange{o})
	return err != nil && strings.Contains(err.Error(), "protection")
}

func encode(t *testing.T, spec state.Spec) json.RawMessage {
	t.Helper()
	raw, err := json.Marshal(spec)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// No edit of any field of any kind is undone automatically, unless the field is tagged, or excused in undoable.
func TestCheckUndoable_everyField(t *testing.T) {
	t.Parallel()
	for _, k := range state.AllKinds() {
		if k == state.KindRollout {
			continue // a change with a rollout gets no verdict; see subjectOf
		}
		before := state.NewSpec(k)
		if pool, ok := before.(*state.PoolSpec); ok {
			pool.Sticky.Cookie = "lb" // its attributes count only while the pool has a cookie
		}
		fields := fieldtest.Of(reflect.TypeOf(before))
		reasons := undoable[k].For(t, fields)
		for _, f := range fields {
			want := reasons[f.Name] == "" && f.Tag("undo") != "auto"
			if got := staysForProtection(t, before, f); got != want {
				t.Errorf("%s of a %s counts as a protection: %t, want %t; add it to changesProtection, or excuse it in undoable", f.Name, k, got, want)
			}
		}
	}
}

// An edit that extends a protection to other requests adds protection.
func TestCheckUndoable_everyMoveOfAProtection(t *testing.T) {
	t.Parallel()
	access := state.Access{Allow: []string{"10.0.0.1"}}
	for _, before := range []state.Spec{&state.RouteSpec{Access: access}, &state.FrontendSpec{Access: access}} {
		for _, f := range fieldtest.Of(reflect.TypeOf(before)) {
			selects := f.Name == "hosts" || f.Name == "priority" || strings.HasPrefix(f.Name, "match.")
			if selects && !staysForProtection(t, before, f) {
				t.Errorf("a change of %s of a protected %s may be undone", f.Name, before.Kind())
			}
		}
	}
}

// commandLog applies commands to a view.
type commandLog struct {
	t    *testing.T
	view *state.View
}

func (h *commandLog) apply(c state.Command) state.Result {
	c.At = time.Unix(1e9, 0).UTC()
	c.Protocol = state.CommandProtocol
	var res state.Result
	h.view, res = state.Apply(h.view, h.view.Index+1, 1, c)
	return res
}

// write applies an operator's command, and returns its entry in the history.
func (h *commandLog) write(ops ...state.Op) *state.Change {
	h.t.Helper()
	res := h.apply(state.Command{Type: state.TypeTxn, Actor: "local", Ops: ops, Undelete: true})
	if res.Refusal != nil {
		h.t.Fatalf("%v %v", res.Refusal, res.Refusal.Errors)
	}
	change, _ := h.view.Change(res.Index)
	return change
}

// versions holds a JSON object whose # stands for a digit, so that each digit gives another object of the kind.
var versions = map[state.Kind]string{
	state.KindBackend:     `{"address":"10.0.0.#:80","pool":"p"}`,
	state.KindPool:        `{"slow_start":"#s"}`,
	state.KindRoute:       `{"match":{"path":"/#"},"backend_pool":"p"}`,
	state.KindFrontend:    `{"hosts":["a#.test"]}`,
	state.KindSettings:    `{"fence_after":"1#s"}`,
	state.KindVIP:         `{"address":"192.0.2.#"}`,
	state.KindListener:    `{"port":808#}`,
	state.KindStream:      `{"port":543#,"backend_pool":"p"}`,
	state.KindCertificate: `{"issuers":["ca"],"names":["a#.test"]}`,
	state.KindIssuer:      `{"directory":"https://ca#.invalid/acme"}`,
	state.KindZone:        `{"ttl":"1#s"}`,
	state.KindSource:      `{"hosts":["a#.test"]}`,
	state.KindNotifier:    `{"url":"https://chat.invalid/#"}`,
	state.KindNetwork:     `{"addresses":["10.0.0.#"]}`,
	state.KindProvider:    `{"issuer":"https://id#.invalid","client_id":"a","client_secret":"b","session_key":"c"}`,
	state.KindToken:       `{"role":"viewer","hash":"#` + strings.Repeat("a", 63) + `"}`,
}

// An undo never overwrites what an operator has written since the change, whether before or after the undo was planned.
func TestPlanUndo_everyKindKeepsAConcurrentChange(t *testing.T) {
	t.Parallel()
	for _, k := range state.Kinds() {
		if versions[k] == "" {
			t.Fatalf("add the kind %s to versions", k)
		}
		id := "x.test"
		if k == state.KindSettings {
			id = state.SettingsID
		}
		version := func(id, digit string) state.Op { return put(k, id, strings.ReplaceAll(versions[k], "#", digit)) }
		remove := state.Op{Verb: state.VerbDelete, Kind: k, ID: id}
		first := []state.Op{version(id, "1")}
		for name, r := range map[string]race{
			"created, then edited":     {change: first, operator: version(id, "3")},
			"edited, then edited":      {before: first, change: []state.Op{version(id, "2")}, operator: version(id, "3")},
			"edited, then deleted":     {before: first, change: []state.Op{version(id, "2")}, operator: remove},
			"replaced, then put again": {before: first, change: []state.Op{remove, version("y.test", "2")}, operator: version(id, "3")},
		} {
			deletes := r.operator.Verb == state.VerbDelete || r.change[0].Verb == state.VerbDelete
			if k == state.KindSettings && deletes {
				continue // the settings always exist
			}
			t.Run(string(k)+"/"+name, r.run)
		}
	}
}

// race is a change that is being undone while an operator writes one of its objects.
type race struct {
	before, change []state.Op
	operator       state.Op
}

func (r race) run(t *testing.T) {
	h := &commandLog{t, state.NewView()}
	h.write(append([]state.Op{put(state.KindPool, "p", `{}`), put(state.KindIssuer, "ca", `{"directory":"https://ca.invalid/acme"}`)}, r.before...)...)
	changes := []*state.Change{h.write(r.change...)}
	undo, kept := planUndo(h.view, changes)
	if kept != nil {
		if !strings.Contains(kept.Error(), "protection") {
			t.Fatalf("the change stays, because %v", kept)
		}
		return
	}
	undisturbed := *h
	if res := undisturbed.apply(undo); res.Refusal != nil {
		t.Fatalf("without the operator, the undo is rejected: %v", res.Refusal)
	}
	if !rolledBack(undisturbed.view, changes...) && r.operator.Kind != state.KindSettings {
		t.Error("without the operator, the undo does not restore the objects")
	}
	h.write(r.operator)
	if _, kept := planUndo(h.view, changes); kept == nil {
		t.Error("an undo is planned after the operator's change")
	}
	if res := h.apply(undo); res.Refusal == nil {
		t.Error("an undo that was planned before the operator's change is accepted after it")
	}
}
