package httpapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/status"
)

// streamResource returns the resource for streams. Tokens that are bound to pools cannot write streams, because a stream opens
// a port on every node and can take TLS connections away from other pools.
func streamResource() resource {
	return resource{
		Resource: document.ResourceOf(state.KindStream), read: viewer(), write: operator(),
		object: func(c *converter, o state.Object) any { return c.s.streamWithStates(o.(*state.Stream)) },
		fromSpec: func(s state.Spec) any {
			return streamResponse(&state.Stream{StreamSpec: *s.(*state.StreamSpec)}, nil)
		},
	}
}

func (s *Server) streamWithStates(o *state.Stream) api.Stream {
	return streamResponse(o, s.cfg.Ports.Nodes("stream/"+o.ID, o.ModifyIndex))
}

func streamResponse(s *state.Stream, nodes []api.PortState) api.Stream {
	out := api.Stream{
		ID: s.ID, Protocol: string(s.Protocol), Address: s.Address, Port: s.Port, LastPort: s.LastPort, SamePort: s.SamePort,
		SNI: orEmptyList(s.SNI), ALPN: orEmptyList(s.ALPN), StartTLS: string(s.StartTLS), TerminateTLS: s.TerminateTLS,
		BackendPool: s.BackendPool, Split: make([]api.Share, len(s.Split)), SplitBy: cmp.Or(s.SplitBy, state.SplitRandom),
		Algorithm: string(s.Algorithm), Retries: s.Retries,
		Access: copyAccess(&s.Access), ProxyProtocolFrom: orEmptyList(s.ProxyProtocolFrom),
		MaxConnections: s.MaxConnections, MaxConnectionsPerClient: s.MaxConnectionsPerClient,
		Timeouts:  api.StreamTimeouts{Connect: s.Timeouts.Connect.String(), Idle: s.Timeouts.Idle.String()},
		Responses: s.Responses, NodeStates: append([]api.PortState{}, nodes...), Owner: s.OwnedBy(), CreateIndex: s.CreateIndex, ModifyIndex: s.ModifyIndex,
	}
	for i, share := range s.Split {
		out.Split[i] = api.Share(share)
	}
	return out
}

// cachedViolations holds the violations in one generation of the configuration.
type cachedViolations struct {
	gen      uint64
	findings []status.Finding
}

// violations returns a finding for each stream that has a port conflict, and for each cycle of fallback pools. The result
// is cached, because every pair of streams is compared.
func (s *Server) violations(v *state.View) (out []status.Finding) {
	if last := s.conflicts.Load(); last != nil && last.gen == v.ConfigGen {
		return last.findings
	}
	for st := range v.Streams() {
		if errs := v.PortConflicts(st); len(errs) > 0 {
			problem, fix, _ := strings.Cut(errs[0].Message, "; ")
			problem = fmt.Sprintf("stream %s has a port conflict, so clients may reach the wrong pool: %s", st.ID, problem)
			out = append(out, status.PortConflict.Finding("stream", st.ID, problem, fix))
		}
	}
	for p := range v.Pools() {
		if pools, loops := v.Fallbacks(p.ID); loops && pools[len(pools)-1] == p.ID && slices.Min(pools) == p.ID {
			problem := "fallback pools form a cycle, so a file that lists them is rejected: " + state.ChainText(pools)
			out = append(out, status.FallbackCycle.Finding("pool", p.ID, problem, "run `lbctl set pool "+naming.Names{v}.PoolArg(p.ID)+" --fallback=`"))
		}
	}
	s.conflicts.Store(&cachedViolations{v.ConfigGen, out})
	return out
}
