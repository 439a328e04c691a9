package proxy

import (
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

// Update applies a view. It always updates the state of the backends, and recompiles the routing table if the
// configuration changed. After it returns, no new request goes to a backend that the view excludes. In-flight requests
// are not affected. Once there is a table, a view older than the current view is ignored.
//
// If the compilation panics, the last table stays in effect. Update logs the panic, and returns it until a later
// configuration compiles.
func (p *Proxy) Update(v *state.View) error { return p.UpdateLocal(v, v) }

// UpdateLocal is like Update for a view v that adds this node's own changes to the view stored. [Proxy.InEffect] then
// returns stored, so that those changes are never saved.
func (p *Proxy) UpdateLocal(stored, v *state.View) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if v.Index < p.set.Applied() && p.table.Load() != nil {
		return p.failure
	}
	p.visits.SetConfig(stored.ConfigGen)
	if failure := contain.Call(func() { p.update(v) }); failure != nil {
		failure.Log(p.cfg.Logger, "compile")
		p.failure = failure
		p.compiler.Reset()
	}
	if p.failure == nil {
		p.inEffect.Store(stored)
	}
	p.applied.set(v.Index)
	return p.failure
}

// update implements Update. The caller must hold p.mu.
func (p *Proxy) update(v *state.View) {
	compiled := p.compiled
	p.compiled = 0        // if a step before the compilation panics, the next view is compiled in any case
	defer p.set.Update(v) // it disables backends only once the new table has their replacements, or the compilation has failed
	p.set.Prepare(v)
	p.providers.Update(v)
	p.updateBlocks(p.tokensView, v)
	p.updateTrusted(p.tokensView, v)
	if p.tokensView == nil || challengesChanged(p.tokensView, v) {
		p.tokens.Store(challengesOf(v))
	}
	p.tokensView = v
	p.compiled = v.ConfigGen
	switch keys := p.set.StickyGen(); {
	case p.table.Load() == nil || v.ConfigGen != compiled || keys != p.sticky:
		p.sticky = keys
		p.table.Store(p.compiler.Compile(v))
		p.failure = nil
	case p.failure == nil:
		p.compiler.Skip(v)
	}
}

// InEffect returns the newest view that Update has applied without an error, or nil.
func (p *Proxy) InEffect() *state.View { return p.inEffect.Load() }
