package e2e

import (
	"strconv"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// The cluster key is rotated, and the node replaces its process under the open page.
func TestDashboard_keysAndUpgrade(t *testing.T) {
	needChromium(t)
	n := newCluster(t, 1, "--cluster-key-file", keyFile(t)).nodes[0]
	p := newTab(t, n.api)
	p.visit("nodes")
	p.do("Install key", "Installed key")
	var ring api.ClusterKeys
	n.read("/cluster/keys", &ring)
	old, next := ring.Keys[0].ID, ring.Keys[1].ID
	p.do("Use key "+next, "Using key")
	p.do("Remove key "+old, "Removed key")
	p.see("main", next+" in use", "!"+old)

	p.visit("nodes/n1")
	p.do("Upgrade", "Upgrading n1")
	n.logged(tabTimeout, "the new process serves", "pid=")
	pid, _ := strconv.Atoi(successorPID.FindStringSubmatch(n.log())[1])
	n.adopt(pid)
	p.visit("nodes")
	p.see("body", "n1 alive", "n1 leads")
}
