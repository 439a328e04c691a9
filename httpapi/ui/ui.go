package ui

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"time"
)

// Path is where the dashboard is.
const Path = "/ui/"

//go:embed static
var static embed.FS

// policy is what the page may do: run and show what comes from here, talk to the API beside it, and nothing else. No
// text ever becomes HTML or code, whoever wrote it.
var policy = strings.Join([]string{
	"default-src 'none'", "script-src 'self'", "style-src 'self'", "img-src 'self'", "connect-src 'self'",
	"base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'", "require-trusted-types-for 'script'", "trusted-types 'none'",
}, "; ")

// types are the content types of the files; the system's own list may lack or change them.
var types = map[string]string{
	".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
}

// file is one file as it is served.
type file struct {
	body []byte
	kind string
	tag  string
}

// Handler serves the dashboard below Path.
func Handler() http.Handler {
	files := map[string]file{}
	entries, err := fs.ReadDir(static, "static")
	if err != nil {
		panic(err) // it is part of the binary
	}
	for _, e := range entries {
		body, err := fs.ReadFile(static, path.Join("static", e.Name()))
		if err != nil {
			panic(err)
		}
		sum := sha256.Sum256(body)
		files[e.Name()] = file{body, types[path.Ext(e.Name())], `"` + hex.EncodeToString(sum[:8]) + `"`}
	}
	files[""] = files["index.html"]
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		name, below := strings.CutPrefix(r.URL.Path, Path)
		f, ok := files[name]
		switch {
		case !below && r.URL.Path+"/" == Path:
			h.Set("Location", path.Base(Path)+"/") // relative, for those who put a path in front
			w.WriteHeader(http.StatusMovedPermanently)
		case !below || !ok:
			http.Error(w, "There is no such file. The dashboard is at "+Path, http.StatusNotFound)
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			h.Set("Allow", "GET, HEAD")
			http.Error(w, "The dashboard is only read. What changes things is beside it: see /openapi.json", http.StatusMethodNotAllowed)
		default:
			h.Set("Content-Type", f.kind)
			h.Set("Cache-Control", "no-cache") // a browser asks whether its copy is still the right one, so an upgrade shows at once
			h.Set("Etag", f.tag)
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(f.body))
		}
	})
}
