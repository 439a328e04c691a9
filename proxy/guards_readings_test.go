package proxy_test

import (
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// This file models how common web servers interpret a URL path. It shares no code with package route.

// A reader describes how one kind of server turns the path of a request into the path that it serves.
type reader struct {
	name         string
	dropParams   bool // drops ";…" from each segment before it decodes
	keepEncoded  bool // an encoded slash or backslash stays inside its segment
	backslash    bool // a backslash separates segments
	mergeSlashes bool
	resolveDots  bool
	bareFinalDot bool // "/a/." is "/a", not "/a/"
	clampAtRoot  bool // "/../a" is "/a", not an error
	twoPasses    bool // normalizes before and after it decodes slashes
	pcre         bool // "$" in a regular expression also matches before a final line feed
}

var (
	nginx        = reader{name: "nginx", mergeSlashes: true, resolveDots: true, pcre: true}
	apache       = reader{name: "Apache", keepEncoded: true, mergeSlashes: true, resolveDots: true}
	tomcat       = reader{name: "Tomcat", dropParams: true, keepEncoded: true, mergeSlashes: true, resolveDots: true, bareFinalDot: true}
	goURLPath    = reader{name: "Go's URL.Path"}
	goServeMux   = reader{name: "Go's ServeMux", keepEncoded: true}
	goFileServer = reader{name: "Go's FileServer", mergeSlashes: true, resolveDots: true, bareFinalDot: true, clampAtRoot: true}

	readers = []reader{
		nginx, apache, tomcat, goURLPath, goServeMux, goFileServer,
		{name: "nginx with merge_slashes off", resolveDots: true, pcre: true},
		{name: "Apache with AllowEncodedSlashes On", mergeSlashes: true, resolveDots: true, clampAtRoot: true, twoPasses: true},
		{name: "Tomcat that decodes slashes", dropParams: true, backslash: true, mergeSlashes: true, resolveDots: true, bareFinalDot: true},
		{name: "a servlet container that keeps empty segments", dropParams: true, resolveDots: true},
		{name: "a WHATWG URL parser", keepEncoded: true, backslash: true, resolveDots: true, clampAtRoot: true},
		{name: "a Windows server", backslash: true, mergeSlashes: true, resolveDots: true},
	}
)

var slashDecoder = strings.NewReplacer("%2f", "/", "%2F", "/", "%5c", `\`, "%5C", `\`)

// read returns the decoded path that the server serves, or false if it rejects the request. A slash inside a segment is
// returned as %2F.
func (r reader) read(raw string) (string, bool) {
	if strings.Contains(raw, "%00") {
		return "", false
	}
	if r.twoPasses {
		first := r
		first.keepEncoded = true
		segments, ok := first.normalize(first.split(raw))
		if !ok {
			return "", false
		}
		raw = "/" + strings.Join(segments, "/")
	}
	segments, ok := r.normalize(r.split(raw))
	for i, s := range segments {
		decoded, err := url.PathUnescape(s)
		ok = ok && err == nil
		segments[i] = strings.ReplaceAll(decoded, "/", "%2F")
	}
	return "/" + strings.Join(segments, "/"), ok
}

// split returns the segments of a path, still encoded.
func (r reader) split(raw string) []string {
	if r.dropParams {
		segments := strings.Split(raw, "/")
		for i := range segments {
			segments[i], _, _ = strings.Cut(segments[i], ";")
		}
		raw = strings.Join(segments, "/")
	}
	if !r.keepEncoded {
		raw = slashDecoder.Replace(raw)
	}
	if r.backslash {
		raw = strings.ReplaceAll(raw, `\`, "/")
	}
	return strings.Split(raw, "/")[1:]
}

// normalize applies the server's rules for empty segments and dot segments.
func (r reader) normalize(segments []string) (out []string, ok bool) {
	for i, s := range segments {
		last := i == len(segments)-1
		name := strings.ReplaceAll(strings.ToLower(s), "%2e", ".")
		switch {
		case s == "" && r.mergeSlashes && !last:
		case !r.resolveDots || name != "." && name != "..":
			out = append(out, s)
		case name == ".." && len(out) == 0 && !r.clampAtRoot:
			return nil, false
		default:
			if name == ".." && len(out) > 0 {
				out = out[:len(out)-1]
			}
			if last && !r.bareFinalDot {
				out = append(out, "")
			}
		}
	}
	return out, true
}

// readHost returns the DNS name in a Host header. Apache drops any number of final dots.
func readHost(header string) string {
	name, _, _ := strings.Cut(strings.ToLower(header), ":")
	return strings.TrimRight(name, ".")
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// spellPath returns an unusual spelling of one of the paths that the generated routes match.
func spellPath(r *rand.Rand) string {
	path := pick(r, "/", "/admin", "/admin/", "/admin/x", "/admin/a.css", "/pub", "/pub/x", "/pub/admin", "/pub/admin/x", "/x")
	var b strings.Builder
	rate := 2 + r.IntN(6)
	sometimes := func(usual string, others ...string) {
		if r.IntN(rate) == 0 {
			usual = pick(r, others...)
		}
		b.WriteString(usual)
	}
	segment := func(name string) {
		sometimes("/", "//", "%2f", "%2F", `\`, "%5c", "/%2f", "/;/", "/./", "%252f")
		if name != "" {
			sometimes(name, fmt.Sprintf("%%%02x%s", name[0], name[1:]), strings.ReplaceAll(name, ".", "%2E"), strings.ReplaceAll(name, ".", "%252e"))
		}
		sometimes("", ";", ";", ";a=b", "%3b", ";.css", ";%2f..", "%0a", "%0d", "%09", "%20", "%00", "%ff", "%23", "%3f", "#")
	}
	detour := func() {
		if r.IntN(3) > 0 {
			return
		}
		for _, name := range pick(r, []string{"pub", ".."}, []string{"x", ".."}, []string{"pub", "x", "..", ".."}, []string{"."}, []string{".."}) {
			segment(name)
		}
	}
	for _, name := range strings.Split(path, "/")[1:] {
		detour()
		segment(name)
	}
	detour()
	if s := b.String(); s[0] == '/' {
		return s
	}
	return "/" + b.String()
}

func spellHost(r *rand.Rand) string {
	name := pick(r, "a.test", "a.test", "w.a.test", "b.test", "other")
	return pick(r, name, name, strings.ToUpper(name)) + pick(r, "", "", "", ".", "..") + pick(r, "", "", ":80", ":", ":0443")
}

// openedFile records the name that a file server opens.
type openedFile struct{ name string }

func (o *openedFile) Open(name string) (http.File, error) {
	o.name = name
	return nil, fs.ErrNotExist
}

func TestReaders_matchNetHTTP(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	patterns := []string{"/pub/admin/", "/admin/", "/pub/", "/"}
	for _, p := range patterns {
		mux.HandleFunc(p, func(http.ResponseWriter, *http.Request) {})
	}
	patternOf := func(path string) string {
		return patterns[slices.IndexFunc(patterns, func(p string) bool { return strings.HasPrefix(path, p) })]
	}
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 1))
	for range 2000 {
		path := spellPath(r)
		decoded, ok := goURLPath.read(path)
		if !ok {
			continue
		}
		req, err := http.ReadRequest(bufio.NewReader(strings.NewReader("GET " + path + " HTTP/1.1\r\nHost: a\r\n\r\n")))
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		if req.URL.Path != decoded {
			t.Errorf("%s: URL.Path = %q, the model has %q", path, req.URL.Path, decoded)
		}

		// ServeMux matches on the decoded path if the raw path contains a character that should have been
		// percent-encoded, so accept either result.
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, req)
		if kept, _ := goServeMux.read(path); w.Code == http.StatusOK && req.Pattern != patternOf(kept) && req.Pattern != patternOf(decoded) {
			t.Errorf("%s: ServeMux chose %s, the model has %q", path, req.Pattern, kept)
		}

		var opened openedFile
		http.FileServer(&opened).ServeHTTP(httptest.NewRecorder(), req)
		if want, _ := goFileServer.read(path); strings.TrimSuffix(opened.name, "/") != strings.TrimSuffix(want, "/") {
			t.Errorf("%s: FileServer opened %q, the model has %q", path, opened.name, want)
		}
	}
}

// startNginx runs an nginx that responds with the host and path as it has interpreted them. It returns the path of
// nginx's Unix socket.
func startNginx(t *testing.T) string {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("nginx has no Unix sockets on Windows")
	}
	program := testenv.Program(t, "nginx")
	dir := t.TempDir()
	socket, conf := filepath.Join(dir, "s"), filepath.Join(dir, "nginx.conf")
	var temp strings.Builder
	for _, what := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		fmt.Fprintf(&temp, "%s_temp_path %s;", what, dir)
	}
	text := fmt.Sprintf(`daemon off; master_process off; pid %s/pid; error_log stderr crit; events {}
		http { access_log off; %s server { listen unix:%s;
			location ~ ^/admin$ { return 201 "$host $uri"; }
			location / { return 200 "$host $uri"; } } }`, dir, &temp, socket)
	if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, "-p", dir, "-e", "stderr", "-c", conf)
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait(); close(exited) }()
	t.Cleanup(func() { <-exited })
	for tick, timeout := time.Tick(10*time.Millisecond), time.After(time.Minute); ; {
		if c, err := net.Dial("unix", socket); err == nil {
			c.Close()
			return socket
		}
		select {
		case <-tick:
		case err := <-exited:
			t.Fatalf("nginx exited: %v", err)
		case <-timeout:
			t.Fatal("nginx does not listen")
		}
	}
}

// rawGet sends a request without normalizing it, and returns the status and body of the response.
func rawGet(t *testing.T, addr net.Addr, host, path string) (int, string) {
	t.Helper()
	c, err := net.Dial(addr.Network(), addr.String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", path, host); err != nil {
		t.Fatal(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return resp.StatusCode, string(body)
}

func TestReaders_matchNginx(t *testing.T) {
	t.Parallel()
	addr := &net.UnixAddr{Net: "unix", Name: startNginx(t)}
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
	requests := map[string]string{"/admin%0a": "a.test"}
	for len(requests) < 1000 {
		requests[spellPath(r)] = spellHost(r)
	}
	for _, path := range slices.Sorted(maps.Keys(requests)) {
		host := requests[path]
		if strings.Contains(path, "#") { // the proxy's parser rejects fragments
			continue
		}
		status, got := rawGet(t, addr, host, path)
		want, ok := nginx.read(path)
		wantStatus := http.StatusOK
		switch {
		case !ok || strings.Contains(host, ".."):
			wantStatus = http.StatusBadRequest
		case strings.TrimSuffix(want, "\n") == "/admin":
			wantStatus = http.StatusCreated
		}
		if want = readHost(host) + " " + want; status != wantStatus || status < 300 && got != want {
			t.Errorf("%s %s: nginx responded %d %.60q, the model has %d %q", host, path, status, got, wantStatus, want)
		}
	}
}
