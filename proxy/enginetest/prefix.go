package enginetest

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

// testBehindPrefix checks that an application served under a path prefix receives X-Forwarded-Prefix, and that the
// prefix is added to its redirect URLs and cookie paths.
func testBehindPrefix(t *testing.T, mk New) {
	const rewrite = `,"rewrite":{"strip_prefix":"/app","host":"backend","location":"all","cookie_path":true,"forwarded_prefix":true}`
	w := newWorld(t, mk, rewrite, httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header()["X-Prefix"] = slices.Concat(r.Header["X-Forwarded-Prefix"], r.Header["X_forwarded_prefix"])
		w.Header()["Set-Cookie"] = []string{"a=1; Path=/", "b=2"}
		w.Header().Set("Content-Location", "/doc")
		w.Header().Set("Location", "//"+r.Host+"/login?next=1")
		w.WriteHeader(http.StatusFound)
	}))
	for path, prefix := range map[string]string{"/app/x": "/app", "/other": ""} {
		h := w.dial().send("GET "+path+" HTTP/1.1\r\nHost: a\r\nX-Forwarded-Prefix: /forged\r\nX_Forwarded_Prefix: /forged\r\n\r\n").want(302, "").Header
		got := []string{strings.Join(h["X-Prefix"], ","), h.Get("Location"), h.Get("Content-Location"), strings.Join(h["Set-Cookie"], ",")}
		want := []string{prefix, w.scheme() + "://a" + prefix + "/login?next=1", prefix + "/doc", "a=1; Path=/" + strings.TrimPrefix(prefix, "/") + ",b=2"}
		if !slices.Equal(got, want) {
			t.Errorf("%s gave %q, want %q", path, got, want)
		}
	}
}
