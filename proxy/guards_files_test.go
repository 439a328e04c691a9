package proxy_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/test/testenv"
)

// writeFiles returns a new directory, in which each file contains its name.
func writeFiles(t *testing.T, names ...string) string {
	root := t.TempDir()
	for _, name := range names {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func newFilesProxy(t *testing.T, root string, v *state.View) *proxy.Proxy {
	p := newProxy(t, func(c *proxy.Config) { c.FilesDirs = []string{root} })
	update(t, p, v)
	return p
}

// fetchFile returns the message that an anonymous client gets from a directory, or "" if it gets no file.
func fetchFile(p *proxy.Proxy, target string) string {
	var m http1.Request
	limits := http1.DefaultLimits()
	if _, why := m.Parse([]byte("GET "+target+" HTTP/1.1\r\nHost: a.test\r\n\r\n"), &limits); why != http1.OK {
		return ""
	}
	client := netip.MustParseAddr("203.0.113.99")
	r := &route.Request{Method: "GET", Host: "a.test", Path: string(m.Path), Header: http.Header{}, Client: client}
	var x proxy.Exchange
	if p.Route(&x, r) != nil {
		return ""
	}
	defer x.Finish(stats.Outcome{})
	if p.Admit(&x, r, &proxy.Client{Peer: client, Addr: client}) != nil {
		return ""
	}
	response := p.OpenFile(&x, &m, &proxy.TraceContext{})
	defer response.Close()
	message, _ := io.ReadAll(response) // a refusal yields no message
	return string(message)
}

// No spelling of a path may fetch a file below a path that has a guard.
func TestGuards_files(t *testing.T) {
	t.Parallel()
	root := writeFiles(t, "index.html", "x", "pub/x", "admin/index.html", "admin/x", "admin/a.css", "pub/admin/x")
	base, guards := findGuards(t)
	r := rand.New(rand.NewPCG(testenv.Seed(t, *guardsSeed), 0))
	for _, g := range guards[state.KindRoute] {
		views := base()
		for id, path := range map[string]string{"all": "/", "pub": "/pub", "admin": "/admin", "inner": "/pub/admin"} {
			object := fmt.Sprintf(`{"id":%q,"match":{"path":%q},"files":{"root":%q}}`, id, path, root+path)
			if strings.HasSuffix(path, "/admin") {
				object = document(object, []guard{g})
			}
			views.Put(state.KindRoute, object)
		}
		p := newFilesProxy(t, root, views.View())
		served := 0
		for range 5000 {
			path := spellPath(r)
			message := fetchFile(p, path)
			if strings.Contains(message, "admin/") {
				t.Fatalf("GET %s passes %s and gets:\n%s", path, g.name, message)
			}
			served += min(len(message), 1)
		}
		if served < 100 {
			t.Errorf("only %d requests got a public file", served)
		}
	}
}

// A guard on the URL of an index file or a fallback also covers the URLs that get this file without naming it.
func TestGuards_unnamedFiles(t *testing.T) {
	t.Parallel()
	root := writeFiles(t, "index.html", "app.html", "docs/index.html", "docs/x", "pub/x")
	const fallback = `"fallback":"app.html"`
	tests := []struct {
		name, files, guarded, open string // guarded and open are the matches of two routes
		public, protected          []string
	}{
		{
			"exact index", `"index":"index.htm,index.html"`, `{"path":"/docs/index.html","path_type":"exact"}`, `{"path":"/"}`,
			[]string{"/", "/docs/x"},
			[]string{"/docs/", "/docs//", "/docs/.", "/docs%2f", "/%64ocs/", "/docs/x/..", "/docs/index.html"},
		},
		{
			"index by extension", `"index":""`, `{"path":".*\\.html","path_type":"regex"}`, `{"path":"/"}`,
			[]string{"/docs/x"},
			[]string{"/", "/docs/"},
		},
		{"public start page", `"index":""`, `{"path":"/"}`, `{"path":"/","path_type":"exact"}`, []string{"/"}, []string{"/docs/"}},
		{"exact fallback", fallback, `{"path":"/app.html","path_type":"exact"}`, `{"path":"/"}`, []string{"/", "/docs/x"}, []string{"/missing", "/pub/"}},
		{"inherited fallback", fallback, `{"path":"/"}`, `{"path":"/pub"}`, []string{"/pub/x"}, []string{"/pub/missing", "/pub/"}},
		{"unrelated guard", fallback, `{"path":"/docs"}`, `{"path":"/"}`, []string{"/missing", "/pub/"}, []string{"/docs/missing"}},
	}
	base, guards := findGuards(t)
	for _, tt := range tests {
		object := func(id, match string) string {
			return fmt.Sprintf(`{"id":%q,"match":%s,"files":{"root":%q,"prefix":"/",%s}}`, id, match, root, tt.files)
		}
		for _, g := range guards[state.KindRoute] {
			guarded := document(object("guarded", tt.guarded), []guard{g})
			p := newFilesProxy(t, root, base().Put(state.KindRoute, guarded).Put(state.KindRoute, object("open", tt.open)).View())
			for _, path := range tt.public {
				if fetchFile(p, path) == "" {
					t.Errorf("%s with %s: GET %s gets no file", tt.name, g.name, path)
				}
			}
			for _, path := range tt.protected {
				if message := fetchFile(p, path); message != "" {
					t.Errorf("%s with %s: GET %s gets:\n%s", tt.name, g.name, path, message)
				}
			}
		}
	}
}

// A path without a login must not reach protected files through its rewrite.
func TestGuards_filesBehindOpenRewrite(t *testing.T) {
	t.Parallel()
	base, _ := findGuards(t)
	views := base().
		Put(state.KindRoute, `{"id":"all","files":{"root":"/srv/app"},"auth":{"basic":{"users":[{"name":"a","password_hash":"{SHA}GpHWL3ymc5liWkNopqtdSjuqYHM="}]}}}`).
		Put(state.KindRoute, `{"id":"pub","match":{"path":"/pub"},"files":{"root":"/srv/app"},"rewrite":{"strip_prefix":"/pub"},"auth":{"none":true}}`)
	p := newProxy(t)
	update(t, p, views.View())
	if got := send(p, "/pub/admin/x", "a.test"); got.refusal == nil || got.refusal.Status != http.StatusForbidden {
		t.Errorf("got %+v, want 403", got)
	}
}
