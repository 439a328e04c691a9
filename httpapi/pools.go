package httpapi

import (
	"cmp"
	"encoding/json"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

func pools() resource {
	return resource{
		Resource: document.ResourceOf(state.KindPool), read: viewer(), write: operator(),
		object:   func(c *converter, o state.Object) any { return c.pool(o.(*state.Pool)) },
		fromSpec: func(s state.Spec) any { return poolResponse(&state.Pool{PoolSpec: *s.(*state.PoolSpec)}) },
	}
}

func (c *converter) pool(p *state.Pool) api.Pool {
	out := poolResponse(p)
	out.StreamCheck = string(c.v.StreamChecks()[p.ID])
	d := p.Discovery
	if d == nil {
		return out
	}
	out.Discovery = &api.Discovery{Status: api.DiscoveryOK, Since: d.Since.UTC(), Text: d.Text, LastAnswer: timeOrNil(d.Answered)}
	if d.Failing {
		out.Discovery.Status = api.DiscoveryFailing
	} else if d.Answered.IsZero() {
		out.Discovery.Status = api.DiscoveryPending
	}
	for b := range c.v.PoolBackends(p.ID) {
		if p.Finds(b) {
			out.Discovery.Backends++
			if !b.Source.Missing.IsZero() {
				out.Discovery.Missing++
			}
		}
	}
	return out
}

var copyPool = responseFrom[api.Pool, state.PoolSpec]()

// poolResponse converts p to its API form, with the defaults that are not stored.
func poolResponse(p *state.Pool) api.Pool {
	s := p.PoolSpec
	s.Queue.Timeout = p.Queue.Wait()
	s.Retry.On = p.Retry.Conditions()
	s.Retry.BudgetPercent = p.Retry.Percent()
	s.Retry.BudgetMin = p.Retry.Min()
	s.Outlier = p.Outlier.WithDefaults()
	s.Sticky = p.Sticky.WithDefaults()
	s.BBB = p.BBB.WithDefaults()
	s.ProxyProtocol = cmp.Or(p.ProxyProtocol, state.ProxyProtocolNone)
	out := copyPool(&s)
	out.SecretSet = p.Health.Authorization != ""
	out.Owner = p.OwnedBy()
	out.CreateIndex = p.CreateIndex
	out.ModifyIndex = p.ModifyIndex
	return out
}

// supportsProtocol reports whether every member can apply commands of a protocol. A default that needs a new protocol is
// omitted until then, so that a request which older versions accepted is still accepted during an upgrade.
func (s *Server) supportsProtocol(protocol uint8) bool {
	cmd, err := state.Encode(state.Command{Type: state.TypeTxn, Protocol: protocol})
	return err == nil && s.cfg.Cluster.CheckProtocol(cmd) == nil
}

func (c *call) supportsProtocol(protocol uint8) bool { return c.s.supportsProtocol(protocol) }

// markExplicitCheck sets health.explicit in a pool or patch that asks for the default HTTP check by its type or path,
// which state.Apply cannot tell from an omitted check. A document with statuses is left alone: either it differs from the
// default, or it is a response that a client sends back.
func (c *call) markExplicitCheck(k state.Kind, value json.RawMessage) json.RawMessage {
	var given struct{ Health jsontree.Value }
	if k != state.KindPool || json.Unmarshal(value, &given) != nil { // validation reports the error
		return value
	}
	typ, path := given.Health.Get("type"), given.Health.Get("path")
	isHTTP := !typ.Present() || typ.Text() == "http"
	isRoot := !path.Present() || path.Text() == "/"
	namesEither := typ.Present() || path.Present()
	asks := isHTTP && isRoot && namesEither
	if !asks || given.Health.Only("statuses", "explicit").Len() > 0 || !c.supportsProtocol(6) {
		return value
	}
	return setText(value, []string{"health", "explicit"}, true)
}
