package state

import (
	"fmt"
	"slices"
)

// Accounts lists users and API keys to add to an [Auth].
type Accounts struct {
	Users []AuthUser `json:"users,omitempty"`
	Keys  []AuthKey  `json:"keys,omitempty"`
}

// AccountNames lists users and API keys to remove from an [Auth].
type AccountNames struct {
	Users []string `json:"users,omitempty"`
	Keys  []string `json:"keys,omitempty"`
}

func (u AuthUser) account() (name, hash string) { return u.Name, u.PasswordHash }
func (k AuthKey) account() (name, hash string)  { return k.Name, k.Hash }

// account is implemented by AuthUser and AuthKey.
type account interface{ account() (name, hash string) }

func accountIndex[T account](list []T, name string) int {
	return slices.IndexFunc(list, func(a T) bool { n, _ := a.account(); return n == name })
}

// editAccounts removes and then adds accounts. An added account replaces an account of the same name. It also returns
// the names to remove that are not in the list.
func editAccounts[T account](list, add []T, remove []string) (edited []T, unknown []string) {
	for _, name := range sortedSet(remove) {
		if i := accountIndex(list, name); i >= 0 {
			list = slices.Delete(list, i, i+1)
		} else {
			unknown = append(unknown, name)
		}
	}
	for _, a := range add {
		name, _ := a.account()
		if i := accountIndex(list, name); i >= 0 {
			list[i] = a
		} else {
			list = append(list, a)
		}
	}
	return list, unknown
}

// applyEdits merges Add and Remove into the account lists. If the edits are invalid, it leaves Add or
// Remove set, so that validation reports them.
func (a *Auth) applyEdits() {
	if a.Add == nil && a.Remove == nil {
		return
	}
	add, remove := orZero(a.Add), orZero(a.Remove)
	if max(len(add.Users), len(add.Keys), len(remove.Users), len(remove.Keys)) > maxAccounts {
		return
	}
	basic, keys := orZero(a.Basic), orZero(a.Keys)
	var unknown AccountNames
	basic.Users, unknown.Users = editAccounts(slices.Clone(basic.Users), add.Users, remove.Users)
	keys.Keys, unknown.Keys = editAccounts(slices.Clone(keys.Keys), add.Keys, remove.Keys)
	others := a.JWT != nil || a.Forward != nil
	if !others && len(basic.Users)+len(keys.Keys) == 0 && len(remove.Users)+len(remove.Keys) > 0 && len(unknown.Users)+len(unknown.Keys) == 0 {
		a.Add = nil
		return // refuse to remove the last account, because that would disable authentication
	}
	if a.Basic != nil || len(basic.Users) > 0 {
		a.Basic = &basic
	}
	if a.Keys != nil || len(keys.Keys) > 0 {
		a.Keys = &keys
	}
	// Removing the last account of an authentication method disables that method, but only if another method remains.
	if len(remove.Users) > 0 && len(basic.Users) == 0 && (others || len(keys.Keys) > 0) {
		a.Basic = nil
	}
	if len(remove.Keys) > 0 && len(keys.Keys) == 0 && (others || len(basic.Users) > 0) {
		a.Keys = nil
	}
	if a.Add, a.Remove = nil, nil; len(unknown.Users)+len(unknown.Keys) > 0 {
		a.Remove = &unknown
	}
}

func orZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// checkEdits reports the edits that applyEdits could not apply.
func (a *Auth) checkEdits(c *checks, at string) {
	remove := orZero(a.Remove)
	if a.Add != nil || max(len(remove.Users), len(remove.Keys)) > maxAccounts {
		c.add(at, "can add or remove at most %d users and %d keys at once", maxAccounts, maxAccounts)
		return
	}
	checkRemoval(c, at+"/remove/users", "user", orZero(a.Basic).Users, remove.Users)
	checkRemoval(c, at+"/remove/keys", "key", orZero(a.Keys).Keys, remove.Keys)
}

// checkRemoval reports why applyEdits did not remove the named accounts from list.
func checkRemoval[T account](c *checks, at, noun string, list []T, names []string) {
	switch {
	case len(names) == 0:
	case accountIndex(list, names[0]) < 0:
		c.add(at, "names a %s that does not exist: %q", noun, names[0])
	default:
		c.add(at, "would remove the last account; add another account first, or set auth to null to turn the login off")
	}
}

// AccountChanges describes the accounts that differ between two versions of a route or frontend, as in "added user
// bob". It returns nil for other kinds of object.
func AccountChanges(before, after Spec) []string {
	was, is := authOf(before), authOf(after)
	return append(accountChanges("user", orZero(was.Basic).Users, orZero(is.Basic).Users), accountChanges("key", orZero(was.Keys).Keys, orZero(is.Keys).Keys)...)
}

func authOf(s Spec) Auth {
	switch s := s.(type) {
	case *RouteSpec:
		return s.Auth
	case *FrontendSpec:
		return s.Auth
	}
	return Auth{}
}

func accountChanges[T account](noun string, before, after []T) (out []string) {
	hashes := map[string]string{}
	for _, a := range before {
		name, hash := a.account()
		hashes[name] = hash
	}
	for _, a := range after {
		name, hash := a.account()
		if old, ok := hashes[name]; !ok {
			out = append(out, fmt.Sprintf("added %s %s", noun, name))
		} else if old != hash {
			out = append(out, fmt.Sprintf("changed the secret of %s %s", noun, name))
		}
		delete(hashes, name)
	}
	for _, name := range sortedKeys(hashes) {
		out = append(out, fmt.Sprintf("removed %s %s", noun, name))
	}
	return out
}
