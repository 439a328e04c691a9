package state

import (
	"iter"
	"maps"
	"slices"

	"github.com/lbnode/lbnode/internal/btree"
)

// txn collects the changes of one command. Changes to objects are not visible in any view, including t.v, until commit.
type txn struct {
	v     *View // a private copy of the view
	trees map[Kind]btree.Map[string, Object]
	index index
	batch *btree.Batch
}

func (v *View) txn() *txn {
	next := *v
	return &txn{v: &next, trees: maps.Clone(v.trees), index: v.index, batch: new(btree.Batch)}
}

func (t *txn) get(k Kind, id string) Object {
	o, _ := t.trees[k].Get(id)
	return o
}

// all yields the objects of a kind in id order. The caller must not put or delete objects during the iteration.
func (t *txn) all(k Kind) iter.Seq[Object] { return btree.Values(t.trees[k].Ascend("")) }

func (t *txn) put(o Object) {
	old := t.get(o.Kind(), o.ObjectID())
	t.index.replace(t.batch, old, o)
	t.countOwned(o, 1)
	t.countOwned(old, -1)
	tree := t.trees[o.Kind()]
	tree.Set(t.batch, o.ObjectID(), o)
	t.trees[o.Kind()] = tree
}

func (t *txn) delete(k Kind, id string) {
	old := t.get(k, id)
	t.index.replace(t.batch, old, nil)
	t.countOwned(old, -1)
	tree := t.trees[k]
	tree.Delete(t.batch, id)
	t.trees[k] = tree
}

// poolMembers returns the ids of the backends in a pool.
func (t *txn) poolMembers(pool string) []string {
	return slices.Collect(t.index.ids(backendsByPool + pool + "\x00"))
}

// commit ends the transaction and returns the new view.
func (t *txn) commit() *View {
	t.v.trees, t.v.index = t.trees, t.index
	return t.v
}
