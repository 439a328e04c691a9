package e2e

import (
	"net"
	"net/http"
	"testing"
)

// dashboardOutage looks at a new cluster whose only server has died, on a phone too.
func dashboardOutage(t *testing.T) {
	t.Parallel()
	_, port, _ := net.SplitHostPort(freeAddr(t))
	n := newCluster(t, 1, "--proxy-tls-addr", "0.0.0.0:"+port).nodes[0]
	n.must(2, http.MethodPost, "/expose?force=true", cdp{"hosts": []string{"localhost"}, "backends": []string{freeAddr(t)}, "https": false})
	_, plain, _ := net.SplitHostPort(n.proxy)
	for range 30 {
		resp, err := http.Get("http://localhost:" + plain + "/cart")
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
	}
	p := newTab(t, n.api)
	p.screen(390, "light")
	p.see("main", "connection refused", "Get started")
	p.see("#top", "1 problem")
	p.holds(`document.querySelector('main h2').textContent === 'Needs attention'`)
	p.holds(`document.querySelector('.health').scrollWidth <= document.querySelector('.health').clientWidth`)
	p.audit()
	p.visit("requests")
	p.see(".grid", "/cart", "localhost")
	p.audit()

	p.screen(1440, "light")
	p.visit("nodes/" + n.name)
	p.see("main", "0.0.0.0:"+port)
	p.visit("frontends/site-localhost")
	p.click("Edit")
	p.fill("Find a setting", "block")
	p.see("dialog", "Block these clients", "!need no login")
	p.audit()
	p.click("Cancel")

	n.must(2, http.MethodPatch, "/frontends/site-localhost", cdp{"auth": cdp{"forward": cdp{"pool": "site-localhost"}}})
	p.visit("sites/localhost")
	p.click("Edit")
	p.see("dialog", "requires a login, and admits single sign-on", "!Require a login")
	p.audit()
}
