package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/internal/oidctest"
)

// dashboardSiteConflict checks that concurrent edits of users combine, and that a list does not replace an unseen one.
func dashboardSiteConflict(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1).nodes[0]
	p, stranger := openShop(t, n)
	p.click("Edit login")
	p.fill("New user", "alice", "Password", "alice")
	n.must(2, http.MethodPatch, "/sites/shop.localhost", cdp{"aliases": []string{"new.localhost"}})
	p.submit("Saved the login")
	stranger.on("new.localhost").gets("/", "401")

	p.click("Edit allow list")
	p.see("dialog")
	n.must(2, http.MethodPatch, "/frontends/site-shop.localhost", cdp{"access": cdp{"allow": []string{"192.0.2.0/24"}}})
	p.fill("Allowed addresses", "127.0.0.0/8")
	p.see("dialog", "Someone else has changed")
	p.until("tab.submit")
	p.see("dialog", "Nothing was changed: someone else has changed")
	stranger.gets("/", "403")
}

// dashboardSiteInheritance gives a path its own settings, and lets it inherit them again.
func dashboardSiteInheritance(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1).nodes[0]
	p, stranger := openShop(t, n)
	alice := stranger.as("alice")
	n.must(2, http.MethodPatch, "/frontends/site-shop.localhost", cdp{"access": cdp{"deny": []string{"127.0.0.9"}}})
	p.do("Add path", "Added /a", "Path", "a/", "Login", "own", "New user", "alice", "Password", "alice", "Allowed addresses", "127.0.0.0/8")
	n.shows("/routes/site-shop.localhost_a", "127.0.0.9")
	p.click("Add path")
	p.fill("Path", "/a")
	p.see("dialog", "already exists")
	p.fill("Path", "/a/b")
	p.see("dialog", "Admits alice")
	p.submit("Added /a/b")

	p.do("Edit /a/b", "Saved /a/b", "Goes to", "backends", "Backends", newBackend(t, "b").addr, "Login", "own", "New user", "bob", "Password", "bob")
	alice.gets("/a/b", "401")
	stranger.as("bob").gets("/a/b", "200 b")
	p.do("Edit /a/b", "Saved /a/b", "Login", "public")
	stranger.gets("/a/b", "200 b")
	p.do("Edit /a/b", "Saved /a/b", "Goes to", "inherit", "Login", "inherit")
	stranger.gets("/a/b", "401")
	alice.gets("/a/b", "200 shop")
	p.do("Edit /a/b", "Saved /a/b", "Allowed addresses", "192.0.2.0/24")
	alice.gets("/a/b", "403")
	p.do("Edit /a/b", "Saved /a/b", "Allowed addresses", "")
	alice.gets("/a/b", "200 shop")
	n.shows("/routes/site-shop.localhost_a.b", "127.0.0.9")

	p.do("Edit login", "Saved the login", "New user", "carol", "Password", "carol")
	p.do("Edit /", "Saved /", "Login", "public")
	stranger.gets("/", "200 shop")
	p.do("Edit /", "Saved /", "Login", "inherit")
	stranger.gets("/", "401")

	p.click("Edit /")
	p.fill("Backends", freeAddr(t))
	p.click("Continue anyway")
	p.submit("Saved /")
}

// dashboardOldDomains checks that an old domain never leads to a host that the site has lost.
func dashboardOldDomains(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1).nodes[0]
	p, stranger := openShop(t, n)
	old := stranger.on("old.localhost")
	n.must(2, http.MethodPost, "/expose", cdp{"hosts": []string{"blog.localhost", "www.blog.localhost"}, "backends": []string{newBackend(t, "blog").addr}, "https": false})
	p.click("Redirect old domain")
	p.fill("Host", "www.blog.localhost")
	p.see("dialog", "belongs to the site blog.localhost")
	p.fill("Host", "blog.localhost/news")
	p.see("dialog", "without a port or a path")
	p.fill("Host", "old.localhost")
	p.submit("Redirected old.localhost")
	old.gets("/", "308 http://shop.localhost")

	p.click("Remove shop.localhost")
	p.click("Show more")
	p.see(".plan", "route old.localhost")
	p.submit("Removed shop.localhost")
	old.gets("/", "308 http://www.shop.localhost")
	p.click("Redirect old domain")
	p.fill("Host", "www.shop.localhost")
	p.see("dialog", "only host")
	p.click("Cancel")

	p.click("Undo")
	p.until("tab.submit")
	stranger.gets("/", "200 shop")
	p.see("dialog", "old.localhost", "redirect › host")
	p.submit("Undid change")
	old.gets("/", "308 http://shop.localhost")
}

// dashboardSiteFiles serves a single-page app, and another directory at one of its paths.
func dashboardSiteFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, name := range []string{"app/index.html", "docs/guide.txt"} {
		file := filepath.Join(dir, name)
		if err := os.Mkdir(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(name), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	n := newCluster(t, 1, "--files-dirs", dir).nodes[0]
	stranger := visitor{n: n}.on("app.localhost")
	p := newTab(t, n.api)
	p.click("Add a site", "Serve HTTPS")
	p.fill("Hosts", "app.localhost", "Goes to", "files", "Directory", "app")
	p.see(".plan", "The directory must")
	p.fill("Directory", dir+"/app", "Fallback page", "index.html")
	p.audit()
	p.submit("Added site")
	stranger.gets("/cart", "200")

	p.do("Add path", "Added /docs", "Path", "/docs")
	p.do("Edit /docs", "Saved /docs", "Goes to", "files", "Directory", dir+"/docs")
	stranger.gets("/docs/guide.txt", "200")
	stranger.gets("/docs/cart", "404")
	p.do("Add path", "Added /help", "Path", "/help", "Goes to", "files", "Directory", dir+"/docs")
	stranger.gets("/help/guide.txt", "200")
	p.do("Edit", "Saved site", "Fallback page", "")
	stranger.gets("/cart", "404")
	p.do("Edit", "Saved site", "Goes to", "backends", "Backends", newBackend(t, "app").addr)
	stranger.gets("/cart", "200 app")
	p.do("Edit /", "Saved /", "Goes to", "files", "Directory", dir+"/app")
	stranger.gets("/cart", "404")
}

// dashboardCompanyLogin edits the company login of a site and a path, alongside other methods.
func dashboardCompanyLogin(t *testing.T) {
	t.Parallel()
	const frontend = "/frontends/site-wiki.localhost"
	n := newCluster(t, 1).nodes[0]
	n.ctl(t).run(0, "add", "provider", "company", "--issuer", oidctest.New(t).Issuer, "--client-id", oidctest.ClientID,
		"--client-secret-file", secretFile(t, oidctest.ClientSecret))
	stranger := visitor{n: n}.on("wiki.localhost")
	p := newTab(t, n.api)
	p.click("Add a site", "Serve HTTPS", "Require a login")
	p.fill("Hosts", "wiki.localhost", "Backends", newBackend(t, "wiki").addr, "Company login", "company")
	p.see("dialog", "Enter a group")
	p.fill("Groups", "cn=All staff,dc=example")
	p.audit()
	p.submit("Added site")
	stranger.gets("/", "401")
	p.click("Edit")
	p.see("dialog", "admits members of cn=All staff,dc=example at company", "!Require a login")
	p.audit()
	p.submit("Nothing was changed")

	p.click("Edit login")
	p.see("dialog", "Groups", "!New user")
	p.click("Add a user with a password")
	p.fill("New user", "alice", "Password", "alice", "Email domains", "example.com")
	p.submit("Saved the login")
	stranger.as("alice").gets("/", "200 wiki")
	p.click("Edit login", "Remove alice")
	p.submit("Saved the login")
	stranger.as("alice").gets("/", "401")
	n.shows(frontend, `"groups":["cn=All staff,dc=example"],"domains":["example.com"]`)

	// A path's own rule has no part of its parent's.
	p.do("Add path", "Added /a", "Path", "/a", "Login", "own", "Company login", "company", "Admit", "everyone")
	p.do("Add path", "Added /a/b", "Path", "/a/b")
	p.click("Edit /a/b")
	p.fill("Login", "own", "Company login", "company", "Email addresses", "ada@example.com")
	p.see("dialog", "Replaces the login for everyone at company")
	p.audit()
	p.submit("Saved /a/b")
	n.shows("/routes/site-wiki.localhost_a.b", `"login":{"provider":"company","emails":["ada@example.com"]}`)

	n.must(2, http.MethodPatch, frontend, cdp{"auth": cdp{"add": cdp{"keys": []cdp{{"name": "ci", "hash": "sha256:" + strings.Repeat("0", 64)}}}}})
	p.click("Edit login")
	p.see("dialog", "accepts API keys")
	p.audit()
	p.fill("Company login", "")
	p.submit("Saved the login")
	p.see(".settings", "API keys from site", "!All staff")
	stranger.gets("/", "401")
}

// dashboardWholeSite checks that a site's page covers all routes for its hosts, and all of its pools.
func dashboardWholeSite(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1).nodes[0]
	p, _ := openShop(t, n)
	n.must(2, http.MethodPut, "/routes/admin", cdp{
		"match": cdp{"host": "shop.localhost", "path": "/admin"}, "backend_pool": "site-shop.localhost", "access": cdp{"allow": []string{"192.0.2.0/24"}},
	})
	n.must(2, http.MethodPost, "/sites/shop.localhost%2Fapi", cdp{"backends": []string{newBackend(t, "api").addr}, "pool": cdp{"overload_protection": "on"}})
	p.see(".settings", "/admin separate route for shop.localhost", "192.0.2.0/24", "Differs between paths")
	p.see("nav", "Parts of sites Frontends")
	p.until("() => document.querySelector('.settings').scrollIntoView({block: 'center'})")
	p.audit()
	p.do("Check and limit under overload", "Set overload protection to the cookie check and the limit")
	p.see(".settings", "Cookie check and limit", "Check cookies")
	p.click("Open route admin")
	p.see("h1", "Routes / admin")
}
