package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/httpapi"
)

// apiKeys implements [httpapi.Keys].
type apiKeys struct{ n *Node }

func (a apiKeys) Keys(ctx context.Context) api.ClusterKeys {
	s := a.n.cluster.Keys(ctx)
	out := api.ClusterKeys{Generation: s.Generation, Silent: s.Silent}
	for _, k := range s.Keys {
		out.Keys = append(out.Keys, api.ClusterKey(k))
	}
	return out
}

func (a apiKeys) Install(ctx context.Context, text string) (api.KeyChange, error) {
	var key *transport.Key
	if text != "" {
		keys, err := transport.ParseKeys([]byte(text))
		if err != nil || len(keys) != 1 {
			return api.KeyChange{}, fmt.Errorf("%w: expected exactly one key", httpapi.ErrBadKey)
		}
		key = &keys[0]
	}
	return keyChange(a.n.cluster.InstallKey(ctx, key))
}

// Use makes the given cluster key the active one, and then waits briefly for the stored secrets to be re-encrypted with
// it.
func (a apiKeys) Use(ctx context.Context, id string, force bool) (api.KeyChange, error) {
	change, err := a.n.cluster.UseKey(ctx, id, force)
	if err == nil {
		a.n.reencrypter().Wait(ctx)
	}
	return keyChange(change, err)
}

func (a apiKeys) Remove(ctx context.Context, id string, force bool) (api.KeyChange, error) {
	return keyChange(a.n.cluster.RemoveKey(ctx, id, force))
}

func keyChange(k cluster.KeyChange, err error) (api.KeyChange, error) {
	return api.KeyChange(k), err
}

// keyChanges notifies the components that depend on the cluster keys when the keys change. Each channel has capacity 1
// and a single reader.
type keyChanges struct{ tickets, views, seals chan struct{} }

func newKeyChanges() keyChanges {
	one := func() chan struct{} { return make(chan struct{}, 1) }
	return keyChanges{one(), one(), one()}
}

// wake notifies the reader of a channel with capacity 1, unless a notification is already pending.
func wake(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// followKeys applies changes of the cluster keys to sticky cookies, TLS session tickets and certificates, until ctx is
// done.
func (n *Node) followKeys(ctx context.Context) {
	changes := n.cluster.Changes()
	var had []transport.Key // keys last applied; starts empty, since they may have changed after the node was built
	for {
		if has := n.cluster.KeyRing(); !slices.Equal(has, had) {
			had = has
			n.proxy.SetStickyKeys(n.stickySecrets())
			for _, ch := range []chan struct{}{n.keyChanges.tickets, n.keyChanges.views, n.keyChanges.seals} {
				wake(ch)
			}
		}
		select {
		case <-changes:
		case <-ctx.Done():
			return
		}
	}
}

// stickySecrets returns the keys that sign sticky session cookies, starting with the one derived from the current
// cluster key.
func (n *Node) stickySecrets() [][]byte {
	var out [][]byte
	for _, k := range n.cluster.KeyRing() {
		out = append(out, k.Sticky())
	}
	return out
}

func (n *Node) reencrypter() fsm.Reencrypter {
	return fsm.Reencrypter{
		Store: n.store, NodeID: n.ID(), Keyring: n.keyring, KeysChanged: n.keyChanges.seals, Logger: n.log,
		Ready: func(protocol uint8) bool { return n.cluster.KeyAccepted() && n.cluster.Understands(protocol) },
	}
}
