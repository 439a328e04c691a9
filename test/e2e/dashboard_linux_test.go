package e2e

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// The dashboard rotates the cluster key and upgrades the node's process while the page stays open.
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
	for i, upgrade := range []func(){
		func() { p.do("Upgrade", "Upgrading n1") },
		func() { ctl{t: t}.run(0, "--api", n.api, "node", "upgrade", "n1") },
	} {
		before := n.exited
		upgrade()
		eventually(t, tabTimeout, "a new process serves", func() error {
			found := successorPID.FindAllStringSubmatch(n.log(), -1)
			if len(found) <= i {
				return errors.New("the log names none")
			}
			pid, err := strconv.Atoi(found[i][1])
			n.adopt(pid)
			return err
		})
		<-before
		eventually(t, tabTimeout, "it is ready", n.ready)
	}
	p.visit("nodes")
	p.see("body", "n1 alive", "leader n1")
}

// The test moves a virtual IP to another node with the dashboard, and then moves it back with lbctl.
func TestDashboard_moveVIP(t *testing.T) {
	needChromium(t)
	l := newLAN(t, 2)
	for range 2 {
		l.add().proxy = "0.0.0.0:8080"
	}
	l.start()
	c, first := l.cluster, l.nodes[0]
	tunnel := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: first.api}) },
		Transport: &http.Transport{DialContext: dialFrom(first.netns), DisableKeepAlives: true},
	})
	t.Cleanup(tunnel.Close)
	p := newTab(t, tunnel.Listener.Addr().String())
	p.visit("vips")
	p.do("Add virtual address", "Added", "Address", virtualAddr, "Id", "web")
	c.needsPrivileges()
	p.see(".grid", "held", "!not held")
	p.pictures()
	p.visit("vips/web")
	p.see("main", "holder", "eligible")
	from := c.holding("")
	to := c.except(from)[0]
	p.see("main", to.name+" eligible")
	p.do("Move", "Moved "+virtualAddr, "To node", to.name)
	p.see("main", to.name+" holder", from.name+" eligible")
	ctl{t: t}.run(0, "--api", tunnel.URL, "move", "vip", "web", "--to", from.name)
	p.see("main", from.name+" holder", to.name+" → "+from.name)
	p.audit()
}
