package e2e

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// visitor requests a site as a stranger or a user, whose password is the user's name.
type visitor struct {
	n     *node
	user  string
	hosts []string
}

func (v visitor) as(user string) visitor {
	v.user = user
	return v
}

func (v visitor) on(hosts ...string) visitor {
	v.hosts = hosts
	return v
}

// try returns the status of the response, and then its backend or the target of its redirect.
func (v visitor) try(host, path string) string {
	req, err := http.NewRequest(http.MethodGet, "http://"+v.n.proxy+path, nil)
	if err != nil {
		return err.Error()
	}
	req.Host = host
	req.Close = true
	if v.user != "" {
		req.SetBasicAuth(v.user, v.user)
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	return fmt.Sprint(resp.StatusCode, " ", resp.Header.Get(backendHeader), resp.Header.Get("Location"))
}

// gets waits until the result of try starts with want on each host.
func (v visitor) gets(path, want string) {
	v.n.t.Helper()
	for _, host := range v.hosts {
		eventually(v.n.t, tabTimeout, fmt.Sprintf("%q gets %s at %s%s", v.user, want, host, path), func() error {
			if got := v.try(host, path); !strings.HasPrefix(got, want) {
				return fmt.Errorf("got %s", got)
			}
			return nil
		})
	}
}

// openShop adds a site with an alias, and opens the site's page.
func openShop(t *testing.T, n *node) (*tab, visitor) {
	t.Helper()
	hosts := []string{"shop.localhost", "www.shop.localhost"}
	n.must(2, http.MethodPost, "/expose", cdp{"hosts": hosts, "backends": []string{newBackend(t, "shop").addr}, "https": false})
	p := newTab(t, n.api)
	p.visit("sites/shop.localhost")
	return p, visitor{n: n, hosts: hosts}
}

// dashboardSitePaths edits the paths, logins and hosts of a site. After each write, clients try all of its hosts.
func dashboardSitePaths(t *testing.T) {
	t.Parallel()
	p, stranger := openShop(t, newCluster(t, 1).nodes[0])
	alice := stranger.as("alice")
	bob := stranger.as("bob")
	uploads := newBackend(t, "uploads")

	p.click("Add path")
	p.fill("Path", "/admin", "Login", "own", "New user", "alice", "Password", "alice")
	p.see(".plan", "route shop.localhost/admin", "!site-shop")
	p.audit()
	p.submit("Added /admin")
	stranger.gets("/admin", "401")
	stranger.gets("/", "200 shop")
	alice.gets("/admin", "200 shop")
	p.do("Add path", "Added /admin/upload", "Path", "/admin/upload", "Goes to", "backends", "Backends", uploads.addr)
	stranger.gets("/admin/upload", "401")
	alice.gets("/admin/upload", "200 uploads")
	p.see(".settings", "alice from /admin")
	p.see(".bar", "only /admin")

	spare := newBackend(t, "spare")
	p.do("Add path", "Added /two", "Path", "/two", "Goes to", "backends", "Backends", uploads.addr+", "+spare.addr)
	p.click("Edit /two")
	p.fill("Backends", spare.addr)
	p.see(".plan", "is left with 1 usable backend")
	p.click("Cancel")
	p.do("Remove /two", "Removed /two")

	p.click("Edit /admin", "Remove alice")
	p.fill("New user", "bob", "Password", "bob")
	p.submit("Saved /admin")
	alice.gets("/admin/upload", "401")
	bob.gets("/admin/upload", "200 uploads")
	p.do("Undo", "Undid change")
	bob.gets("/admin/upload", "401")
	alice.gets("/admin/upload", "200 uploads")

	p.do("Add path", "Added /sale", "Path", "/sale", "Goes to", "redirect", "Redirect to", "/offers")
	stranger.gets("/sale", "308 ")
	p.do("Remove /sale", "Removed /sale")
	stranger.gets("/sale", "200 shop")

	// A host that someone else adds while the dialog is open stays.
	p.click("Add host")
	p.fill("Host", "new.localhost")
	p.see(".plan", "new.localhost")
	stranger.n.must(2, http.MethodPost, "/expose", cdp{"hosts": append(stranger.hosts, "other.localhost")})
	p.submit("Added new.localhost")
	stranger.on("new.localhost", "other.localhost").gets("/admin/upload", "401")
	p.do("Remove other.localhost", "Removed other.localhost")
	stranger.on("other.localhost").gets("/", "404")
	p.see(".settings", "new.localhost", "!other.localhost") // the dialog uses the hosts that the page shows
	p.do("Redirect shop.localhost", "Redirected shop.localhost")
	p.see("h1", "new.localhost")
	stranger.on("shop.localhost").gets("/cart", "308 http://new.localhost")
	stranger.on("new.localhost", "www.shop.localhost").gets("/admin", "401")
	alice.on("new.localhost").gets("/admin/upload", "200 uploads")
	p.see(".settings", "shop.localhost redirects here")
	p.screen(390, "dark")
	p.audit()

	p.visit("routes/site-shop.localhost_admin.upload")
	p.see("main", "Routes / new.localhost/admin/upload", "from new.localhost/admin")
}

// dashboardSiteGuards protects a whole site, blocks a client, tests a notifier and invites a node.
func dashboardSiteGuards(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(base64.StdEncoding.EncodeToString([]byte(rand.Text() + rand.Text())[:32])), 0o600); err != nil {
		t.Fatal(err)
	}
	n := newNode(t, "n1")
	n.flags = []string{"--cluster-key-file", key, "--advertise-addr", n.cluster}
	_, port, _ := net.SplitHostPort(n.cluster)
	n.cluster = "0.0.0.0:" + port // a node that listens on loopback cannot invite
	n.start()
	eventually(t, formTime, "the node is ready", n.ready)
	p, stranger := openShop(t, n)
	p.do("Edit login", "Saved the login", "New user", "alice", "Password", "alice")
	stranger.gets("/", "401")
	stranger.as("alice").gets("/", "200 shop")
	p.see(".settings", "alice from site")
	p.click("Edit login", "Remove alice")
	p.see("dialog", "asks for no login")
	p.submit("Saved the login")
	stranger.gets("/", "200 shop")

	p.do("Edit allow list", "Saved the allow list", "Allowed addresses", "192.0.2.0/24")
	stranger.gets("/", "403")
	p.see(".settings", "192.0.2.0/24")
	p.do("Edit allow list", "Saved the allow list", "Allowed addresses", "192.0.2.0/24, 127.0.0.0/8")
	stranger.gets("/", "200 shop")
	p.visit("sites")
	p.see(".grid", "allow list")

	p.visit("blocks")
	p.do("Block a client", "Blocked 127.0.0.0/8", "Address", "127.0.0.0/8", "For", "10m")
	stranger.gets("/", "403")
	p.see("main", "127.0.0.0/8", " min")
	p.audit()
	p.do("End the block of 127.0.0.0/8", "Ended the block")
	stranger.gets("/", "200 shop")

	var messages atomic.Int64
	chat := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil && strings.Contains(strings.ToLower(string(body)), "test") {
			messages.Add(1)
		}
	}))
	t.Cleanup(chat.Close)
	n.must(2, http.MethodPut, "/notifiers/chat", cdp{"url": chat.URL})
	p.visit("notifiers")
	p.do("Test chat", "Sent a test message")
	if messages.Load() == 0 {
		t.Error("the webhook got no test message")
	}

	p.visit("nodes")
	p.do("Invite a node", "Created an invitation")
	if command := p.revealed(); !strings.Contains(command, "lbnode join") {
		t.Errorf("the invitation is %q, want a command that joins", command)
	}
	p.see("main", "Open invitations")
	p.audit()
	p.until("() => document.querySelector('[aria-label^=\"Revoke invitation\"]').click()")
	p.submit("Revoked invitation")
	n.shows("/cluster/invitations", "[]")

	p.visit("sites/shop.localhost")
	p.do("Check and limit under overload", "Set overload protection to the cookie check and the limit")
	n.shows("/pools/site-shop.localhost", `"overload_protection":"on"`)
	stranger.gets("/", "200 shop")
}

// dashboardLostAlias removes an alias that has clients, and then restarts the node.
func dashboardLostAlias(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1).nodes[0]
	p, stranger := openShop(t, n)
	ctx, stop := context.WithCancel(t.Context())
	var sent atomic.Int64
	var client sync.WaitGroup
	defer client.Wait()
	defer stop()
	client.Go(func() {
		for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
			stranger.try("www.shop.localhost", "/")
			sent.Add(1)
		}
	})
	eventually(t, tabTimeout, "the leader has enough samples to compare with", func() error {
		if count := sent.Load(); count < 200 {
			return fmt.Errorf("%d requests", count)
		}
		return nil
	})
	p.do("Remove www.shop.localhost", "Removed www.shop.localhost")
	p.visit("overview")
	p.see(".tiles .troubled", "shop.localhost", "404")

	stop()
	n.term(time.Minute)
	n.start()
	p.visit("sites/shop.localhost")
	p.must("Page.reload", cdp{})
	p.see(".tally", "2xx")
}
