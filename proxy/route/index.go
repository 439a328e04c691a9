package route

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/btree"
	"github.com/lbnode/lbnode/state"
)

// node is a radix tree over the bytes of paths.
type node struct {
	// A cache line of what a request on its way needs. Most nodes have one entry or none.
	label string
	kids  []*node
	index [16]byte // first bytes of the kids' labels
	first *entry   // nil = none

	rest string   // of the index
	more []*entry // behind the first
	gen  uint64   // see Compiler.gen
	_    [2]uint64
}

// kid is the place of the one whose label begins with b; -1 = there is none.
func (n *node) kid(b byte) int {
	if k := bytes.IndexByte(n.index[:min(len(n.kids), len(n.index))], b); k >= 0 || n.rest == "" {
		return k
	}
	if k := strings.IndexByte(n.rest, b); k >= 0 {
		return len(n.index) + k
	}
	return -1
}

func (n *node) setKids(kids []*node) {
	n.kids, n.rest = kids, ""
	for i, k := range kids {
		if i < len(n.index) {
			n.index[i] = k.label[0]
		} else {
			n.rest += k.label[:1]
		}
	}
}

// edit changes a table that nobody has seen yet. What it shares with older tables, which are in use, is copied before
// it is changed: all that was not made in the edit's own generation.
type edit struct {
	*Table
	gen           uint64
	batch         *btree.Batch
	exact, suffix bool // the map is this table's own
	fresh         bool // everything is this table's own, and entries come in the order of rank
}

// add puts an entry in its place.
func (t *edit) add(e *entry) {
	t.entries.Set(t.batch, e.rank, e)
	h := t.host(e.rule)
	h.size++
	h.first = min(h.first, e.rank)
	if e.rule.route.Match.PathType == state.PathExact {
		if h.exact == nil {
			h.exact = map[string][]*entry{}
		}
		h.exact[e.rule.path] = with(h.exact[e.rule.path], e)
		return // few have the same path
	}
	n := h.treeOf(e.rule).at(e.rule.path, t.gen, &e.leaf)
	switch {
	case n.first == nil:
		n.first = e
	case t.fresh:
		n.more = append(n.more, e)
	default:
		n.set(with(n.entries(), e))
	}
}

// drop takes an entry out.
func (t *edit) drop(e *entry) {
	t.entries.Delete(t.batch, e.rank)
	h := t.host(e.rule)
	if h.size--; h.size == 0 {
		switch r := e.rule; {
		case r.host == "":
			t.any = nil
		case r.wild:
			delete(t.Table.suffix, r.host)
		default:
			delete(t.Table.exact, r.host)
		}
		return
	}
	if e.rule.route.Match.PathType != state.PathExact {
		h.treeOf(e.rule).drop(e.rule.path, e, t.gen)
		return
	}
	if rest := without(h.exact[e.rule.path], e); len(rest) > 0 {
		h.exact[e.rule.path] = rest
	} else {
		delete(h.exact, e.rule.path)
	}
}

// host is what holds the routes of a rule's host, made or copied if need be.
func (t *edit) host(r *rule) *hostRoutes {
	if r.host == "" {
		t.any = t.own(t.any)
		return t.any
	}
	m, ours := &t.Table.exact, &t.exact
	if r.wild {
		m, ours = &t.Table.suffix, &t.suffix
	}
	if !*ours {
		*m, *ours = maps.Clone(*m), true
	}
	h := t.own((*m)[r.host])
	(*m)[r.host] = h
	return h
}

func (t *edit) own(h *hostRoutes) *hostRoutes {
	switch {
	case h == nil:
		return &hostRoutes{gen: t.gen, first: ^uint64(0), prefix: node{gen: t.gen}, regex: node{gen: t.gen}}
	case h.gen == t.gen:
		return h
	}
	c := *h
	c.gen, c.exact, c.prefix, c.regex = t.gen, maps.Clone(h.exact), *h.prefix.own(t.gen), *h.regex.own(t.gen)
	return &c
}

// with returns a list with one entry more. The list itself stays as it is.
func with(list []*entry, e *entry) []*entry {
	at := place(list, e.rank)
	return slices.Insert(slices.Clip(list), at, e)
}

// without returns a list without an entry. The list itself stays as it is.
func without(list []*entry, e *entry) []*entry {
	at := place(list, e.rank)
	return append(list[:at:at], list[at+1:]...)
}

// place is where an entry of a rank stands, or would stand.
func place(list []*entry, rank uint64) int {
	at, _ := slices.BinarySearchFunc(list, rank, func(e *entry, rank uint64) int { return cmp.Compare(e.rank, rank) })
	return at
}

// own returns the node, or a copy if an older table has it too.
func (n *node) own(gen uint64) *node {
	if n.gen == gen {
		return n
	}
	c := *n
	c.gen, c.kids = gen, slices.Clone(n.kids)
	return &c
}

// treeOf is the one that a rule belongs to.
func (h *hostRoutes) treeOf(r *rule) *node {
	if r.re != nil {
		return &h.regex
	}
	return &h.prefix
}

// entries gives a new list of those of the node.
func (n *node) entries() []*entry {
	if n.first == nil {
		return nil
	}
	return append([]*entry{n.first}, n.more...)
}

func (n *node) set(list []*entry) {
	if n.first, n.more = nil, nil; len(list) > 0 {
		n.first, n.more = list[0], list[1:]
	}
}

// at returns the node for a path below n, which is of this generation. If there is none yet, it becomes leaf.
func (n *node) at(path string, gen uint64, leaf *node) *node {
	for path != "" {
		k := n.kid(path[0])
		if k < 0 {
			leaf.gen, leaf.label = gen, path
			n.setKids(append(n.kids, leaf))
			return leaf
		}
		kid := n.kids[k].own(gen)
		n.kids[k] = kid
		same := common(path, kid.label)
		if same < len(kid.label) {
			kid.label = kid.label[same:]
			n.kids[k] = &node{gen: gen, label: path[:same]}
			n.kids[k].setKids([]*node{kid})
			kid = n.kids[k]
		}
		n, path = kid, path[same:]
	}
	return n
}

// drop takes the entry of a path below n, which is of this generation, out, and nodes that are good for nothing then.
func (n *node) drop(path string, e *entry, gen uint64) {
	if path == "" {
		n.set(without(n.entries(), e))
		return
	}
	k := n.kid(path[0])
	kid := n.kids[k].own(gen)
	kid.drop(path[len(kid.label):], e, gen)
	switch {
	case kid.first == nil && len(kid.kids) == 0:
		n.setKids(slices.Delete(n.kids, k, k+1))
	case kid.first == nil && len(kid.kids) == 1:
		only := kid.kids[0].own(gen)
		only.label = kid.label + only.label
		n.kids[k] = only
	default:
		n.kids[k] = kid
	}
}
