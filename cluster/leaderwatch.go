package cluster

import (
	"context"
	"sync"
	"time"
)

// leaderWatches has a context for each leader that this node calls. So a call needs no goroutine to watch it.
type leaderWatches struct {
	mu     sync.Mutex
	byAddr map[string]context.Context
}

// whileLeading is ctx until this node has not taken the node at addr for the
// leader for the time of a heartbeat, in which one that lives says what became
// of the request. One that is frozen or cut off keeps its connections and never
// answers.
func (n *Node) whileLeading(ctx context.Context, addr string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(n.watchOf(addr), cancel)
	return ctx, func() { stop(); cancel() }
}

func (n *Node) watchOf(addr string) context.Context {
	w := &n.watches
	w.mu.Lock()
	defer w.mu.Unlock()
	if ctx := w.byAddr[addr]; ctx != nil {
		return ctx
	}
	if w.byAddr == nil {
		w.byAddr = map[string]context.Context{}
	}
	ctx, cancel := context.WithCancel(context.Background())
	w.byAddr[addr] = ctx
	n.spawn(func() {
		if n.awaitDeposed(addr) {
			w.mu.Lock()
			defer w.mu.Unlock()
			delete(w.byAddr, addr)
			cancel()
		}
	})
	return ctx
}

// awaitDeposed waits until addr has not been the leader's for a heartbeat; false: the node stops, and its calls end with its port.
func (n *Node) awaitDeposed(addr string) bool {
	var grace <-chan time.Time
	for {
		changed := n.news.wait()
		if _, now := n.leader(); now == addr {
			grace = nil
		} else if grace == nil {
			grace = time.After(n.timing.Heartbeat)
		}
		select {
		case <-changed:
		case <-grace:
			return true
		case <-n.ctx.Done():
			return false
		}
	}
}
