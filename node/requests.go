package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/proxy/recent"
)

const requestsMethod = "requests"

// buildRecent creates the log of recent requests and lets the other nodes query it.
func (n *Node) buildRecent() *recent.Log {
	n.recent = recent.New(n.ID())
	n.cluster.Handle(requestsMethod, func(_ context.Context, _ transport.Peer, body []byte) ([]byte, error) {
		var q recent.Query
		if err := json.Unmarshal(body, &q); err != nil {
			return nil, fmt.Errorf("decode %s request: %w", requestsMethod, err)
		}
		result, err := n.recent.Query(q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(result)
	})
	return n.recent
}

// apiRequests implements [httpapi.Requests].
type apiRequests struct{ n *Node }

func (a apiRequests) Query(ctx context.Context, q recent.Query) (results []recent.Result, missing []api.MissingNode) {
	body, err := json.Marshal(q)
	if err != nil {
		return nil, []api.MissingNode{{Node: a.n.ID(), Reason: err.Error()}}
	}
	if own, err := a.n.recent.Query(q); err != nil {
		missing = append(missing, api.MissingNode{Node: a.n.ID(), Reason: err.Error()})
	} else {
		results = append(results, own)
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	for _, r := range a.n.cluster.Ask(ctx, requestsMethod, body, otherMembers) {
		var result recent.Result
		if r.Err == nil {
			r.Err = json.Unmarshal(r.Body, &result)
		}
		if r.Err != nil {
			missing = append(missing, api.MissingNode{Node: r.Member.ID, Reason: whyMissing(r)})
			continue
		}
		results = append(results, result)
	}
	slices.SortFunc(results, func(a, b recent.Result) int { return strings.Compare(a.Node, b.Node) })
	slices.SortFunc(missing, func(a, b api.MissingNode) int { return strings.Compare(a.Node, b.Node) })
	return results, missing
}

// whyMissing describes a failed query. The text omits network errors, whose wording varies between attempts, because a
// tail reports every change of the text.
func whyMissing(r cluster.Reply) string {
	if remote, ok := errors.AsType[*transport.RemoteError](r.Err); ok {
		return remote.Error()
	}
	switch {
	case errors.Is(r.Err, transport.ErrNoMethod):
		return "the node is starting, or runs a version before 0.3.0"
	case r.Member.Status == "dead":
		return "the node is down"
	}
	return "the node did not respond"
}
