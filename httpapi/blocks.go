package httpapi

import (
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// minBlockBits is the shortest prefix that can be blocked without force. A shorter one is probably a typing error.
const minBlockBits = 8

func blocks() resource {
	return resource{
		Resource: document.ResourceOf(state.KindBlock), read: viewer(), write: operator(),
		object:   func(_ *converter, o state.Object) any { return blockResponse(o.(*state.Block)) },
		fromSpec: func(s state.Spec) any { return blockResponse(&state.Block{BlockSpec: *s.(*state.BlockSpec)}) },
		endpoints: func(res resource) []endpoint {
			return []endpoint{
				{method: http.MethodGet, path: res.Path, params: []string{paramMinIndex, paramLimit, paramAfter, paramAddress}, handle: listBlocks},
				{method: http.MethodPost, path: res.Path, params: []string{paramForce}, handle: addBlock},
				{method: http.MethodDelete, path: res.Path + "/{id}", handle: res.remove},
			}
		},
	}
}

func blockResponse(b *state.Block) api.Block {
	return api.Block{ID: b.ID, Address: b.Address, Until: b.Until, Reason: b.Reason, CreateIndex: b.CreateIndex, ModifyIndex: b.ModifyIndex}
}

// listBlocks handles GET /blocks.
func listBlocks(c *call) (response, error) {
	res := blocks()
	res.filter = func(v *state.View, p params) (iter.Seq[state.Object], error) {
		only, err := state.ParseAddresses(p.get(paramAddress))
		if err != nil && p.has(paramAddress) {
			return nil, badParam(paramAddress, "%s", err)
		}
		var found []state.Object
		for b := range v.Blocks(c.now()) {
			if !only.IsValid() || only.Overlaps(b.Prefix()) {
				found = append(found, b)
			}
		}
		return slices.Values(found), nil
	}
	return res.list(c)
}

// addBlock handles POST /blocks.
func addBlock(c *call) (response, error) {
	force, err := c.params.flag(paramForce)
	if err != nil {
		return response{}, err
	}
	body, err := c.readBody()
	if err != nil {
		return response{}, err
	}
	res, spec := blocks(), &state.BlockSpec{}
	doc, err := document.DecodeSpec(body, spec, strictjson.Options{ReadOnly: res.ReadOnly})
	var errs strictjson.Errors
	if err != nil && !errors.As(err, &errs) || doc == nil {
		return response{}, err
	}
	spec.Normalize()
	spec.ID = state.BlockID(spec.Prefix())
	if errs = document.AddInvalid(errs, spec.Validate()); len(errs) > 0 {
		return response{}, errs
	}
	if harm := c.harmOfBlock(spec); harm != "" && !force {
		return response{}, &failure{status: http.StatusConflict, code: api.CodeInUse, detail: harm + "; use force if you intend that"}
	}
	if i := slices.IndexFunc(c.s.cfg.TrustedProxies, spec.Prefix().Overlaps); i >= 0 {
		c.warnings.add("%s overlaps the trusted proxies in %s; a block applies to the clients that a proxy reports, so this one stops only the proxy's own traffic, such as its health checks", spec.Address, c.s.cfg.TrustedProxies[i])
	}
	return res.commit(c, state.Op{Verb: state.VerbPut, ID: spec.ID}, doc)
}

// harmOfBlock describes why a block is probably a mistake, or returns "".
func (c *call) harmOfBlock(b *state.BlockSpec) string {
	prefix := b.Prefix()
	if prefix.Bits() < minBlockBits {
		return fmt.Sprintf("%s would block a large part of the internet from all sites and streams", b.Address)
	}
	for hop := range strings.SplitSeq(strings.Join(c.r.Header.Values("X-Forwarded-For"), ","), ",") {
		if a, err := netip.ParseAddr(strings.TrimSpace(hop)); err == nil && prefix.Contains(a.Unmap()) {
			return fmt.Sprintf("this request came from %s through a proxy, so the block would lock you out of a dashboard or API that lbnode publishes", a)
		}
	}
	return ""
}
