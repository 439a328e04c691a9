package exposure

import (
	"strings"

	"github.com/lbnode/lbnode/state"
)

// List is an access list, and the view that has its networks.
type List struct {
	state.Access
	View *state.View
}

// Lists compares access lists. It caches its results, because many paths can share a large network. The zero value is
// ready for use.
type Lists struct {
	configs map[*state.View]*config
	results map[[3]listKey]bool
}

type listKey struct {
	view        *state.View
	allow, deny string
}

func (l List) key() listKey {
	return listKey{l.View, strings.Join(l.Allow, " "), strings.Join(l.Deny, " ")}
}

// AdmitsMore reports whether list admits an address that other rejects.
func (c *Lists) AdmitsMore(list, other List) bool { return c.AdmitsRevoked(list, List{}, other) }

// AdmitsRevoked reports whether list admits an address that was admits and is rejects.
func (c *Lists) AdmitsRevoked(list, was, is List) bool {
	if !is.Restricts() {
		return false
	}
	if c.results == nil {
		c.configs = map[*state.View]*config{}
		c.results = map[[3]listKey]bool{}
	}
	key := [3]listKey{list.key(), was.key(), is.key()}
	more, known := c.results[key]
	if !known {
		more = c.filter(list).admitsRevoked(c.filter(was), c.filter(is))
		c.results[key] = more
	}
	return more
}

func (c *Lists) filter(l List) filter {
	if c.configs[l.View] == nil {
		c.configs[l.View] = &config{view: l.View, lists: map[string]addresses{}}
	}
	parsed := c.configs[l.View]
	return filter{parsed.addresses(l.Allow), parsed.addresses(l.Deny), len(l.Allow) == 0}
}
