// Package btree implements a persistent ordered map. Copying a [Map] takes a snapshot that later changes do not affect.
//
// A change copies the path to one leaf and shares the remaining nodes. [Diff] skips the nodes that two maps share, so
// its cost is proportional to the number of changes. Existing B-tree libraries lack such an operation, and radix trees
// use five times as much memory.
package btree

import (
	"cmp"
	"iter"
	"slices"
	"sort"
)

// maxKeys is the maximum number of keys in a node. Wider nodes make each change copy more, and narrower nodes use more
// memory.
const maxKeys = 16

// Map is a persistent ordered map. The zero value is an empty map. Multiple goroutines may read a Map and modify their
// own copies of it concurrently.
type Map[K cmp.Ordered, V any] struct {
	root *node[K, V]
	size int
}

// A Batch speeds up a series of changes to a Map: each tree node is copied at most once and then modified in place. As
// a result, a copy of the Map made during the batch is not a stable snapshot. With a nil Batch, every change copies all
// nodes from the root to the leaf.
type Batch struct{ _ byte } // nonzero size gives each Batch a unique address

// node is a non-empty tree node. A leaf holds keys and values. An inner node holds its children, each with the child's
// lowest key and that key's value.
type node[K cmp.Ordered, V any] struct {
	items  []item[K, V]
	batch  *Batch
	height int // 0 for a leaf
}

type item[K cmp.Ordered, V any] struct {
	value V
	key   K
	child *node[K, V]
}

// Len returns the number of keys.
func (m Map[K, V]) Len() int { return m.size }

// floor returns the index of the last key that is less than or equal to key, or -1 if there is none.
func (n *node[K, V]) floor(key K) int {
	lo, hi := 0, len(n.items)
	for lo < hi {
		if mid := (lo + hi) / 2; n.items[mid].key <= key {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo - 1
}

// Get returns the value of a key.
func (m Map[K, V]) Get(key K) (value V, ok bool) {
	for n := m.root; n != nil; {
		i := n.floor(key)
		if i < 0 {
			break
		}
		if n.height == 0 && n.items[i].key == key {
			return n.items[i].value, true
		}
		n = n.items[i].child
	}
	return value, false
}

// Min returns the lowest key and its value. The map must not be empty.
func (m Map[K, V]) Min() (K, V) {
	n := m.root
	for n.height > 0 {
		n = n.items[0].child
	}
	return n.items[0].key, n.items[0].value
}

// Last returns the last value that satisfies the predicate holds. As with [sort.Search], the predicate must be
// monotonic: if it is true for a value, it must also be true for all earlier values.
func (m Map[K, V]) Last(holds func(V) bool) (value V, ok bool) {
	for n := m.root; n != nil; {
		i := sort.Search(len(n.items), func(i int) bool { return !holds(n.items[i].value) }) - 1
		if i < 0 {
			break
		}
		value, ok, n = n.items[i].value, true, n.items[i].child
	}
	return value, ok
}

// writable returns n if batch b created it, and a copy of n otherwise.
func (n *node[K, V]) writable(b *Batch) *node[K, V] {
	if b != nil && n.batch == b {
		return n
	}
	return &node[K, V]{append(make([]item[K, V], 0, len(n.items)+1), n.items...), b, n.height}
}

// link returns the item that refers to n in its parent.
func (n *node[K, V]) link() item[K, V] {
	return item[K, V]{n.items[0].value, n.items[0].key, n}
}

// Set inserts or replaces the value for key.
func (m *Map[K, V]) Set(b *Batch, key K, value V) {
	if m.root == nil {
		m.root = &node[K, V]{batch: b}
	}
	m.root = m.root.writable(b)
	if right := m.set(m.root, item[K, V]{key: key, value: value}); right != nil {
		m.root = &node[K, V]{[]item[K, V]{m.root.link(), right.link()}, b, right.height + 1}
	}
}

// set inserts an item below the writable node n. If n has to be split, set returns the new right sibling.
func (m *Map[K, V]) set(n *node[K, V], it item[K, V]) *node[K, V] {
	i := n.floor(it.key)
	switch {
	case n.height > 0:
		i = max(i, 0)
		child := n.items[i].child.writable(n.batch)
		right := m.set(child, it)
		if n.items[i] = child.link(); right == nil {
			return nil
		}
		it = right.link()
	case i >= 0 && n.items[i].key == it.key:
		n.items[i] = it
		return nil
	default:
		m.size++
	}
	if n.items = slices.Insert(n.items, i+1, it); len(n.items) < maxKeys {
		return nil
	}
	right := &node[K, V]{slices.Clone(n.items[maxKeys/2:]), n.batch, n.height}
	n.items = slices.Clone(n.items[:maxKeys/2])
	return right
}

// Delete removes a key if it exists.
func (m *Map[K, V]) Delete(b *Batch, key K) {
	if _, ok := m.Get(key); !ok {
		return
	}
	if m.size--; m.size == 0 {
		m.root = nil
		return
	}
	m.root = m.root.writable(b)
	m.root.delete(key)
	for m.root.height > 0 && len(m.root.items) == 1 {
		m.root = m.root.items[0].child
	}
}

// delete removes an existing key below the writable node n, and merges children that have become small.
func (n *node[K, V]) delete(key K) {
	i := n.floor(key)
	if n.height > 0 {
		child := n.items[i].child.writable(n.batch)
		if child.delete(key); len(child.items) > 0 {
			n.items[i] = child.link()
			n.merge(i)
			n.merge(i - 1)
			return
		}
	}
	n.items = slices.Delete(n.items, i, i+1)
}

// merge combines the children at i and i+1 if together they are at most half full.
func (n *node[K, V]) merge(i int) {
	if i < 0 || i+1 >= len(n.items) {
		return
	}
	if left, right := n.items[i].child, n.items[i+1].child; len(left.items)+len(right.items) <= maxKeys/2 {
		n.items[i].child = &node[K, V]{slices.Concat(left.items, right.items), n.batch, left.height}
		n.items = slices.Delete(n.items, i+1, i+2)
	}
}

// Ascend yields the entries with keys greater than or equal to from, in ascending order.
func (m Map[K, V]) Ascend(from K) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m.root != nil {
			m.root.ascend(from, yield)
		}
	}
}

func (n *node[K, V]) ascend(from K, yield func(K, V) bool) bool {
	for i, it := range n.items[max(n.floor(from), 0):] {
		if n.height > 0 && !it.child.ascend(from, yield) || n.height == 0 && (i > 0 || it.key >= from) && !yield(it.key, it.value) {
			return false
		}
	}
	return true
}

// Descend yields the entries with keys less than or equal to from, in descending order.
func (m Map[K, V]) Descend(from K) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m.root != nil {
			m.root.descend(from, yield)
		}
	}
}

func (n *node[K, V]) descend(from K, yield func(K, V) bool) bool {
	for _, it := range slices.Backward(n.items[:n.floor(from)+1]) {
		if n.height > 0 && !it.child.descend(from, yield) || n.height == 0 && !yield(it.key, it.value) {
			return false
		}
	}
	return true
}

// Values returns an iterator over just the values of seq.
func Values[K, V any](seq iter.Seq2[K, V]) iter.Seq[V] {
	return func(yield func(V) bool) { seq(func(_ K, v V) bool { return yield(v) }) }
}
