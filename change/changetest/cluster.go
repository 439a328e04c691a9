// Package changetest runs the planners and rules of package change against a state in memory, without the HTTP API.
package changetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// Cluster is a cluster of one node, n1, whose settings open the ports 80 and 443. Its fields apply to all later
// changes. It stores secrets unencrypted.
type Cluster struct {
	Probe       func(context.Context, *state.Backend, *state.Pool) (int, error) // passes by default
	Listeners   []netip.AddrPort                                                // see change.Cluster
	OldMember   bool                                                            // a member supports only protocol 5
	Protocol    uint8                                                           // the newest protocol that all members support, unless OldMember is set
	BehindProxy bool                                                            // see change.Cluster
	Force       bool                                                            // see site.Options
	Prune       bool                                                            // see document.Caller
	FailOn      string                                                          // see change.Change
	RequestID   string                                                          // by default, each change gets a new one

	t    testing.TB
	view *state.View
}

// New returns a cluster without objects.
func New(t testing.TB) *Cluster {
	c := &Cluster{t: t, Protocol: state.CommandProtocol}
	c.Probe = func(context.Context, *state.Backend, *state.Pool) (int, error) { return http.StatusOK, nil }
	c.view, _ = change.Try(state.NewView(), state.Command{Type: state.TypeInit, ClusterID: "test"})
	return c
}

// View implements change.Store.
func (c *Cluster) View() *state.View { return c.view }

// Do implements change.Store.
func (c *Cluster) Do(_ context.Context, cmd state.Command) (state.Result, error) {
	if (cmd.KeepGuards || len(cmd.Claims) > 0) && !c.supports(change.GuardsProtocol) {
		return state.Result{}, state.ErrOldMember
	}
	next, res := change.Try(c.view, cmd)
	c.view = next
	if res.Refusal != nil {
		return res, res.Refusal
	}
	return res, nil
}

// SetVerdict gives a backend a health verdict.
func (c *Cluster) SetVerdict(id string, to state.Verdict) {
	c.t.Helper()
	b, ok := c.view.Backend(id)
	if !ok {
		c.t.Fatalf("there is no backend %s", id)
	}
	vote := state.StateChange{ID: id, Gen: b.Gen, From: b.Verdict, To: to}
	if _, err := c.Do(c.t.Context(), state.Command{Type: state.TypeStates, Changes: []state.StateChange{vote}}); err != nil {
		c.t.Fatal(err)
	}
}

func (c *Cluster) served(string) *api.Served {
	return &api.Served{HTTP: []string{"192.0.2.1:80"}, HTTPS: []string{"192.0.2.1:443"}, WildcardPorts: []int{443}}
}

func (c *Cluster) supports(protocol uint8) bool {
	return protocol <= 5 || !c.OldMember && protocol <= c.Protocol
}

func (c *Cluster) siteOptions(force bool) (site.Options, error) {
	opt := site.Options{Own: *c.served("n1"), Now: time.Now(), Force: force, HealthSite: c.supports(6), Related: c.supports(site.RelationProtocol)}
	opt.CookieCheck = c.supports(site.CookieCheckProtocol)
	return opt, nil
}

// Outcome is the result of one change.
type Outcome struct {
	Err      error
	Warnings []string
	Changes  []string // sorted lines such as "updated pool/web [/algorithm]"
	Kept     []string // the objects that a plan leaves in place
	Site     string   // the ID of the site that was exposed or removed

	t testing.TB
}

// OK ends the test if the change was rejected.
func (o Outcome) OK() Outcome {
	o.t.Helper()
	if o.Err != nil {
		o.t.Fatalf("the change was rejected: %v; warnings: %q", o.Err, o.Warnings)
	}
	return o
}

// WantChanges checks that the change was accepted, and that it changed exactly the given objects.
func (o Outcome) WantChanges(want ...string) Outcome {
	o.t.Helper()
	want = slices.Sorted(slices.Values(want))
	if !slices.Equal(o.OK().Changes, want) {
		o.t.Errorf("the changes are\n%q, want\n%q", o.Changes, want)
	}
	return o
}

// WantInvalid checks that the change was rejected with an error at pointer whose message contains text.
func (o Outcome) WantInvalid(pointer, text string) {
	o.t.Helper()
	errs, _ := errors.AsType[strictjson.Errors](o.Err)
	if refusal, ok := errors.AsType[*state.Refusal](o.Err); ok {
		for _, e := range refusal.Errors {
			errs = append(errs, strictjson.Error{Pointer: e.Pointer, Message: e.Message})
		}
	}
	if !slices.ContainsFunc(errs, func(e strictjson.Error) bool { return e.Pointer == pointer && strings.Contains(e.Message, text) }) {
		o.t.Errorf("got %v with the fields %v, want %q at %q", o.Err, errs, text, pointer)
	}
}

// WantInUse checks that the change was rejected because of another object, with a message that contains text.
func (o Outcome) WantInUse(text string) {
	o.t.Helper()
	refusal, ok := errors.AsType[*state.Refusal](o.Err)
	if !ok || refusal.Code != state.CodeInUse || !strings.Contains(refusal.Message, text) {
		o.t.Errorf("got %v, want a conflict with %q", o.Err, text)
	}
}

// Warns reports whether a warning contains text.
func (o Outcome) Warns(text string) bool {
	return slices.ContainsFunc(o.Warnings, func(w string) bool { return strings.Contains(w, text) })
}

// Put creates or replaces an object.
func (c *Cluster) Put(k state.Kind, id, value string) Outcome {
	return c.write(change.Object, api.TxnOp{Op: "put", Kind: string(k), ID: id, Value: []byte(value)})
}

// Patch changes an object with a merge patch.
func (c *Cluster) Patch(k state.Kind, id, value string) Outcome {
	return c.write(change.Object, api.TxnOp{Op: "patch", Kind: string(k), ID: id, Value: []byte(value)})
}

// Delete deletes an object.
func (c *Cluster) Delete(k state.Kind, id string) Outcome {
	return c.write(change.Object, api.TxnOp{Op: "delete", Kind: string(k), ID: id})
}

// Txn commits a JSON list of operations as one change.
func (c *Cluster) Txn(list string) Outcome {
	var ops []api.TxnOp
	if err := json.Unmarshal([]byte(list), &ops); err != nil {
		return Outcome{t: c.t, Err: err}
	}
	return c.write(change.Txn, ops...)
}

func (c *Cluster) write(w change.Writer, ops ...api.TxnOp) Outcome {
	var b document.Batch
	for _, op := range ops {
		if errs := addOp(&b, op, ""); len(errs) > 0 {
			return Outcome{t: c.t, Err: errs}
		}
	}
	return c.commit(&change.Change{Writer: w, Warnings: new(change.Warnings)}, &b)
}

// Apply makes the configuration match a document.
func (c *Cluster) Apply(doc string) Outcome {
	caller := &document.Caller{
		Prune:    c.Prune,
		Warnings: new(change.Warnings),
		Progress: func(string, ...any) {},
		Now:      time.Now,
		Room:     func(int) error { return nil },
		SealSecrets: func(_ *state.View, _ state.Kind, _ string, value json.RawMessage) (json.RawMessage, strictjson.Errors) {
			return value, nil
		},
		ProbesSecret:    func(state.Op, state.Object) bool { return false },
		SiteOptions:     c.siteOptions,
		AddSiteOps:      addSiteOps,
		AdvisePlainHTTP: func(*state.View, *state.Frontend, *state.Frontend) {},
	}
	plan, err := document.Plan(caller, c.view, []byte(doc))
	if err != nil {
		return Outcome{t: c.t, Err: err}
	}
	out := c.commit(&change.Change{Writer: change.Document, Warnings: caller.Warnings, Refs: plan.Refs, Base: c.view}, &plan.Batch)
	out.Kept = plan.Kept
	return out
}

// Expose creates or updates the site that a JSON api.ExposeInput describes.
func (c *Cluster) Expose(body string) Outcome {
	var in api.ExposeInput
	if _, err := strictjson.Decode([]byte(body), &in, strictjson.Options{}); err != nil {
		return Outcome{t: c.t, Err: err}
	}
	opt, err := c.siteOptions(c.Force)
	if err != nil {
		return Outcome{t: c.t, Err: err}
	}
	edit, err := site.ExposeEdit(in)
	if err != nil {
		return Outcome{t: c.t, Err: err}
	}
	return c.commitSite(edit.Plan(c.view, opt))
}

// Unexpose removes the site that has the host.
func (c *Cluster) Unexpose(host string) Outcome {
	f := c.view.FrontendListing(host)
	if f == nil {
		return Outcome{t: c.t, Err: fmt.Errorf("no frontend has the host %s", host)}
	}
	return c.commitSite(site.Edit{Verb: site.Delete, Ref: site.Ref{Host: f.ID, Path: "/"}}.Plan(c.view, site.Options{}))
}

func (c *Cluster) commitSite(plan *site.Plan, err error) Outcome {
	var b document.Batch
	if err == nil {
		err = addSiteOps(&b, c.view, plan.Ops)
	}
	if err != nil {
		return Outcome{t: c.t, Err: err}
	}
	out := c.commit(&change.Change{Writer: change.Site, Warnings: new(change.Warnings), Base: c.view}, &b)
	out.Site = plan.ID
	out.Kept = plan.Kept
	return out
}

// commit completes ch with the operations of b, and commits it.
func (c *Cluster) commit(ch *change.Change, b *document.Batch) Outcome {
	ch.Cluster = change.Cluster{
		Store:       c,
		Latest:      c.View,
		Members:     func() []change.Member { return []change.Member{{ID: "n1", Self: true}} },
		Served:      c.served,
		Listeners:   func() []netip.AddrPort { return c.Listeners },
		FixedPorts:  func() []int { return []int{80, 443} },
		Supports:    c.supports,
		Probe:       c.Probe,
		BehindProxy: c.BehindProxy,
		NotifierURL: func(n *state.Notifier) (string, error) { return n.URL, nil },
	}
	ch.Command = state.Command{Type: state.TypeTxn, RequestID: c.RequestID, At: time.Now(), Ops: b.Ops, Undelete: true}
	if c.RequestID == "" {
		ch.Command.RequestID = fmt.Sprint("request-", c.view.Index)
	}
	if c.supports(site.RelationProtocol) {
		ch.Command.Adopt = site.Adoptions(c.view, b.Ops)
	}
	ch.Pointers = b.Value
	ch.FailOn = c.FailOn
	var err error
	if len(b.Ops) > 0 {
		_, err = ch.Commit(c.t.Context())
	} else {
		err = ch.Check(c.t.Context())
	}
	out := Outcome{t: c.t, Err: b.LocateRefusal(err), Warnings: ch.Warnings.Texts()}
	if done, ok := change.Committed(c.view, ch.Command.RequestID); ok {
		for _, o := range done.Objects {
			var fields []string
			if o.Effect == state.EffectUpdated {
				fields = o.Fields()
			}
			out.Changes = append(out.Changes, fmt.Sprintf("%s %s/%s %v", o.Effect, o.Kind, o.ID, fields))
		}
	}
	slices.Sort(out.Changes)
	return out
}

func addSiteOps(b *document.Batch, _ *state.View, ops []site.Op) error {
	for _, op := range ops {
		errs := addOp(b, op.TxnOp, op.Pointer)
		for i, e := range errs {
			errs[i].Pointer = op.Locate(e.Pointer)
		}
		if len(errs) > 0 {
			return errs
		}
	}
	return nil
}

// addOp validates an operation and appends it to b. at is the JSON pointer for the errors of state.Apply.
func addOp(b *document.Batch, in api.TxnOp, at string) (errs strictjson.Errors) {
	op := state.Op{Verb: state.Verb(in.Op), Kind: state.Kind(in.Kind), ID: in.ID, IfMatch: in.IfMatch, Force: in.Force}
	res := document.ConfigResource(op.Kind)
	var lists document.Lists
	switch op.Verb {
	case state.VerbCreate, state.VerbPut:
		var checked document.Checked
		checked, errs = res.DecodeWhole(in.Value).Validate(op.ID)
		op.Value = checked.Value
		lists = checked.Lists
	case state.VerbPatch:
		op.Value, lists, errs = res.DecodePatch(in.Value)
	case state.VerbDelete:
	}
	b.Push(op, at, at, lists)
	return errs
}
