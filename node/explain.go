package node

import (
	"context"
	"encoding/json"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/service"
	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/httpapi/explain"
)

const explainMethod = "explain"

// apiExplain implements [httpapi.Explainer].
type apiExplain struct{ n *Node }

func (e apiExplain) Explain(ctx context.Context, q api.ExplainedRequest, all bool) ([]api.NodeExplanation, []string) {
	if !all {
		return []api.NodeExplanation{e.n.explain(q)}, nil
	}
	body, err := json.Marshal(q)
	if err != nil { // cannot happen: q contains only strings
		return nil, []string{e.n.ID()}
	}
	var nodes []api.NodeExplanation
	var missing []string
	for _, r := range e.n.cluster.Ask(ctx, explainMethod, body, func(m cluster.Member) bool { return m.Status != "left" }) {
		a := api.NodeExplanation{Actions: []api.ExplainedAction{}} // older nodes omit the actions
		if r.Err != nil || json.Unmarshal(r.Body, &a) != nil {
			missing = append(missing, r.Member.ID)
			continue
		}
		nodes = append(nodes, a)
	}
	return nodes, missing
}

func (n *Node) explain(q api.ExplainedRequest) api.NodeExplanation {
	return explain.Explainer{NodeID: n.ID(), View: n.store.View, Proxy: n.proxy, Gateway: n.bbb.Gateway, ServedByNode: service.Own, Sockets: n.ports, Place: n.placeRequest}.Explain(q)
}
