package httpapi

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/internal/clientid"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// minBlockBits is the shortest prefix that can be blocked without force. A shorter one is probably a typing error.
const minBlockBits = 8

// oldProcessQueryTimeout limits how long a node that is down delays the response to a new block.
const oldProcessQueryTimeout = 300 * time.Millisecond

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
	c.warnOfTrustedProxies(spec)
	if clientid.CoversTranslator(spec.Prefix()) {
		c.warnings.add("%s covers a NAT64 prefix, so the block stops all IPv4 clients that arrive through that translator; to stop one, block its whole address, as `lbctl top` shows it", spec.Address)
	}
	resp, err := res.commit(c, state.Op{Verb: state.VerbPut, ID: spec.ID}, doc)
	if err == nil {
		c.warnOfOldProcesses()
	}
	return resp, err
}

// warnOfTrustedProxies warns if a block covers a trusted proxy, whose clients it does not stop.
func (c *call) warnOfTrustedProxies(b *state.BlockSpec) {
	trusted := slices.Concat(c.s.cfg.TrustedProxies, c.s.cfg.Store.View().TrustedProxies())
	if i := slices.IndexFunc(trusted, b.Prefix().Overlaps); i >= 0 {
		c.warnings.add("%s overlaps the trusted proxies in %s; the block stops all clients in %[1]s and a proxy's own traffic, such as its health checks, but not the other clients that the proxy forwards", b.Address, trusted[i])
	}
}

// warnOfOldProcesses warns of the nodes on which a new block misses connections. It skips nodes that respond late.
func (c *call) warnOfOldProcesses() {
	ctx, cancel := context.WithTimeout(c.r.Context(), oldProcessQueryTimeout)
	defer cancel()
	byNode, _ := c.s.cfg.Conditions(ctx) // the block is in effect, and `lbctl status` reports the missing nodes
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		for _, k := range byNode[node] {
			if k.MissesBlocks {
				c.warnings.add("the client's connections may stay open, because node %s %s; %s", node, k.Text, k.Fix)
			}
		}
	}
}

// harmOfBlock describes why a block is probably a mistake, or returns "".
func (c *call) harmOfBlock(b *state.BlockSpec) string {
	prefix := b.Prefix()
	if prefix.Bits() < minBlockBits {
		return fmt.Sprintf("%s would block a large part of the internet from all sites and streams", b.Address)
	}
	for _, a := range c.forwardedFor() {
		if prefix.Contains(a) {
			return fmt.Sprintf("this request came from %s through a proxy, so the block would lock you out of a dashboard or API that lbnode publishes", a)
		}
	}
	return ""
}

// forwardedFor returns the addresses in the request's X-Forwarded-For headers.
func (c *call) forwardedFor() (hops []netip.Addr) {
	for hop := range strings.SplitSeq(strings.Join(c.r.Header.Values("X-Forwarded-For"), ","), ",") {
		if a, err := netip.ParseAddr(strings.TrimSpace(hop)); err == nil {
			hops = append(hops, a.Unmap())
		}
	}
	return hops
}
