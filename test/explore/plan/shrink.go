package plan

import (
	"context"
	"slices"
	"sync"
)

// Shrink returns a smaller plan that still fails, or p if it finds none before ctx ends. The fault has shown in the
// given lane, if that is not empty. Shrink calls fails for up to parallel plans at once.
func Shrink(ctx context.Context, p Plan, lane Lane, parallel int, fails func(context.Context, Plan) bool) Plan {
	for ctx.Err() == nil {
		smaller, ok := firstFailing(ctx, p.smaller(lane), parallel, fails)
		if !ok {
			break
		}
		p = smaller
	}
	return p
}

// firstFailing runs the candidates in batches, and returns the first one that is seen to fail.
func firstFailing(ctx context.Context, candidates []Plan, parallel int, fails func(context.Context, Plan) bool) (Plan, bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	failing := make(chan Plan, len(candidates))
	for batch := range slices.Chunk(candidates, parallel) {
		var wg sync.WaitGroup
		for _, c := range batch {
			wg.Go(func() {
				if ctx.Err() == nil && fails(ctx, c) {
					failing <- c
					cancel()
				}
			})
		}
		wg.Wait()
	}
	close(failing)
	p, ok := <-failing
	return p, ok
}

// smaller returns plans that lack a part of p, starting with the largest parts.
func (p Plan) smaller(lane Lane) (out []Plan) {
	keep := func(wanted func(i int, s Step) bool) {
		c := p
		c.Steps = nil
		for i, s := range p.Steps {
			if wanted(i, s) {
				c.Steps = append(c.Steps, s)
			}
		}
		if len(c.Steps) < len(p.Steps) && len(c.Steps) > 0 {
			out = append(out, c)
		}
	}
	if plain := (Plan{Nodes: 1, Steps: p.Steps}); plain.String() != p.String() && len(p.Lanes()) == 1 {
		out = append(out, plain)
	}
	if lane != "" {
		keep(func(_ int, s Step) bool { return s.Lane == lane })
		keep(func(_ int, s Step) bool { return s.Lane == lane || !s.Lane.IsSite() })
	}
	for size := (len(p.Steps) + 1) / 2; size > 0; size /= 2 {
		for start := (len(p.Steps) - 1) / size * size; start >= 0; start -= size {
			keep(func(i int, _ Step) bool { return i < start || i >= start+size })
		}
	}
	if len(p.Options) > 0 || p.Upgrade {
		out = append(out, Plan{Nodes: p.Nodes, VIPs: p.VIPs, Steps: p.Steps})
	}
	return out
}
