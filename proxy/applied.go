package proxy

import (
	"context"
	"fmt"
	"sync"
)

// appliedIndex holds the log index of the configuration that the proxy currently uses. The zero value is ready to use.
type appliedIndex struct {
	mu      sync.Mutex
	index   uint64
	changed chan struct{} // closed when the index changes; nil if there are no waiters
}

func (f *appliedIndex) set(index uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.index = index
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}

func (f *appliedIndex) get() (index uint64, moved <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.changed == nil {
		f.changed = make(chan struct{})
	}
	return f.index, f.changed
}

// Await blocks until the proxy has applied the configuration with the given log index, or a newer one. It returns an
// error if ctx ends first.
func (p *Proxy) Await(ctx context.Context, index uint64) error {
	for {
		at, moved := p.applied.get()
		if at >= index {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return fmt.Errorf("the proxy is at index %d, not %d: %w", at, index, ctx.Err())
		}
	}
}
