package explain

import (
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
)

// explainStream converts the explanation of a connection. s is nil if no stream matches.
func (e Explainer) explainStream(x proxy.Explanation, s *state.Stream) api.NodeExplanation {
	out := api.NodeExplanation{
		Node: e.NodeID, Index: x.Index, Outcome: api.OutcomeForwarded,
		Actions: []api.ExplainedAction{}, Near: []api.NearRoute{}, Pick: x.Pick, Notes: append([]string{}, x.Notes...),
	}
	if f := x.Refusal; f != nil {
		out.Outcome, out.Refusal = api.OutcomeRefused, &api.ExplainedRefusal{Code: f.Code, Detail: strings.ReplaceAll(f.Detail, "the route's", "the stream's")}
	} else if x.Pick == "" {
		out.Outcome = api.OutcomeQueued
	}
	if s == nil {
		return out
	}
	out.Stream = &api.ExplainedStream{
		ID: s.ID, ServerName: x.Host, TerminateTLS: s.TerminateTLS, Retries: s.Retries,
		ConnectTimeout: s.Timeouts.Connect.String(), IdleTimeout: s.Timeouts.Idle.String(),
	}
	out.Pool = poolOf(x)
	return out
}
