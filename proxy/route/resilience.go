package route

import (
	"slices"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// Retry specifies the failures after which a request is retried even though it may have reached a backend.
type Retry struct {
	on            uint8 // bit set of the failures to retry, such as retryReset and retryTimeout
	NonIdempotent bool
}

const (
	retryReset uint8 = 1 << iota
	retryTimeout
	retry500
	retry502
	retry503
	retry504
)

func newRetry(r state.Retry) Retry {
	out := Retry{NonIdempotent: r.NonIdempotent}
	for bit, on := range map[uint8]state.RetryOn{
		retryReset: state.RetryReset, retryTimeout: state.RetryTimeout,
		retry500: state.Retry500, retry502: state.Retry502, retry503: state.Retry503, retry504: state.Retry504,
	} {
		if slices.Contains(r.On, on) {
			out.on |= bit
		}
	}
	return out
}

// Any reports whether any failure other than a connection failure is retried.
func (r Retry) Any() bool { return r.on != 0 }

// After reports whether to retry after a failure of kind k that occurred before the first response byte.
func (r Retry) After(k upstream.Kind) bool {
	return k == upstream.Reset && r.on&retryReset != 0 || k == upstream.FirstByteTimeout && r.on&retryTimeout != 0
}

// AfterStatus reports whether to retry after a response with the given status.
func (r Retry) AfterStatus(status int) bool {
	return status == 500 && r.on&retry500 != 0 || status == 502 && r.on&retry502 != 0 || status == 503 && r.on&retry503 != 0 || status == 504 && r.on&retry504 != 0
}

// poolIndex holds the per-pool data for sticky cookies and queueing.
type poolIndex struct {
	limited bool // at least one backend has a connection limit
	tokens  map[string]token
	keys    uint64 // upstream.Set.StickyGen when tokens was built
}

// token identifies the backend that a sticky cookie value refers to.
type token struct {
	u       *upstream.Upstream
	current bool // the value was derived from the current key
}

func newPoolIndex(spec *state.PoolSpec, members []*tagged, limited bool, keys uint64) poolIndex {
	p := poolIndex{limited: limited, keys: keys}
	if spec.Sticky.Cookie != "" {
		p.tokens = make(map[string]token, len(members))
		for _, m := range members {
			for i, t := range m.Upstream.Tokens() {
				p.tokens[t] = token{m.Upstream, i == 0}
			}
		}
	}
	return p
}

// sameIndex reports whether p's poolIndex is still valid for the given settings.
func (p *pool) sameIndex(spec *state.PoolSpec, limited bool, keys uint64) bool {
	sticky := spec.Sticky.Cookie != ""
	return p.limited == limited && (p.spec.Sticky.Cookie != "") == sticky && (!sticky || p.keys == keys)
}

// Full reports whether the group has an untried backend that would be eligible if it were not at its connection limit.
// It also returns the mode to pass to that backend's Begin method.
func (g *Group) Full(tried *upstream.Tried) (upstream.Mode, bool) {
	if g.pool == nil || !g.pool.limited {
		return upstream.New, false
	}
	mode := g.Mode()
	for _, m := range g.members {
		if m.Weight > 0 && m.Upstream.Allowed(mode) && m.Upstream.Full() && !tried.Has(m.Upstream) {
			return mode, true
		}
	}
	return mode, false
}
