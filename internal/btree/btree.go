// Package btree is a persistent ordered map: a copy of a [Map] is a snapshot, which later changes leave as it is.
//
// A change copies the path to one leaf and shares the rest. [Diff] skips what two maps share, so that it costs as much as
// has changed; the libraries of B-trees have no such thing, and radix trees take five times the memory.
package btree

import (
	"cmp"
	"iter"
	"slices"
	"sort"
)

// maxKeys bounds a node. Wider ones make each change copy more, narrower ones need more memory.
const maxKeys = 16

// Map is empty as the zero value. Any number of goroutines may read it, and change copies of it.
type Map[K cmp.Ordered, V any] struct {
	root *node[K, V]
	size int
}

// Batch lets changes reuse the nodes that earlier changes of the same batch have made. Copies of the map are no snapshots
// until the batch's last change. Changes with a nil batch reuse nothing.
type Batch struct{ _ byte } // so that each has an address of its own

// node is never empty. A leaf has values; any other node has children, each under its lowest key and the value of that.
type node[K cmp.Ordered, V any] struct {
	items  []item[K, V]
	batch  *Batch
	height int // 0 = leaf
}

type item[K cmp.Ordered, V any] struct {
	value V
	key   K
	child *node[K, V]
}

// Len is the number of keys.
func (m Map[K, V]) Len() int { return m.size }

// floor is the position of the last key that is not above key; -1 = there is none.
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

// Min returns the lowest key, which must exist.
func (m Map[K, V]) Min() (K, V) {
	n := m.root
	for n.height > 0 {
		n = n.items[0].child
	}
	return n.items[0].key, n.items[0].value
}

// Last returns the last value of which something holds. It must hold of all values before that one.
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

// writable is the node, or a copy unless the batch has made it.
func (n *node[K, V]) writable(b *Batch) *node[K, V] {
	if b != nil && n.batch == b {
		return n
	}
	return &node[K, V]{append(make([]item[K, V], 0, len(n.items)+1), n.items...), b, n.height}
}

// link is the item by which a parent has the node.
func (n *node[K, V]) link() item[K, V] {
	return item[K, V]{n.items[0].value, n.items[0].key, n}
}

// Set gives a key a value.
func (m *Map[K, V]) Set(b *Batch, key K, value V) {
	if m.root == nil {
		m.root = &node[K, V]{batch: b}
	}
	m.root = m.root.writable(b)
	if right := m.set(m.root, item[K, V]{key: key, value: value}); right != nil {
		m.root = &node[K, V]{[]item[K, V]{m.root.link(), right.link()}, b, right.height + 1}
	}
}

// set changes a writable node, and returns its new right neighbour if it had to be split.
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

// Delete removes a key, if it is there.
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

// delete takes a key out of a writable node that has it. A child that has become small absorbs a small neighbour.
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

// merge makes one child of those at i and i+1, if both together are no more than half full.
func (n *node[K, V]) merge(i int) {
	if i < 0 || i+1 >= len(n.items) {
		return
	}
	if left, right := n.items[i].child, n.items[i+1].child; len(left.items)+len(right.items) <= maxKeys/2 {
		n.items[i].child = &node[K, V]{slices.Concat(left.items, right.items), n.batch, left.height}
		n.items = slices.Delete(n.items, i+1, i+2)
	}
}

// Ascend goes through the keys from one on, upwards.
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

// Descend goes through the keys from one on, downwards.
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

// Values leaves the keys out of what Ascend and Descend give.
func Values[K, V any](seq iter.Seq2[K, V]) iter.Seq[V] {
	return func(yield func(V) bool) { seq(func(_ K, v V) bool { return yield(v) }) }
}
