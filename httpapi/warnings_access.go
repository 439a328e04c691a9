package httpapi

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/internal/password"
	"github.com/lbnode/lbnode/state"
)

// network warns when routes let nobody in any more.
func (a *adviser) network(n *state.Network) {
	if len(n.Addresses) > 0 {
		return
	}
	for r := range a.after.Routes() {
		if slices.Contains(r.Networks(), n.ID) {
			a.admitting(r)
		}
	}
}

// admitting warns of a route whose list of those who may come in is empty, as all networks are that it names.
func (a *adviser) admitting(r *state.Route) {
	for _, entry := range r.Access.Allow {
		id, named := state.NetworkOf(entry)
		if n, ok := a.after.Network(id); !named || ok && len(n.Addresses) > 0 {
			return
		}
	}
	if len(r.Access.Allow) > 0 {
		a.add("route %q lets nobody in: %s has no addresses", r.ID, strings.Join(r.Access.Allow, ", "))
	}
}

// weakHashes warns of passwords that are quick to find from their hash.
func (a *adviser) weakHashes(o state.Object, auth *state.Auth) {
	if auth.Basic == nil {
		return
	}
	n, first := 0, ""
	for _, u := range auth.Basic.Users {
		if password.Weak(u.PasswordHash) {
			if n++; n == 1 {
				first = u.Name
			}
		}
	}
	if n > 0 {
		a.add("%s %q: the hashes of %d passwords, such as that of %q, are MD5 or SHA-1: who sees them finds the passwords quickly; `lbctl hash NAME` makes better ones", o.Kind(), o.ObjectID(), n, first)
	}
}

// looseJWT warns about a JWT setting that accepts tokens which were issued for somebody else.
func (a *adviser) looseJWT(o state.Object, j *state.JWTAuth) {
	if j == nil {
		return
	}
	if j.Issuer == "" {
		a.add("%s %q accepts tokens of any issuer, and providers such as Entra ID sign the tokens of all their tenants with the same keys: set auth.jwt.issuer (--jwt-issuer)", o.Kind(), o.ObjectID())
	}
	if len(j.Audience)+len(j.Claims) == 0 {
		a.add("%s %q accepts tokens that were issued for other services: set auth.jwt.audience (--jwt-audience)", o.Kind(), o.ObjectID())
	}
}

// maintenance warns of one that is over before it has begun.
func (a *adviser) maintenance(o state.Object, m *state.Maintenance) {
	if m != nil && m.On && m.Over(time.Now()) {
		a.add("%s %q is not in maintenance: until is %s, which has passed", o.Kind(), o.ObjectID(), m.Until.Format(time.RFC3339))
	}
}

// adviseMasks warns of networks that are written as an address in them, such as 10.1.2.3/8: perhaps the address was meant. What is
// stored shows it no longer, so the operations are looked at.
func (c *call) adviseMasks(ops []state.Op) {
	for _, op := range ops {
		for _, entry := range entriesOf(op) {
			if p, err := netip.ParsePrefix(strings.TrimSpace(entry)); err == nil && p != p.Masked() {
				c.warnings.add("%s %q: %s stands for all of %s; if one address is meant, leave out /%d", op.Kind, op.ID, entry, p.Masked(), p.Bits())
			}
		}
	}
}

// entriesOf lists the addresses and networks in an operation as they are written.
func entriesOf(op state.Op) []string {
	switch {
	case op.Kind == state.KindNetwork:
	case bytes.Contains(op.Value, []byte(`"access"`)) || bytes.Contains(op.Value, []byte(`"maintenance"`)):
	default:
		return nil
	}
	spec := state.NewSpec(op.Kind)
	if spec == nil || json.Unmarshal(op.Value, spec) != nil { // a deletion has none
		return nil
	}
	if s, ok := spec.(*state.NetworkSpec); ok {
		return slices.Concat(s.Addresses, s.Add)
	}
	return state.AccessEntries(spec)
}
