package site

import (
	"slices"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// hasOwn reports whether a route stores a setting instead of inheriting it.
func hasOwn(r *state.Route, setting string) bool { return r.Parent == "" || r.Overridden(setting) }

// resetsAuthNone reports whether an edit of a site turns off auth.none, which the route for / stores. A frontend's whole
// auth does not count, because it may be a copy of a response.
func (e Edit) resetsAuthNone() bool {
	auth := e.Frontend.Get("auth")
	isStated := e.keys.Get("auth").Present() || auth.Len() == 1
	return isStated && (auth.IsNull() || auth.Get("none").Present())
}

// removeAccounts extends the removal of users and keys in a patch to the routes below the patched object that have their
// own logins. auth is the object's login. It returns the patch without the accounts that only those routes have.
func (p *Plan) removeAccounts(patch value, auth *state.Auth, below []*state.Route) value {
	names, ok := jsontree.As[state.AccountNames](patch.Get("auth", "remove"))
	if !ok {
		return patch
	}
	var elsewhere state.AccountNames
	for _, r := range below {
		has := accountsOf(&r.Auth)
		found := state.AccountNames{Users: common(names.Users, has.Users), Keys: common(names.Keys, has.Keys)}
		count := len(found.Users) + len(found.Keys)
		follows := p.opt.Related && !hasOwn(r, "auth")
		if count == 0 || follows {
			continue
		}
		if count == len(has.Users)+len(has.Keys) && r.Auth.JWT == nil && r.Auth.Forward == nil && r.Auth.Login == nil {
			p.bad("", "this would remove the last account of %s; add another account there first, or delete that path", Ref{p.entry.Hosts[0], r.Match.Path})
		}
		elsewhere.Users = append(elsewhere.Users, found.Users...)
		elsewhere.Keys = append(elsewhere.Keys, found.Keys...)
		removal := jsontree.Object().With("auth", removalOf(found, &r.Auth, value{}))
		p.removals = append(p.removals, Op{api.TxnOp{Op: api.OpPatch, Kind: string(state.KindRoute), ID: r.ID, IfMatch: r.ModifyIndex, Value: removal.JSON()}, "/route"})
	}
	has := accountsOf(auth)
	names.Users = without(names.Users, without(elsewhere.Users, has.Users))
	names.Keys = without(names.Keys, without(elsewhere.Keys, has.Keys))
	return patch.With("auth", removalOf(names, auth, patch.Get("auth")))
}

// removalOf returns a patch for auth that also removes accounts. state.Apply keeps the last account even if a company login
// remains, so the patch then turns passwords and keys off.
func removalOf(names state.AccountNames, auth *state.Auth, patch value) value {
	has := accountsOf(auth)
	same := func(a, b []string) bool { return len(without(a, b))+len(without(b, a)) == 0 }
	if auth.Login != nil && patch.Without("remove").Len() == 0 && same(names.Users, has.Users) && same(names.Keys, has.Keys) {
		return jsontree.Object().With("basic", jsontree.Null()).With("keys", jsontree.Null())
	}
	return patch.With("remove", jsontree.Of(names))
}

func accountsOf(auth *state.Auth) (names state.AccountNames) {
	if auth.Basic != nil {
		for _, user := range auth.Basic.Users {
			names.Users = append(names.Users, user.Name)
		}
	}
	if auth.Keys != nil {
		for _, key := range auth.Keys.Keys {
			names.Keys = append(names.Keys, key.Name)
		}
	}
	return names
}

// common returns the entries of list that are also in other.
func common(list, other []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return !slices.Contains(other, s) })
}
