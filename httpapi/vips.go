package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// VIPs is what the nodes say of virtual addresses. Its methods do not block and may be called concurrently.
type VIPs interface {
	// Nodes says of each member how it stands to an address.
	Nodes(v *state.VIP) []VIPNode
	// Move is the change that gives an address to a node, or an error that says why the node cannot have it.
	Move(v *state.VIP, to, why string) (state.VIPChange, error)
}

// VIPNode says whether a node holds an address, and why not.
type VIPNode struct {
	Node        string
	Holds       bool
	Why         string // it does not
	Able        bool   // it could
	Connections int    // that it still serves after a planned move; -1 = it serves none
}

func vips() resource {
	return resource{
		kind: state.KindVIP, path: "/vips", read: viewer(), write: operator(), config: true, readOnly: stamps("holder", "last", "since", "why", "node_states", "moves"),
		object: func(c *converter, o state.Object) any {
			return vipAnswer(o.(*state.VIP), c.s.cfg.VIPs.Nodes(o.(*state.VIP)))
		},
		fromSpec:  func(s state.Spec) any { return vipAnswer(&state.VIP{VIPSpec: *s.(*state.VIPSpec)}, nil) },
		endpoints: vipEndpoints,
	}
}

func vipEndpoints(res resource) []endpoint {
	return append(res.collection(), endpoint{method: http.MethodPost, path: res.path + "/{id}/move", handle: moveVIP})
}

func vipAnswer(v *state.VIP, nodes []VIPNode) api.VIP {
	out := api.VIP{
		ID: v.ID, Address: v.Address, Interface: v.Interface, Nodes: list(v.Nodes),
		Mode: string(v.Mode), WithoutQuorum: string(v.WithoutQuorum),
		Holder: v.Holder, Since: v.Since.UTC(), Why: v.Why, NodeStates: make([]api.VIPNode, len(nodes)), Moves: make([]api.VIPMove, len(v.Moves)),
		CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex,
	}
	for i, n := range nodes {
		out.NodeStates[i] = api.VIPNode{Node: n.Node, Holds: n.Holds, Able: n.Able, Why: n.Why, Connections: max(n.Connections, 0)}
		if n.Connections >= 0 && n.Node == v.Last {
			out.Last = v.Last
		}
	}
	for i, m := range v.Moves {
		out.Moves[len(v.Moves)-1-i] = moveAnswer(m)
	}
	return out
}

func moveAnswer(m state.VIPMove) api.VIPMove {
	return api.VIPMove{Index: m.Index, Time: m.At.UTC(), From: m.From, To: m.To, Why: m.Why, Planned: m.Planned}
}

// vipID is the id of a virtual address that came without one: the address itself, as far as ids can say it.
func vipID(s *state.VIPSpec) string {
	return strings.Trim(strings.ReplaceAll(s.Address, ":", "-"), "-")
}

// adviseVIP warns about a virtual address that is a node's own. Only the endpoints for a single vip reject it: apply and
// transactions accepted it in 0.2.0.
func (c *call) adviseVIP(v *state.VIP) {
	var f *failure
	if errors.As(c.notOwn(v.Address), &f) {
		c.warnings.add("vip %s cannot work: %s", v.ID, f.errs[0].Message)
	}
}

// notOwn refuses an address by which a node itself is reached: the others would take it away from that one.
func (c *call) notOwn(address string) error {
	ip, err := netip.ParseAddr(strings.TrimSpace(address))
	if err != nil {
		return nil // what is wrong with it is said elsewhere
	}
	for _, m := range c.s.cfg.Cluster.Members() {
		for _, own := range []string{m.Addr, m.API, m.Proxy} {
			host, _, err := net.SplitHostPort(own[strings.LastIndexByte(own, '/')+1:])
			if at, parsed := netip.ParseAddr(host); err == nil && parsed == nil && at.Unmap() == ip.Unmap() {
				return invalid("the vip is not valid", api.FieldError{
					Pointer: "/address", Message: fmt.Sprintf("%s is node %s's own address; choose one that no host has", ip, m.ID),
				})
			}
		}
	}
	return nil
}

// moveVIP does POST /vips/{id}/move.
func moveVIP(c *call) (answer, error) {
	res := resourceOf(state.KindVIP)
	id, old, err := res.target(c)
	if err != nil {
		return answer{}, err
	}
	if old == nil {
		return answer{}, res.missing(id)
	}
	body, err := c.readBody()
	if err != nil {
		return answer{}, err
	}
	var in api.MoveInput
	if _, err := strictjson.Decode(body, &in, strictjson.Options{}); err != nil {
		return answer{}, err
	}
	if in.To == "" {
		return answer{}, invalid("the body is not valid", api.FieldError{Pointer: "/to", Message: "must name the node that is to hold the address"})
	}
	v := old.(*state.VIP)
	if v.Holder == in.To {
		return c.object(c.s.cfg.Store.View(), v), nil
	}
	ch, err := c.s.cfg.VIPs.Move(v, in.To, "moved by "+c.actor())
	if err != nil {
		return answer{}, &failure{status: http.StatusConflict, code: api.CodeUnable, detail: err.Error()}
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), c.s.cfg.WriteTimeout)
	defer cancel()
	if _, err := c.s.cfg.Store.Do(ctx, state.Command{Type: state.TypeStates, Actor: c.actor(), At: c.now(), VIPs: []state.VIPChange{ch}}); err != nil {
		return answer{}, err
	}
	view := c.s.cfg.Store.View()
	now, ok := view.VIP(id)
	if !ok {
		return answer{}, res.missing(id)
	}
	if now.Epoch == v.Epoch || now.Holder != in.To {
		return answer{}, &failure{status: http.StatusConflict, code: api.CodeUnable, detail: fmt.Sprintf("vip %q has been moved or changed at the same time; look again", id)}
	}
	c.record(ctx, fmt.Sprintf("moved vip %s to node %s", id, in.To))
	return c.object(view, now), nil
}
