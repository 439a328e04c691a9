package node

import (
	"context"
	"time"

	"github.com/lbnode/lbnode/entry/acme"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

// orderNow has a certificate that could not be had so far ordered now, within the limits of its issuers.
func (n *Node) orderNow(ctx context.Context, id string) bool {
	c, ok := n.store.View().Certificate(id)
	if !ok || !acme.MayRetry(c, time.Now()) {
		return false
	}
	ch := state.IssuanceChange{ID: id, Was: c.Issuance.Epoch, IssuanceState: c.Issuance.IssuanceState}
	ch.Due = time.Now().UTC()
	_, err := n.store.Do(ctx, state.Command{Type: state.TypeStates, Actor: "acme@" + n.ID(), Certificates: []state.IssuanceChange{ch}})
	if err != nil {
		n.log.Debug("a certificate that a client asks for was not ordered", "certificate", id, "error", err)
	}
	return err == nil
}

// buildACME makes what orders certificates while this node leads.
func (n *Node) buildACME() {
	n.acme = acme.New(acme.Config{
		NodeID: n.ID(), Store: n.store, Log: n.log,
		Box: func() *seal.Keyring { keyring, _ := n.box(); return keyring },
		Ready: func(ctx context.Context, index uint64) []string {
			return n.drains.Await(ctx, "", index, false).Unconfirmed // an index in force is in force for certificates, too
		},
	})
}
