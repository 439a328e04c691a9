package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/status"
)

// VIPs provides the nodes' state for virtual addresses. Its methods do not block and are safe for concurrent use.
type VIPs interface {
	// Nodes returns each member's state for a virtual address.
	Nodes(v *state.VIP) []VIPNode
	// Impaired returns the nodes that should not hold virtual IPs because they are cut off from backends or clients. It
	// maps each node ID to the reason.
	Impaired() map[string]string
	// Move returns the change that assigns an address to a node, or an error that explains why the node cannot hold it.
	Move(v *state.VIP, to, why string) (state.VIPChange, error)
	// Claim makes this node claim an address until the quorum returns, or returns an error that explains why it cannot.
	Claim(v *state.VIP) error
}

// VIPNode reports whether a node holds a virtual address, and if not, why.
type VIPNode struct {
	Node        string
	Holds       bool
	Why         string // why the node does not hold the address
	Able        bool   // the node is eligible to hold the address
	Connections int    // connections still open after the address moved away; -1 if the node no longer serves it
	TookOver    bool   // the node holds the address, and the replicated state does not say so yet
	Elsewhere   bool   // a host whose heartbeats do not arrive answers for the address
	Hook        string // see api.VIPNode
	HookError   string
}

func vips() resource {
	return resource{
		Resource: document.ResourceOf(state.KindVIP), read: viewer(), write: operator(),
		object: func(c *converter, o state.Object) any {
			return vipResponse(o.(*state.VIP), c.s.cfg.VIPs.Nodes(o.(*state.VIP)))
		},
		fromSpec:  func(s state.Spec) any { return vipResponse(&state.VIP{VIPSpec: *s.(*state.VIPSpec)}, nil) },
		endpoints: vipEndpoints,
	}
}

func vipEndpoints(res resource) []endpoint {
	return append(res.collection(),
		endpoint{method: http.MethodPost, path: res.Path + "/{id}/move", handle: moveVIP},
		endpoint{method: http.MethodPost, path: res.Path + "/{id}/claim", handle: claimVIP})
}

func vipResponse(v *state.VIP, nodes []VIPNode) api.VIP {
	out := api.VIP{
		ID: v.ID, Address: v.Address, Interface: v.Interface, Nodes: orEmptyList(v.Nodes), Failback: v.Failback,
		Mode: string(v.Mode), WithoutQuorum: string(v.WithoutQuorum), DeclaredPortsOnly: v.DeclaredPortsOnly,
		Holder: v.Holder, Since: v.Since.UTC(), Why: v.Why, NodeStates: make([]api.VIPNode, len(nodes)), Moves: make([]api.VIPMove, len(v.Moves)),
		Owner: v.OwnedBy(), CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex,
	}
	if v.Lease != 0 {
		out.Lease = v.Lease.String()
	}
	for i, n := range nodes {
		if n.TookOver {
			out.Holder, out.Why = n.Node, "it took over without the leader"
		}
		out.NodeStates[i] = api.VIPNode{Node: n.Node, Holds: n.Holds, Able: n.Able, Why: n.Why, Connections: max(n.Connections, 0), Hook: n.Hook, HookError: n.HookError}
		if n.Connections >= 0 && n.Node == v.Last {
			out.Last = v.Last
		}
	}
	for i, m := range v.Moves {
		out.Moves[len(v.Moves)-1-i] = moveResponse(m)
	}
	return out
}

// addVIPFacts adds the virtual IPs and their state on the nodes to f.
func (s *Server) addVIPFacts(v *state.View, f *status.Facts) {
	for vip := range v.VIPs() {
		nodes := s.cfg.VIPs.Nodes(vip)
		f.VIPs = append(f.VIPs, vipResponse(vip, nodes))
		if slices.ContainsFunc(nodes, func(n VIPNode) bool { return n.Elsewhere }) {
			f.AnsweredVIPs = append(f.AnsweredVIPs, vip.ID)
		}
		eligible := slices.DeleteFunc(nodes, func(n VIPNode) bool { return !vip.Allows(n.Node) })
		if len(vip.Nodes) > 1 && len(eligible) == 1 && vip.Mode != state.VIPAnycast {
			f.LoneVIPs = append(f.LoneVIPs, vip.ID)
		}
	}
}

func moveResponse(m state.VIPMove) api.VIPMove {
	return api.VIPMove{Index: m.Index, Time: m.At.UTC(), From: m.From, To: m.To, Why: m.Why, Planned: m.Planned}
}

// vipID derives an ID from a virtual IP's address, replacing the colons that IDs cannot contain.
func vipID(s *state.VIPSpec) string {
	return strings.Trim(strings.ReplaceAll(s.Address, ":", "-"), "-")
}

// moveVIP handles POST /vips/{id}/move.
func moveVIP(c *call) (response, error) {
	res := resourceOf(state.KindVIP)
	id, old, err := res.target(c)
	if err != nil {
		return response{}, err
	}
	if old == nil {
		return response{}, res.notFound(id)
	}
	body, err := c.readBody()
	if err != nil {
		return response{}, err
	}
	var in api.MoveInput
	if _, err := strictjson.Decode(body, &in, strictjson.Options{}); err != nil {
		return response{}, err
	}
	if in.To == "" {
		return response{}, invalid("the body is not valid", api.FieldError{Pointer: "/to", Message: "must name the node that should hold the address"})
	}
	v := old.(*state.VIP)
	if v.Holder == in.To {
		return c.object(c.s.cfg.Store.View(), v), nil
	}
	ch, err := c.s.cfg.VIPs.Move(v, in.To, "moved by "+c.actor())
	if err != nil {
		return response{}, &failure{status: http.StatusConflict, code: api.CodeUnable, detail: err.Error()}
	}
	cutsOff := v.Last != in.To && c.s.lastHolderServes(v)
	ctx, cancel := context.WithTimeout(c.r.Context(), c.s.cfg.WriteTimeout)
	defer cancel()
	if _, err := c.s.cfg.Store.Do(ctx, state.Command{Type: state.TypeStates, Actor: c.actor(), At: c.now(), VIPs: []state.VIPChange{ch}}); err != nil {
		return response{}, err
	}
	view := c.s.cfg.Store.View()
	now, ok := view.VIP(id)
	if !ok {
		return response{}, res.notFound(id)
	}
	if now.Epoch == v.Epoch || now.Holder != in.To {
		return response{}, &failure{status: http.StatusConflict, code: api.CodeUnable, detail: fmt.Sprintf("vip %q was moved or changed concurrently; check its status and try again", id)}
	}
	if cutsOff {
		c.warnings.add("this move ends the connections to %s that node %s has kept since the previous move; to avoid that, move an address only once `lbctl show vip %s` lists none", v.Address, v.Last, id)
	}
	c.recordEvent(ctx, fmt.Sprintf("moved vip %s to node %s", id, in.To))
	return c.object(view, now), nil
}

// lastHolderServes reports whether the previous holder of v still has clients, or has yet to report that it has handed v over.
func (s *Server) lastHolderServes(v *state.VIP) bool {
	return slices.ContainsFunc(s.cfg.VIPs.Nodes(v), func(n VIPNode) bool { return n.Node == v.Last && (n.Holds || n.Connections > 0) })
}

// claimVIP handles POST /vips/{id}/claim. It changes nothing in the replicated state, so it works without a quorum.
func claimVIP(c *call) (response, error) {
	res := resourceOf(state.KindVIP)
	id, v, err := res.target(c)
	if err != nil {
		return response{}, err
	}
	if v == nil {
		return response{}, res.notFound(id)
	}
	if err := c.s.cfg.VIPs.Claim(v.(*state.VIP)); err != nil {
		return response{}, &failure{status: http.StatusConflict, code: api.CodeUnable, detail: err.Error()}
	}
	return c.object(c.s.cfg.Store.View(), v), nil
}
