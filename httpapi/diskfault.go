package httpapi

import (
	"fmt"
	"net/http"

	"github.com/lbnode/lbnode/api"
)

// checkDisk rejects a change or a consistent read while this node's disk has a fault. It uses the error code not_ready,
// which makes clients of every version try the next node. A backup of the node's own state is allowed, because that
// state may be the last copy.
func (c *call) checkDisk(e endpoint) error {
	level := c.params.get(paramConsistency)
	consistent := e.isRead() && (level == api.ReadLeader || level == api.ReadLinearizable)
	if !consistent && (e.method == http.MethodGet || !c.needsClusterState(e)) {
		return nil
	}
	err := c.s.cfg.Cluster.Status().DiskFault
	if err == nil {
		return nil
	}
	return &failure{
		status: http.StatusServiceUnavailable, code: api.CodeNotReady,
		detail: fmt.Sprintf("nothing was changed; node %s cannot follow the cluster because of a disk fault (%v); "+
			"send this request to another node, and run `lbctl status` for the fix", c.s.cfg.NodeID, err),
	}
}
