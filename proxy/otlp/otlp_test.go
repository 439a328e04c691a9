package otlp

import (
	"bytes"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/stats"
)

// decode decodes an ExportTraceServiceRequest as TracesData, which has the same fields and no dependency on gRPC.
func decode(t *testing.T, body []byte) *tracepb.ResourceSpans {
	t.Helper()
	var data tracepb.TracesData
	if err := proto.Unmarshal(body, &data); err != nil {
		t.Fatal(err)
	}
	return data.GetResourceSpans()[0]
}

func attributes(text map[string]string, ints map[string]int64) (out []*commonpb.KeyValue) {
	for k, v := range text {
		out = append(out, &commonpb.KeyValue{Key: k, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: v}}})
	}
	for k, v := range ints {
		out = append(out, &commonpb.KeyValue{Key: k, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_IntValue{IntValue: v}}})
	}
	return out
}

func TestEncode(t *testing.T) {
	t.Parallel()
	child := &proxy.Span{Trace: [16]byte{1}, ID: [8]byte{2}, Parent: [8]byte{3}, HTTPS: true, State: "v=1"}
	root := &proxy.Span{Trace: [16]byte{4}, ID: [8]byte{5}}
	long := strings.Repeat("x", 2000)
	var e encoder
	e.request(&Config{Node: "n1", Version: "0.3.0", Resource: map[string]string{"service.name": "edge", "zone": "a"}}, []proxy.Entry{
		{
			Span: child, Start: time.Unix(100, 0), Duration: time.Second, Client: netip.MustParseAddr("192.0.2.7"), Proto: "HTTP/2.0",
			Method: "POST", Host: "[2001:db8::1]:8443", Path: "/\xff" + long, Status: 502, Result: stats.ConnectFailed, Reason: "connect_failed", Error: "refused",
			Route: "shop", Pool: "web", Backend: "b1", Address: "10.0.0.1:80", Attempts: 2, BytesIn: 300, BytesOut: 7, RequestID: "id", User: "alice",
			Retried: proxy.Retried{Backend: "b2", Error: "reset"},
		},
		{Span: root, Start: time.Unix(100, 0), Proto: "HTTP/1.0", Method: "PURGE", Status: 404},
	})
	got := decode(t, e.buf)
	want := []*tracepb.Span{
		{
			TraceId: child.Trace[:], SpanId: child.ID[:], ParentSpanId: child.Parent[:], TraceState: "v=1", Name: "POST shop", Kind: tracepb.Span_SPAN_KIND_SERVER,
			Flags:             1 | uint32(tracepb.SpanFlags_SPAN_FLAGS_CONTEXT_HAS_IS_REMOTE_MASK|tracepb.SpanFlags_SPAN_FLAGS_CONTEXT_IS_REMOTE_MASK),
			StartTimeUnixNano: 100e9, EndTimeUnixNano: 101e9, Status: &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR, Message: "refused"},
			Attributes: attributes(map[string]string{
				"http.request.method": "POST", "url.scheme": "https", "url.path": "/\uFFFD" + long, "server.address": "2001:db8::1", "client.address": "192.0.2.7",
				"network.protocol.version": "2", "error.type": "connect_failed", "lbnode.request_id": "id", "lbnode.route": "shop", "lbnode.pool": "web",
				"lbnode.backend": "b1", "lbnode.backend_address": "10.0.0.1:80", "lbnode.result": "connect_failed", "lbnode.reason": "connect_failed",
				"lbnode.retried_backend": "b2", "lbnode.retried_error": "reset",
			}, map[string]int64{"server.port": 8443, "http.response.status_code": 502, "http.request.body.size": 300, "http.response.body.size": 7, "lbnode.attempts": 2}),
		},
		{
			TraceId: root.Trace[:], SpanId: root.ID[:], Name: "HTTP", Kind: tracepb.Span_SPAN_KIND_SERVER,
			Flags: 1 | uint32(tracepb.SpanFlags_SPAN_FLAGS_CONTEXT_HAS_IS_REMOTE_MASK), StartTimeUnixNano: 100e9, EndTimeUnixNano: 100e9,
			Attributes: attributes(map[string]string{
				"http.request.method": "_OTHER", "http.request.method_original": "PURGE", "url.scheme": "http", "network.protocol.version": "1.0", "lbnode.result": "ok",
			}, map[string]int64{"http.response.status_code": 404}),
		},
	}
	byKey := func(a, b *commonpb.KeyValue) bool { return a.GetKey() < b.GetKey() }
	if diff := cmp.Diff(want, got.GetScopeSpans()[0].GetSpans(), protocmp.Transform(), protocmp.SortRepeated(byKey)); diff != "" {
		t.Errorf("spans (-want +got):\n%s", diff)
	}
	resource := map[string]string{}
	for _, a := range got.GetResource().GetAttributes() {
		resource[a.GetKey()] = a.GetValue().GetStringValue()
	}
	if diff := cmp.Diff(map[string]string{"service.name": "edge", "zone": "a", "service.version": "0.3.0", "service.instance.id": "n1"}, resource); diff != "" {
		t.Errorf("resource (-want +got):\n%s", diff)
	}
}

// collector is an http.RoundTripper that responds without a network.
type collector func(*http.Request) (*http.Response, error)

func (c collector) RoundTrip(r *http.Request) (*http.Response, error) { return c(r) }

func respond(status int, body string) *http.Response {
	header := http.Header{"Retry-After": {"7"}, "Content-Type": {http.DetectContentType([]byte(body))}, "Location": {"http://other.test/"}}
	return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(strings.NewReader(body))}
}

func start(c collector, log io.Writer) *Exporter {
	return New(Config{URL: "http://collector.test/v1/traces", Header: http.Header{"X-Key": {"k"}}, Logger: slog.New(slog.NewTextHandler(log, nil)), Transport: c})
}

func offer(x *Exporter, n int) {
	for range n {
		if x.Wants() {
			x.Log(proxy.Entry{Span: &proxy.Span{}})
		}
	}
}

func wantCounters(t *testing.T, x *Exporter, want ...uint64) {
	t.Helper()
	exported, dropped, failed := x.Counters()
	if got := []uint64{exported, dropped, failed}; !cmp.Equal(got, want) {
		t.Errorf("exported, dropped and failed spans = %v, want %v", got, want)
	}
}

func TestExporter_batches(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var sizes []int
		x := start(func(r *http.Request) (*http.Response, error) {
			if r.Header.Get("X-Key") != "k" || r.Header.Get("Content-Type") != "application/x-protobuf" {
				t.Errorf("header = %v", r.Header)
			}
			body, err := io.ReadAll(r.Body)
			sizes = append(sizes, len(decode(t, body).GetScopeSpans()[0].GetSpans()))
			return respond(http.StatusOK, ""), err
		}, io.Discard)
		offer(x, batchSize+2)
		time.Sleep(3 * batchInterval)
		synctest.Wait()
		offer(x, 1)
		x.Close()
		if want := []int{batchSize, 2, 1}; !cmp.Equal(sizes, want) {
			t.Errorf("batch sizes = %v, want %v", sizes, want)
		}
		wantCounters(t, x, batchSize+3, 0, 0)
	})
}

func TestExporter_failures(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		statuses []int
		body     string
		failed   uint64
		log      string
	}{
		"retry":           {statuses: []int{429, 503, 200}},
		"too many":        {statuses: []int{503, 503, 503}, failed: 3, log: "status 503"},
		"permanent":       {statuses: []int{401}, failed: 3, log: "status 401"},
		"redirect":        {statuses: []int{307}, failed: 3, log: "status 307"},
		"partial success": {statuses: []int{200}, body: "\x0a\x07\x08\x02\x12\x03old", failed: 2, log: "rejected 2 of 3 spans"},
		"warning":         {statuses: []int{200}, body: "\x0a\x05\x12\x03old", log: "warning=old"},
		"explanation":     {statuses: []int{400}, body: "\x08\x03\x12\x06no key", failed: 3, log: "no key"},
		"web page":        {statuses: []int{200}, body: "<html>", failed: 3, log: "web page"},
		"not protobuf":    {statuses: []int{200}, body: "\n{}"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log bytes.Buffer
				calls := 0
				x := start(func(*http.Request) (*http.Response, error) {
					calls++
					return respond(tt.statuses[min(calls, len(tt.statuses))-1], tt.body), nil
				}, &log)
				offer(x, 3)
				time.Sleep(time.Minute)
				x.Close()
				wantCounters(t, x, 3-tt.failed, 0, tt.failed)
				if x.Failing() != (tt.failed > 0) {
					t.Errorf("Failing = %t", x.Failing())
				}
				if calls != len(tt.statuses) || !strings.Contains(log.String(), tt.log) {
					t.Errorf("got %d requests and the log %q, want %d and %q", calls, &log, len(tt.statuses), tt.log)
				}
			})
		})
	}
}

// A collector that never responds must block neither requests nor the shutdown.
func TestExporter_unresponsiveCollector(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		x := start(func(r *http.Request) (*http.Response, error) {
			<-r.Context().Done()
			return nil, r.Context().Err()
		}, &log)
		offer(x, batchSize)
		synctest.Wait()
		offer(x, queueSize+10)
		wantCounters(t, x, 0, 10, 0)
		x.Close()
		wantCounters(t, x, 0, 10, batchSize+queueSize)
		if n := strings.Count(log.String(), "\n"); n != 1 {
			t.Errorf("the outage was logged %d times, want once", n)
		}
	})
}

func TestExporter_doesNotLogURL(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	unreachable := collector(func(*http.Request) (*http.Response, error) { return nil, io.ErrUnexpectedEOF })
	x := New(Config{URL: "http://collector.test/v1/traces?key=secret", Logger: slog.New(slog.NewTextHandler(&log, nil)), Transport: unreachable})
	offer(x, 1)
	x.Close()
	if got := log.String(); !strings.Contains(got, "cannot export traces") || strings.Contains(got, "secret") {
		t.Errorf("log = %q, want the error without the URL", got)
	}
}

func TestExporter_retryAfterDateWithJitter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var allowed time.Time
		var late []time.Duration
		x := start(func(*http.Request) (*http.Response, error) {
			late = append(late, time.Since(allowed))
			allowed = time.Now().Add(time.Minute).Truncate(time.Second)
			resp := respond(http.StatusServiceUnavailable, "")
			resp.Header.Set("Retry-After", allowed.UTC().Format(http.TimeFormat))
			return resp, nil
		}, io.Discard)
		offer(x, 1)
		time.Sleep(3 * time.Minute)
		x.Close()
		if len(late) != maxAttempts || late[1] < 0 || late[2] < 0 || late[1] == late[2] {
			t.Errorf("the retries came %v after the date, want different delays", late[1:])
		}
	})
}
