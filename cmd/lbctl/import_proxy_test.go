package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
)

func TestImport_certificates(t *testing.T) {
	t.Parallel()
	w, dir := newWorld(t), t.TempDir()
	cert, key := certtest.New(t, "ca").Leaf("www.example.org").Files(t, dir)
	conf := filepath.Join(dir, "nginx.conf")
	text := "server { listen 443 ssl; server_name www.example.org; ssl_certificate " + cert + "; ssl_certificate_key " + key + "; location / { proxy_pass http://10.0.0.1:80; } }\n" +
		"server { listen 443 ssl; server_name b.example.org; ssl_certificate none.pem; ssl_certificate_key none.key; return 404; }\n"
	if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := w.must("lbctl import nginx --dry " + conf); w.store.View().Len(state.KindCertificate)+w.store.View().Len(state.KindRoute) != 0 || !strings.Contains(got.stderr, "certificate default would be created from "+cert) {
		t.Errorf("--dry: %s", got.stderr)
	}
	got := w.must("lbctl import nginx " + conf)
	if c, _ := w.store.View().Certificate("default"); c == nil || !strings.Contains(got.stderr, "none.pem: no such file or directory; add it manually: lbctl add certificate none") {
		t.Errorf("certificate %+v: %s", c, got.stderr)
	}
	if again := w.line("lbctl import nginx " + conf); again.code != 64 {
		t.Errorf("again: exit %d, want 64: %s%s", again.code, again.stdout, again.stderr)
	}
}

func TestImport_wrongFiles(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.stdin = "hello\n"
	for line, code := range map[string]int{
		"lbctl import haproxy": 2, "lbctl import nginx": 2, "lbctl import haproxy -": 8, "lbctl import nginx /none/nginx.conf": 1, "lbctl import haproxy --rest x -": 2,
	} {
		if got := w.line(line); got.code != code || got.stderr == "" {
			t.Errorf("%s: exit %d, want %d: %s", line, got.code, code, got.stderr)
		}
	}
}

func TestImport_reportsBackendsThatStayDisabled(t *testing.T) {
	t.Parallel()
	for format, text := range map[string]string{
		"nginx":   "upstream app { server web:80 down; server other:80; }\nserver { location / { proxy_pass http://app; } }\n",
		"haproxy": "listen app\n mode http\n bind :80\n server web web:80 disabled\n server other other:80\n",
	} {
		w := newWorld(t)
		const note = "lbctl enable backend web"
		for range 2 {
			w.stdin = text
			if got := w.line("lbctl import " + format + " -"); strings.Contains(got.stderr, "lbctl enable") {
				t.Errorf("%s: the file disables the backend, but the import reports: %s", format, got.stderr)
			}
		}
		for _, flags := range []string{" --dry -", " -"} {
			w.stdin = strings.NewReplacer(" down", "", " disabled", "").Replace(text)
			if got := w.line("lbctl import " + format + flags); got.code != 64 || !strings.Contains(got.stderr, note) || strings.Contains(got.stderr, "other") {
				t.Errorf("%s%s: exit %d with %q, want 64 with %q", format, flags, got.code, got.stderr, note)
			}
		}
		if b, _ := w.store.View().Backend("web"); b == nil || b.AdminState != state.AdminStopped {
			t.Errorf("%s: backend = %+v, want it stopped", format, b)
		}
	}
}
