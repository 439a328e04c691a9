package node

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"time"

	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/proxy/action"
)

const (
	debitsMethod  = "debits"
	debitsTimeout = time.Second
	// debitsEvery is how often nodes tell each other what they have let through of shared rate limits, on the average. If all did so in step,
	// one of them would get more than its part.
	debitsEvery = 100 * time.Millisecond
	// debitsAtOnce bounds how many messages are under way: one that a node does not take must not hold up those for others.
	debitsAtOnce = 16
)

func (n *Node) serveDebits(_ context.Context, _ transport.Peer, body []byte) ([]byte, error) {
	var list []action.Debit
	if err := json.Unmarshal(body, &list); err != nil {
		return nil, err
	}
	n.proxy.Charge(list)
	return nil, nil
}

// tellDebits tells the other nodes of shared rate limits until ctx ends. Who cannot be told counts for himself.
func (n *Node) tellDebits(ctx context.Context) {
	var next time.Time
	slots := make(chan struct{}, debitsAtOnce)
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.proxy.DebitsDue():
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(next)):
		}
		next = time.Now().Add(debitsEvery/2 + rand.N(debitsEvery))
		list := n.proxy.TakeDebits()
		if len(list) == 0 {
			continue
		}
		body, err := json.Marshal(list)
		if err != nil { // cannot be: there are only texts and numbers
			continue
		}
		select {
		case slots <- struct{}{}:
		default:
			continue
		}
		n.loops.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, debitsTimeout)
			defer cancel()
			n.cluster.Ask(ctx, debitsMethod, body, cluster.Others)
		})
	}
}
