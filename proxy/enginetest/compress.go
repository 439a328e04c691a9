package enginetest

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"golang.org/x/net/http2"
)

// compressible returns about n bytes of JSON.
func compressible(n int) string {
	var b strings.Builder
	for i := 0; b.Len() < n; i++ {
		fmt.Fprintf(&b, `{"id":%d,"name":"user %d"},`, i*7919%100_000, i)
	}
	return b.String()
}

func unzip(t testing.TB, body string) string {
	t.Helper()
	z, err := gzip.NewReader(strings.NewReader(body))
	if err != nil {
		t.Fatalf("%q...: %v", body[:min(len(body), 20)], err)
	}
	b, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

const compressing = `,"compress":{"types":["text/*","application/json"],"min_size":1000}`

// answering returns a backend that picks its response by path, and closes the connection if the response has no length.
func answering(t testing.TB, answers map[string]string) *backend {
	return rawBackend(t, func(c *conn, _ int) {
		for {
			h := c.head()
			if h == "" {
				return
			}
			path := strings.Fields(h)[1]
			c.send(answers[path])
			if strings.Contains(answers[path], "Connection: close") {
				return
			}
		}
	})
}

func chunks(body string, size int) string {
	var b strings.Builder
	for ; len(body) > 0; body = body[min(size, len(body)):] {
		fmt.Fprintf(&b, "%x\r\n%s\r\n", min(size, len(body)), body[:min(size, len(body))])
	}
	return b.String() + "0\r\n"
}

// testCompress checks that a response is compressed only if the route selects it and the client accepts gzip.
func testCompress(t *testing.T, mk New) {
	large := compressible(300_000)
	sized := func(head, body string) string {
		return fmt.Sprintf("HTTP/1.1 200 OK\r\n%sContent-Length: %d\r\n\r\n%s", head, len(body), body)
	}
	const json = "Content-Type: application/json; charset=utf-8\r\n"
	b := answering(t, map[string]string{
		"/sized":   sized(json+"ETag: \"v1\"\r\nAccept-Ranges: bytes\r\nDigest: sha-256=x\r\nVary: Origin\r\n", large),
		"/chunked": "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: X-Sum, Content-Digest\r\n" + json + "\r\n" + chunks(large, 5000) + "X-Sum: 7\r\nContent-Digest: sha-256=:x:\r\n\r\n",
		"/close":   "HTTP/1.1 200 OK\r\nConnection: close\r\n" + json + "\r\n" + large,
		"/error":   strings.Replace(sized(json, large[:2000]), "200 OK", "500 Oops", 1),
		"/small":   sized(json, large[:999]),
		"/image":   sized("Content-Type: image/png\r\n", large),
		"/encoded": sized(json+"Content-Encoding: br\r\n", large),
		"/as-is":   sized(json+"Cache-Control: public, no-transform\r\nVary: accept-encoding\r\n", large),
		"/part":    strings.Replace(sized(json+"Content-Range: bytes 0-1999/9000\r\n", large[:2000]), "200 OK", "206 Partial Content", 1),
		"/events":  "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nContent-Type: text/event-stream\r\n\r\n" + chunks(large, 5000) + "\r\n",
		"/same":    "HTTP/1.1 304 Not Modified\r\nETag: \"v1\"\r\n\r\n",
	})
	w := newWorld(t, mk, compressing, b.addr)
	c := w.dial()
	for _, tc := range []struct {
		path, accept string
		zipped       bool
		size         int
	}{
		{"/sized", "gzip, deflate, br", true, len(large)},
		{"/chunked", "br;q=1, gzip;q=0.8, *;q=0.1", true, len(large)},
		{"/close", "*", true, len(large)},
		{"/error", "x-gzip", true, 2000},
		{"/sized", "", false, len(large)},
		{"/chunked", "gzip;q=0, *", false, len(large)},
		{"/close", "identity", false, len(large)},
		{"/sized", "identity, gzip;q=0.5", false, len(large)},
		{"/small", "gzip", false, 999},
		{"/image", "gzip", false, len(large)},
		{"/encoded", "gzip", false, len(large)},
		{"/as-is", "gzip", false, len(large)},
		{"/part", "gzip", false, 2000},
		{"/events", "gzip", false, len(large)},
		{"/same", "gzip", false, 0},
	} {
		resp, body := c.send("GET " + tc.path + " HTTP/1.1\r\nHost: a\r\nAccept-Encoding: " + tc.accept + "\r\n\r\n").answer("GET")
		h := resp.Header
		if !strings.Contains(strings.ToLower(strings.Join(h["Vary"], ",")), "accept-encoding") || len(h["Vary"]) > 2 {
			t.Errorf("%s for %q: Vary %q", tc.path, tc.accept, h["Vary"])
		}
		if zipped := h.Get("Content-Encoding") == "gzip"; zipped != tc.zipped {
			t.Errorf("%s for %q: compressed is %t, want %t", tc.path, tc.accept, zipped, tc.zipped)
			continue
		}
		if tc.zipped {
			if len(body) > tc.size/2 {
				t.Errorf("%s: %d bytes became %d", tc.path, tc.size, len(body))
			}
			body = unzip(t, body)
		}
		if body != large[:tc.size] {
			t.Errorf("%s for %q: body of %d bytes, want %d", tc.path, tc.accept, len(body), tc.size)
		}
		switch tc.path {
		case "/sized":
			etag, ranges, digest := h.Get("ETag"), h.Get("Accept-Ranges"), h.Get("Digest")
			if tc.zipped && (etag != `W/"v1"` || ranges != "" || digest != "" || resp.ContentLength >= 0) {
				t.Errorf("compressed: ETag %s, ranges %q, digest %q, length %d", etag, ranges, digest, resp.ContentLength)
			}
			if !tc.zipped && (etag != `"v1"` || ranges == "" || digest == "" || resp.ContentLength != int64(len(large))) {
				t.Errorf("as it came: ETag %s, ranges %q, digest %q, length %d", etag, ranges, digest, resp.ContentLength)
			}
		case "/chunked":
			if resp.Trailer.Get("X-Sum") != "7" || tc.zipped != (resp.Trailer.Get("Content-Digest") == "") {
				t.Errorf("compressed is %t, trailers %v", tc.zipped, resp.Trailer)
			}
		case "/same":
			if h.Get("ETag") != `"v1"` {
				t.Errorf("304 for a client without a weak ETag: ETag %s", h.Get("ETag"))
			}
		}
	}
	resp, _ := c.send("HEAD /sized HTTP/1.1\r\nHost: a\r\nAccept-Encoding: gzip\r\n\r\n").answer("HEAD")
	if resp.Header.Get("Content-Encoding") != "" || resp.ContentLength != int64(len(large)) || len(resp.Header["Vary"]) == 0 {
		t.Errorf("HEAD: %v, length %d", resp.Header, resp.ContentLength)
	}
	c.send(strings.Replace(get, "/", "/small", 1)).want(200, large[:999]) // the connection stays open
}

// testCompressHTTP10 checks that the end of a compressed response to an HTTP/1.0 client is signaled by closing the
// connection.
func testCompressHTTP10(t *testing.T, mk New) {
	large := compressible(100_000)
	w := newWorld(t, mk, compressing, answering(t, map[string]string{
		"/sized": fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n%s", len(large), large),
		"/close": "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: text/plain\r\n\r\n" + large,
		"/cut":   "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 200000\r\nContent-Type: text/plain\r\n\r\n" + large,
	}).addr)
	for _, path := range []string{"/sized", "/close"} {
		c := w.dial()
		resp, body := c.send("GET " + path + " HTTP/1.0\r\nAccept-Encoding: gzip\r\nConnection: keep-alive\r\n\r\n").answer("GET")
		if resp.Header.Get("Content-Encoding") != "gzip" || len(resp.TransferEncoding) > 0 || !resp.Close || unzip(t, body) != large {
			t.Errorf("%s: %v, close %t", path, resp.Header, resp.Close)
		}
		c.wantEnd()
	}
	c := w.dial().send("GET /cut HTTP/1.0\r\nAccept-Encoding: gzip\r\n\r\n")
	if got, err := c.rest(); err == nil && strings.Contains(got, "gzip") {
		t.Errorf("an answer of HTTP/1.0 that was cut ends like a whole one, after %d bytes", len(got))
	}
}

// testCompressPieces checks that compression does not stall a streaming response: the head and each piece that the
// backend writes must reach the client before the backend writes more.
func testCompressPieces(t *testing.T, mk New) {
	next := make(chan string)
	b := httpBackend(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(200)
		_ = http.NewResponseController(w).Flush()
		for piece := range next {
			_, _ = io.WriteString(w, piece)
			_ = http.NewResponseController(w).Flush()
		}
	})
	w := newWorld(t, mk, compressing, b)
	c := w.dial().send("GET / HTTP/1.1\r\nHost: a\r\nAccept-Encoding: gzip\r\n\r\n")
	resp, err := http.ReadResponse(c.r, nil)
	if err != nil {
		t.Fatal(err)
	}
	var z *gzip.Reader
	for _, piece := range []string{"{", `"state":"running"}` + "\n", compressible(70_000), "}"} {
		next <- piece
		if z == nil {
			if z, err = gzip.NewReader(resp.Body); err != nil {
				t.Fatal(err)
			}
		}
		got := make([]byte, len(piece))
		if _, err := io.ReadFull(z, got); err != nil || !bytes.Equal(got, []byte(piece)) {
			t.Fatalf("after a piece of %d bytes: %v", len(piece), err)
		}
	}
	close(next)
	if rest, err := io.ReadAll(z); len(rest) > 0 || err != nil {
		t.Errorf("behind the last piece: %q, %v", rest, err)
	}
}

// testH2CompressFlush checks that an HTTP/2 client receives a tiny piece of a compressed response even if the backend
// sends nothing more.
func testH2CompressFlush(t *testing.T, mk New) {
	w := newWorld(t, mk, compressing, answering(t, map[string]string{
		"/": "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n",
	}).addr)
	f := w.h2().get(1, "accept-encoding: gzip").flush()
	for {
		x, err := f.next()
		if err != nil {
			t.Fatal(err)
		}
		if d, ok := x.(*http2.DataFrame); ok {
			z, err := gzip.NewReader(bytes.NewReader(d.Data()))
			if err != nil {
				t.Fatal(err)
			}
			if got, _ := io.ReadAll(z); string(got) != "x" {
				t.Errorf("got %q, want x", got)
			}
			return
		}
	}
}

// testH2CompressWindow checks that a client with a tiny window receives a complete, well-compressed response.
func testH2CompressWindow(t *testing.T, mk New) {
	large := compressible(100_000)
	w := newWorld(t, mk, compressing, answering(t, map[string]string{
		"/": fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n%s", len(large), large),
	}).addr)
	f := w.h2(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 50}).get(1, "accept-encoding: gzip").flush()
	var body strings.Builder
	for ended := false; !ended; {
		x, err := f.next()
		if err != nil {
			t.Fatal(err)
		}
		if d, ok := x.(*http2.DataFrame); ok {
			body.Write(d.Data())
			if ended = d.StreamEnded(); !ended {
				_ = f.fr.WriteWindowUpdate(1, uint32(len(d.Data())))
				_ = f.fr.WriteWindowUpdate(0, uint32(len(d.Data())))
				f.flush()
			}
		}
	}
	if got := unzip(t, body.String()); got != large || body.Len() > len(large)/2 {
		t.Errorf("%d bytes became %d, and %d again", len(large), body.Len(), len(got))
	}
}
