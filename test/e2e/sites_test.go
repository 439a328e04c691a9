package e2e

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"
)

// siteVisitor changes the sites of one node, and visits them without HTTPS.
type siteVisitor struct {
	ctl
	n       *node
	client  *http.Client
	backend string // responds with the path and the X-User header that it gets
	hash    string // of the password "secret"
}

func newSiteVisitor(t *testing.T) *siteVisitor {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Got", r.URL.Path+" "+r.Header.Get("X-User"))
	}))
	t.Cleanup(backend.Close)
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	n := newCluster(t, 1).nodes[0]
	return &siteVisitor{
		ctl: n.ctl(t), n: n, client: siteClient(n.proxy, "", nil),
		backend: backend.Listener.Addr().String(), hash: string(hash),
	}
}

// do runs a command that must succeed, and returns its warnings.
func (s *siteVisitor) do(line string) string {
	s.t.Helper()
	_, stderr := s.run(0, strings.Fields(line)...)
	return stderr
}

// file writes a file in which BACKEND and HASH are filled in, and returns its name.
func (s *siteVisitor) file(text string) string {
	name := filepath.Join(s.t.TempDir(), "sites.yaml")
	if err := os.WriteFile(name, []byte(strings.NewReplacer("BACKEND", s.backend, "HASH", s.hash).Replace(text)), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return name
}

// sees waits until a request as user, who may be empty, gets the status and whatever the backend has received.
func (s *siteVisitor) sees(user, url, want string) {
	s.t.Helper()
	headers := []string{"X-User", ""}
	if user != "" {
		headers = []string{"X-User", "as " + user, "Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":secret"))}
	}
	eventually(s.t, 20*time.Second, url, func() error {
		a, err := exchange(s.client, http.MethodGet, "http://"+url, nil, headers...)
		if got := strings.TrimSpace(fmt.Sprint(a.status, " ", a.header.Get("Got"))); err == nil && got != want {
			return fmt.Errorf("%q gets %q, want %q", user, got, want)
		}
		return err
	})
}

func TestSites_pathsFollowTheirParents(t *testing.T) {
	t.Parallel()
	s := newSiteVisitor(t)
	s.do("apply -f " + s.file(`
x-login: &login {basic: {users: [{name: olga, password_hash: 'HASH'}, {name: bob, password_hash: 'HASH'}]}}
sites:
  shop.test:
    https: no
    aliases: [www.shop.test]
    backends: BACKEND
    paths:
      /admin: {auth: *login}
      /admin/upload: {max_body: 100MB, request_headers: {remove: [Cookie]}}
      /api: {backends: BACKEND, rewrite: {strip_prefix: /api}}
      /api/admin: {access: {allow: [127.0.0.0/8]}}
`))
	s.sees("", "shop.test/api/admin/users", "200 /admin/users")
	s.sees("bob", "www.shop.test/admin/upload", "200 /admin/upload as bob")

	// The relation survives a GET and a PUT, an export, a rollback and a restore.
	const upload = "/routes/site-shop.test_admin.upload"
	s.n.must(http.StatusOK, http.MethodPut, upload, s.n.must(http.StatusOK, http.MethodGet, upload, nil).body)
	for _, export := range []string{"export", "export --sites"} {
		text, _ := s.run(0, strings.Fields(export)...)
		s.run(64, "apply", "--prune", "-f", s.file(text))
	}
	backup := filepath.Join(t.TempDir(), "backup")
	s.do("snapshot save " + backup)
	s.do("unexpose shop.test --yes")
	s.do("snapshot restore --yes " + backup)
	s.do("unexpose shop.test --yes")
	history, _ := s.run(0, "history", "-o", "name")
	s.do("rollback " + strings.Fields(history)[0])

	s.do("set route site-shop.test_admin --remove-user bob")
	s.do("expose shop.test,www.shop.test --remove-request-header X-User --wait=false")
	s.sees("bob", "www.shop.test/admin/upload", "401")
	s.sees("olga", "www.shop.test/admin/upload", "200 /admin/upload")

	s.do("set route shop.test --allow 192.0.2.1")
	for _, url := range []string{"shop.test/", "shop.test/api", "www.shop.test/admin/upload"} {
		s.sees("olga", url, "403")
	}
}

func TestSites_guardCoversAliases(t *testing.T) {
	t.Parallel()
	s := newSiteVisitor(t)
	s.do("expose www.shop.test,shop.test " + s.backend + " --https=false --wait=false")
	if warnings := s.do("add route admin --host www.shop.test --path /admin --pool shop.test --allow 192.0.2.1"); !strings.Contains(warnings, "open on shop.test") {
		t.Errorf("a guard for one host warns %q", warnings)
	}
	s.sees("", "shop.test/admin", "200 /admin")
	s.do("set route admin --site shop.test")
	s.do("add route staff --site shop.test --path /staff --add-user olga:" + s.hash)
	s.do("set frontend shop.test --host www.shop.test,shop.test,new.test")
	for _, host := range []string{"www.shop.test", "shop.test", "new.test"} {
		s.sees("", host+"/admin", "403")
		s.sees("", host+"/staff", "401")
		s.sees("olga", host+"/staff", "200 /staff as olga")
	}
}

func TestSites_redirectOfOldDomain(t *testing.T) {
	t.Parallel()
	s := newSiteVisitor(t)
	s.do("expose old.test " + s.backend + " --https=false --wait=false")
	s.do("add route admin --host old.test --path /admin --pool old.test --allow 192.0.2.1")
	s.do("apply --prune -f " + s.file("sites:\n  new.test: {https: false, aliases: [old.test]}"))
	s.do("apply --prune -f " + s.file("sites:\n  new.test: {https: false}\n  old.test: {https: false, redirect: 'http://new.test'}"))
	s.sees("", "old.test/", "308")
	s.sees("", "new.test/", "200 /")
	s.sees("", "new.test/admin", "403")
}

// The file has the objects that version 0.4.0 stores for a site.
func TestSites_adoptedAfterRestore(t *testing.T) {
	t.Parallel()
	s := newSiteVisitor(t)
	s.do("apply -f " + s.file(`
frontends: [{id: site-a.test, hosts: [a.test]}]
pools: [{id: site-a.test, initial: up}]
backends: [{id: one, pool: site-a.test, address: BACKEND}]
routes:
  - {id: site-a.test, match: {host: a.test}, backend_pool: site-a.test}
  - id: site-a.test_admin
    match: {host: a.test, path: /admin}
    backend_pool: site-a.test
    auth: &login {basic: {users: [{name: olga, password_hash: 'HASH'}, {name: bob, password_hash: 'HASH'}]}}
  - {id: site-a.test_admin.up, match: {host: a.test, path: /admin/up}, backend_pool: site-a.test, auth: *login}
`))
	backup := filepath.Join(t.TempDir(), "backup")
	s.do("snapshot save " + backup)
	for range 2 {
		s.sees("bob", "a.test/admin/up", "200 /admin/up as bob")
		s.do("set route site-a.test_admin --remove-user bob")
		s.sees("bob", "a.test/admin/up", "401")
		s.sees("olga", "a.test/admin/up", "200 /admin/up as olga")
		s.sees("", "a.test/", "200 /")
		s.do("snapshot restore --yes " + backup)
	}
}
