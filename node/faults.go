package node

import (
	"context"
	"strings"

	"github.com/lbnode/lbnode/internal/fault"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
)

// This file connects package fault to the node. The linker drops its code unless fault.Enabled is true.

// faultyActions is the proxy.Config.Actions that injects bugs into compilation and requests.
func faultyActions(r *state.RouteSpec) []action.Step {
	fault.At(fault.Compile, r.Match.Host)
	if !strings.HasPrefix(r.Match.Host, "fault-") {
		return nil
	}
	return []action.Step{{Name: "fault", Action: faultyAction(r.Match.Host)}}
}

// faultyAction is the host of a route that has an injected bug.
type faultyAction string

func (a faultyAction) Do(q *action.Request) *reply.Refusal {
	for _, p := range []fault.Point{fault.Request, fault.Hang, fault.Spin, fault.Exit} {
		fault.At(p, string(a))
	}
	return q.Later(func(context.Context) action.Result {
		fault.At(fault.Worker, string(a))
		return action.Respond(nil)
	})
}

// faultyController is a leader's task with an injected bug.
func (n *Node) faultyController(term context.Context) {
	for v := range n.store.Watch(term) {
		for p := range v.Pools() {
			fault.At(fault.Controller, p.ID)
		}
	}
}
