package btree

import "cmp"

// Diff returns the sorted keys that are in only one of the maps or have different values.
func Diff[K cmp.Ordered, V comparable](a, b Map[K, V]) []K {
	keys, _ := diff(a, b)
	return keys
}

// diff implements Diff, and also returns the number of steps for tests.
func diff[K cmp.Ordered, V comparable](a, b Map[K, V]) (keys []K, steps int) {
	if a.root == b.root {
		return nil, 0
	}
	const usualHeight = 8
	left, right := make(cursor[K, V], 0, usualHeight).enter(a.root), make(cursor[K, V], 0, usualHeight).enter(b.root)
	for ; len(left)+len(right) > 0; steps++ {
		// The comparison is symmetric, so swap the cursors if necessary to make left the one that advances next.
		if len(left) == 0 || len(right) > 0 && right.head().before(left.head()) {
			left, right = right, left
		}
		l := left.head()
		left = left.next()
		switch paired := len(right) > 0 && right.head().key == l.key; {
		case paired && l.child == right.head().child: // skip a subtree that both maps share, or compare the values of two leaf items
			if l.value != right.head().value {
				keys = append(keys, l.key)
			}
			right = right.next()
		case l.child != nil:
			left = left.enter(l.child)
		default:
			keys = append(keys, l.key)
		}
	}
	return keys, steps
}

// before reports whether the receiver sorts before other. Items are ordered by key, and a subtree precedes its own
// contents.
func (it *item[K, V]) before(other *item[K, V]) bool {
	if it.key != other.key {
		return it.key < other.key
	}
	return it.child != nil && (other.child == nil || it.child.height > other.child.height)
}

// cursor is a stack of the unvisited items at each level of a tree walk. No level is empty.
type cursor[K cmp.Ordered, V any] [][]item[K, V]

func (c cursor[K, V]) head() *item[K, V] { return &c[len(c)-1][0] }

func (c cursor[K, V]) enter(n *node[K, V]) cursor[K, V] {
	if n == nil {
		return c
	}
	return append(c, n.items)
}

func (c cursor[K, V]) next() cursor[K, V] {
	last := len(c) - 1
	if c[last] = c[last][1:]; len(c[last]) == 0 {
		return c[:last]
	}
	return c
}
