package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

func exposeEndpoints() []endpoint {
	return []endpoint{
		{method: http.MethodGet, path: "/sites", params: []string{paramMinIndex}, handle: listSites},
		{method: http.MethodPost, path: "/expose", params: []string{paramDryRun, paramForce, paramConfirmWithin}, handle: editSite(site.Expose)},
		{method: http.MethodGet, path: "/expose/{host}", params: []string{paramMinIndex}, handle: getSiteStatus},
		{method: http.MethodDelete, path: "/expose/{host}", params: []string{paramDryRun, paramConfirmWithin}, handle: editSite(site.Delete)},
	}
}

// siteOptions returns the facts about this node that planning a site needs.
func (c *call) siteOptions(force bool) (site.Options, error) {
	own := c.s.cfg.Ports.Served(c.s.cfg.NodeID)
	if own == nil { // the node's ports are unknown, so the plan might add listeners that the site does not need
		return site.Options{}, &failure{status: http.StatusServiceUnavailable, code: api.CodeBusy, retryAfter: time.Second, detail: "this node is still starting; nothing was changed, try again"}
	}
	opt := site.Options{Own: *own, Now: c.now(), Force: force, HealthSite: c.supportsProtocol(6), Related: c.supportsProtocol(site.RelationProtocol)}
	opt.CookieCheck = c.supportsProtocol(site.CookieCheckProtocol)
	opt.Site = c.caller.site
	opt.Visible = c.surroundings(c.s.cfg.Store.View())
	return opt, nil
}

// adoptions returns the sites that a command with ops must adopt.
func (c *call) adoptions(ops []state.Op) []state.Adoption {
	list := site.Adoptions(c.s.cfg.Store.View(), ops)
	if len(list) == 0 || !c.supportsProtocol(site.RelationProtocol) {
		return nil
	}
	return list
}

// ownPorts returns the addresses on which this node accepts clients.
func (c *call) ownPorts() api.Served {
	if served := c.s.cfg.Ports.Served(c.s.cfg.NodeID); served != nil {
		return *served
	}
	return api.Served{}
}

// checkProtocol returns state.ErrOldMember if a member is too old to apply ops.
func (c *call) checkProtocol(ops []state.Op) error {
	cmd, err := state.Encode(c.command(ops))
	if err != nil {
		return err
	}
	return c.s.cfg.Cluster.CheckProtocol(cmd)
}

// addSiteOps validates the operations of a plan like those of a transaction, encrypts their secrets, and adds them to b.
func (c *call) addSiteOps(b *document.Batch, v *state.View, ops []site.Op) error {
	var errs strictjson.Errors
	for _, op := range ops {
		i := len(b.Ops)
		found := addOp(b, v, op.TxnOp, "")
		if len(found) == 0 {
			b.At[i], b.Value[i] = op.Pointer, op.Pointer
			b.Ops[i].Value, found = c.sealSecrets(v, b.Ops[i].Kind, op.ID, b.Ops[i].Value)
		}
		for _, e := range found {
			errs = append(errs, strictjson.Error{Pointer: op.Locate(e.Pointer), Message: e.Message})
		}
		if len(errs) > 0 {
			return errs
		}
	}
	return nil
}

// retryOrder asks the leader to order a failing certificate again now, because an operator who repeats the request has
// probably fixed the cause. The leader still observes the CA's rate limits.
func (c *call) retryOrder(v *state.View, id string) {
	cert, ok := v.Certificate(id)
	if !ok || cert.Issuance == nil || !cert.Issuance.Failing() || cert.Issuance.Order != nil {
		return
	}
	ch := state.IssuanceChange{ID: id, Was: cert.Issuance.Epoch, IssuanceState: cert.Issuance.IssuanceState}
	ch.Due = c.now().UTC()
	ctx, cancel := context.WithTimeout(c.r.Context(), c.s.cfg.WriteTimeout)
	defer cancel()
	if _, err := c.s.cfg.Store.Do(ctx, state.Command{Type: state.TypeStates, Actor: c.actor(), At: c.now(), Certificates: []state.IssuanceChange{ch}}); err != nil {
		c.warnings.addFirst(fmt.Sprintf("the order for certificate %s could not be restarted: %v; run `lbctl renew certificate %s`", c.names().Certificate(id), err, id))
	}
}
