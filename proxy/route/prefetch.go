package route

import (
	"bytes"
	"time"
	"unsafe"

	"github.com/lbnode/lbnode/internal/prefetch"
)

const (
	maxWalks  = 64   // at a time
	fewRoutes = 1000 // stay in the processor's caches anyway
)

// Prefetch has the processor fetch what it takes to match and count these requests, for all of them at a time. With many routes nothing of the one
// that a request finds is in the caches, and each piece of memory tells where the next one is: Match waits for one after the other.
//
// heads begin as HTTP/1.1 requests do, or are of no use; 64 are looked at. Only prefixes for any host are looked for. Nothing is changed, and a wrong
// guess costs a little time. For shard and now see stats.Handle.Near.
func (t *Table) Prefetch(heads [][]byte, shard int, now time.Time) {
	if len(heads) == 0 || t.any == nil || t.any.size < fewRoutes {
		return
	}
	var all [maxWalks]walk
	walks := all[:min(len(heads), maxWalks)]
	t.walk(walks, heads)
	for i := range walks {
		if e := walks[i].found; e != nil {
			prefetch.Line(unsafe.Pointer(e.target.stats.Load()))
		}
	}
	for i := range walks {
		if e := walks[i].found; e != nil {
			if h := e.target.stats.Load(); h != nil {
				h.Prefetch(shard, now)
			}
		}
	}
}

// walk finds, as far as it can be known without comparing, the entry that each request leads to.
func (t *Table) walk(walks []walk, heads [][]byte) {
	for i := range walks {
		walks[i] = walk{n: &t.any.prefix, path: pathOf(heads[i])}
	}
	for on := true; on; {
		on = false
		for i := range walks {
			on = walks[i].step() || on
		}
	}
}

// pathOf gives the path in a request line.
func pathOf(head []byte) []byte {
	_, target, _ := bytes.Cut(head[:min(len(head), 256)], []byte(" "))
	if end := bytes.IndexAny(target, " ?"); end >= 0 {
		return target[:end]
	}
	return target
}

// walk is the way of a path down the tree. A step reads only what the one before has asked for.
type walk struct {
	n     *node  // nil = it has ended
	path  []byte // from n's label on
	kids  bool   // those of n are on their way, too
	found *entry
}

// step goes on by one piece of memory, and says whether there are more.
func (w *walk) step() bool {
	n := w.n
	switch {
	case n == nil:
		return false
	case w.kids:
		k := n.kid(w.path[0])
		if k < 0 {
			w.n = nil
			return false
		}
		w.n, w.kids = n.kids[k], false
		fetch(w.n)
		return true
	}
	if n.first != nil {
		w.found = n.first
	}
	if w.path = w.path[min(len(n.label), len(w.path)):]; len(w.path) == 0 || len(n.kids) == 0 {
		w.n = nil
		return false
	}
	w.kids = true
	prefetch.Span(unsafe.Pointer(unsafe.SliceData(n.kids)), unsafe.Sizeof(n)*uintptr(len(n.kids)))
	return true
}

// fetch asks for a node and, in case it is the leaf of an entry, for what is needed of that.
func fetch(n *node) { prefetch.Behind(unsafe.Pointer(n), unsafe.Offsetof(entry{}.bare)) }
