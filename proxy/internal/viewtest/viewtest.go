// Package viewtest builds views for data path tests. It uses state.Apply, so tests see the same defaults and validation
// as a real node.
package viewtest

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
)

// Builder applies changes to a view and holds the latest version.
type Builder struct {
	t testing.TB
	v *state.View
}

// New returns a Builder with an empty view.
func New(t testing.TB) *Builder { return &Builder{t: t, v: state.NewView()} }

// View returns the latest view.
func (b *Builder) View() *state.View { return b.v }

func (b *Builder) apply(c state.Command) {
	b.t.Helper()
	c.At, c.Protocol = time.Unix(1_700_000_000, 0), state.CommandProtocol
	next, res := state.Apply(b.v, b.v.Index+1, 1, c)
	if res.Refusal != nil {
		b.t.Fatalf("Apply(%+v) was rejected: %+v", c, res.Refusal)
	}
	b.v = next
}

// Put stores objects, each given as its JSON document, in one transaction.
func (b *Builder) Put(k state.Kind, docs ...string) *Builder {
	b.t.Helper()
	var ops []state.Op
	for _, d := range docs {
		var id struct{ ID string }
		if err := json.Unmarshal([]byte(d), &id); err != nil {
			b.t.Fatalf("document %s: %v", d, err)
		}
		if k == state.KindRoute {
			d = b.withConnectTimeout(d)
		}
		ops = append(ops, state.Op{Verb: state.VerbPut, Kind: k, ID: id.ID, Value: json.RawMessage(d)})
	}
	b.apply(state.Command{Type: state.TypeTxn, Ops: ops})
	return b
}

// withConnectTimeout gives a route a one-minute connect timeout unless it sets its own, so that a stalled test machine
// does not cause failures.
func (b *Builder) withConnectTimeout(route string) string {
	b.t.Helper()
	var r map[string]any
	if err := json.Unmarshal([]byte(route), &r); err != nil {
		b.t.Fatalf("document %s: %v", route, err)
	}
	timeouts, _ := r["timeouts"].(map[string]any)
	if timeouts == nil {
		timeouts = map[string]any{}
		r["timeouts"] = timeouts
	}
	if timeouts["connect"] == nil {
		timeouts["connect"] = "1m"
	}
	doc, err := json.Marshal(r)
	if err != nil {
		b.t.Fatal(err)
	}
	return string(doc)
}

// Settle records that an operator has decided who owns a guard of some routes.
func (b *Builder) Settle(guard string, routes ...string) *Builder {
	b.t.Helper()
	for _, id := range routes {
		touch := state.Op{Verb: state.VerbPatch, Kind: state.KindRoute, ID: id, Value: json.RawMessage(`{}`)}
		b.apply(state.Command{Type: state.TypeTxn, Ops: []state.Op{touch}, Claims: []state.GuardClaim{{Route: id, Settled: []string{guard}}}})
	}
	return b
}

// Delete force-deletes an object.
func (b *Builder) Delete(k state.Kind, id string) *Builder {
	b.t.Helper()
	b.apply(state.Command{Type: state.TypeTxn, Ops: []state.Op{{Verb: state.VerbDelete, Kind: k, ID: id, Force: true}}})
	return b
}

// Admin sets the admin state of backends.
func (b *Builder) Admin(s state.AdminState, ids ...string) *Builder {
	b.t.Helper()
	var ops []state.Op
	for _, id := range ids {
		ops = append(ops, state.Op{
			Verb: state.VerbPatch, Kind: state.KindBackend, ID: id,
			Value: json.RawMessage(`{"admin_state":"` + string(s) + `"}`),
		})
	}
	b.apply(state.Command{Type: state.TypeTxn, Ops: ops})
	return b
}

// Order gives a certificate a pending order whose challenges have the given type. The certificate must have an issuer.
func (b *Builder) Order(id string, challenge state.Challenge, tokens ...state.OrderToken) *Builder {
	b.t.Helper()
	c, ok := b.v.Certificate(id)
	if !ok {
		b.t.Fatalf("no certificate %q", id)
	}
	order := &state.Order{Issuer: c.Issuers[0], URL: "https://ca.example/1", Step: "waiting", Challenge: challenge, Tokens: tokens}
	change := state.IssuanceChange{ID: id, Was: c.Issuance.Epoch, IssuanceState: state.IssuanceState{Order: order}}
	b.apply(state.Command{Type: state.TypeStates, Certificates: []state.IssuanceChange{change}})
	return b
}

// Verdict sets the cluster's health verdict for the given backends, or for all backends if ids is empty.
func (b *Builder) Verdict(to state.Verdict, ids ...string) *Builder {
	b.t.Helper()
	if len(ids) == 0 {
		for x := range b.v.Backends() {
			ids = append(ids, x.ID)
		}
	}
	var changes []state.StateChange
	for _, id := range ids {
		x, ok := b.v.Backend(id)
		if !ok {
			b.t.Fatalf("no backend %q", id)
		}
		if x.Verdict != to {
			changes = append(changes, state.StateChange{ID: id, Gen: x.Gen, From: x.Verdict, To: to})
		}
	}
	b.apply(state.Command{Type: state.TypeStates, Changes: changes})
	return b
}
