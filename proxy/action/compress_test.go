package action

import (
	"net/http"
	"testing"

	"github.com/lbnode/lbnode/state"
)

func TestAcceptsGzip(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		accept string
		want   bool
	}{
		{"gzip", true},
		{"GZIP", true},
		{"x-gzip", true},
		{"deflate, gzip;q=1.0, *;q=0.5", true},
		{"gzip ; q = 0.001", true},
		{"*", true},
		{"*;q=0.1", true},
		{"identity;q=0.5, gzip;q=0.5", true},
		{"identity;q=0, gzip;q=0.1", true},
		{"", false},
		{"br, zstd", false},
		{"gzip;q=0", false},
		{"gzip;q=0.000, *", false},
		{"gzip;q=x", false},
		{"gzip;q=-1", false},
		{"gzip;q=NaN", false},
		{"*;q=0", false},
		{"identity", false},
		{"identity, gzip;q=0.5", false},
		{"identity, *;q=0.5", false},
		{"gzipped", false},
	} {
		if got := acceptsGzip([]string{tc.accept}); got != tc.want {
			t.Errorf("takesGzip(%q) = %t, want %t", tc.accept, got, tc.want)
		}
	}
	if !acceptsGzip([]string{"br", "gzip"}) || acceptsGzip(nil) {
		t.Error("several fields are one list, and none is no wish")
	}
}

type fields struct{ http.Header }

func (f fields) Remove(name string)     { f.Del(name) }
func (f fields) Purge(name string)      { f.Del(name) }
func (f fields) Add(name, value string) { f.Header.Add(name, value) }

func TestCompression(t *testing.T) {
	t.Parallel()
	c := compileCompress(&state.RouteSpec{Compress: state.Compress{Types: []string{"application/json", "application/grpc", "application/grpc-web+proto", "text/*"}, MinSize: 1000}}, nil, nil).(ResponseAction)
	compresses := func(method string, request, response http.Header, length int64) bool {
		r := &Response{Status: 200, Length: length, Header: fields{response}}
		c.Prepare(&Request{Method: method, Parts: headerParts{h: request}})(r)
		return r.Filter() != nil
	}
	accepting := http.Header{"Accept-Encoding": {"gzip"}}
	for _, tc := range []struct {
		name, field, value string
		length             int64
		want               bool
	}{
		{"large", "", "", 1000, true},
		{"of unknown length", "", "", -1, true},
		{"small", "", "", 999, false},
		{"without a body", "", "", 0, false},
		{"of any text", "Content-Type", "Text/CSS;charset=utf-8", -1, true},
		{"of another type", "Content-Type", "application/json-seq", -1, false},
		{"without a type", "Content-Type", "", -1, false},
		{"events", "Content-Type", "text/event-stream;charset=utf-8", -1, false},
		{"gRPC", "Content-Type", "application/grpc", -1, false},
		{"gRPC for browsers", "Content-Type", "application/grpc-web+proto", -1, false},
		{"encoded", "Content-Encoding", "zstd", -1, false},
		{"not to be changed", "Cache-Control", "max-age=5, No-Transform", -1, false},
		{"a part", "Content-Range", "bytes 0-9/10", -1, false},
	} {
		h := http.Header{"Content-Type": {"application/json"}}
		if tc.field != "" {
			h.Set(tc.field, tc.value)
		}
		if got := compresses("GET", accepting, h, tc.length); got != tc.want || h.Get("Vary") != "Accept-Encoding" {
			t.Errorf("%s: compressed is %t, want %t; Vary %q", tc.name, got, tc.want, h.Get("Vary"))
		}
	}
	for tag, want := range map[string]string{`"a"`: `W/"a"`, `W/"a"`: `W/"a"`, `a`: "", ``: ""} {
		h := http.Header{"Content-Type": {"text/html"}, "Etag": {tag}, "Vary": {"*"}}
		if compresses("GET", accepting, h, -1); h.Get("ETag") != want || len(h["Vary"]) != 1 {
			t.Errorf("ETag %s became %s, want %s; Vary %q", tag, h.Get("ETag"), want, h["Vary"])
		}
	}
	if compresses("HEAD", accepting, http.Header{"Content-Type": {"text/html"}}, -1) ||
		compresses("GET", http.Header{"Accept-Encoding": {"gzip"}, "Cache-Control": {"no-transform"}}, http.Header{"Content-Type": {"text/html"}}, -1) {
		t.Error("compressed the response to a HEAD or no-transform request")
	}
}

func TestCompression_notModifiedKeepsTheClientsETag(t *testing.T) {
	t.Parallel()
	c := compileCompress(&state.RouteSpec{Compress: state.Compress{Types: []string{"text/*"}}}, nil, nil).(ResponseAction)
	for _, tc := range []struct{ ifNoneMatch, etag, want string }{
		{`"v1"`, `"v1"`, `"v1"`},
		{`W/"v1"`, `"v1"`, `W/"v1"`},
		{`W/"v0", "v1"`, `"v1"`, `"v1"`},
		{`"v0", W/"v1"`, `"v1"`, `W/"v1"`},
		{`W/"v1"`, `W/"v1"`, `W/"v1"`},
		{`v1`, `v1`, `v1`},
		{``, `"v1"`, `"v1"`},
	} {
		request, response := http.Header{"Accept-Encoding": {"gzip"}, "If-None-Match": {tc.ifNoneMatch}}, http.Header{"Etag": {tc.etag}}
		c.Prepare(&Request{Method: "GET", Parts: headerParts{h: request}})(&Response{Status: http.StatusNotModified, Header: fields{response}})
		if got := response.Get("ETag"); got != tc.want {
			t.Errorf("If-None-Match %s: ETag %s became %s, want %s", tc.ifNoneMatch, tc.etag, got, tc.want)
		}
	}
}

// headerParts is a Parts implementation that provides only the request headers.
type headerParts struct {
	Parts
	h http.Header
}

func (p headerParts) Values(name string) []string { return p.h.Values(name) }

// suffix is a BodyFilter that appends a fixed string to the body.
type suffix string

func (s suffix) Append(dst, piece []byte, last bool) []byte {
	if dst = append(dst, piece...); last {
		dst = append(dst, s...)
	}
	return dst
}

func (suffix) Flush(dst []byte) []byte { return dst }

func TestFilterBody_chainsInOrder(t *testing.T) {
	t.Parallel()
	r := &Response{Length: 2, Header: fields{http.Header{}}}
	r.FilterBody(suffix("1"))
	r.FilterBody(suffix("2"))
	if got := r.Filter().Append(r.Filter().Append(nil, []byte("a"), false), []byte("b"), true); string(got) != "ab12" {
		t.Errorf("body = %q, want ab12", got)
	}
}
