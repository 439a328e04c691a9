package node

import (
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/lbnode/lbnode/node/config"
)

// Three nodes receive the same traces. Each trace must be exported by all nodes or by none.
func TestTraces_consistentSampling(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	spans := map[string]int{} // by trace id
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var data tracepb.TracesData
		body, err := io.ReadAll(r.Body)
		if err != nil || proto.Unmarshal(body, &data) != nil || r.URL.Path != "/v1/traces" || r.Header.Get("Authorization") != "Bearer key" || strings.Contains(string(body), "secret") {
			t.Errorf("the collector received %s %v %q, %v", r.URL, r.Header, body, err)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		for _, s := range data.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans() {
			spans[hex.EncodeToString(s.GetTraceId())]++
		}
	}))
	t.Cleanup(collector.Close)
	all, _ := startThree(t, func(c *config.Config) {
		c.Traces = config.Traces{Endpoint: collector.URL, Sample: 0.25, HeadersFile: tokenFile(t, "# key\nAuthorization: Bearer key\n")}
	})
	want := map[string]int{}
	for i := range 16 {
		trace := fmt.Sprintf("4bf92f3577b34da600%x0000000000000", i)
		if i >= 12 {
			want[trace] = len(all)
		}
		for _, n := range all {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.ProxyAddrs()[0].String()+"/?token=secret", nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Traceparent", "00-"+trace+"-00f067aa0ba902b7-00")
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
		}
	}
	for _, n := range all {
		eventually(t, "four exported spans on "+n.ID(), func() bool {
			_, metrics := call(t, "GET", apiOf(n)+"/metrics?name[]=lb_trace_spans_exported_total", "")
			return strings.Contains(metrics, "\nlb_trace_spans_exported_total 4\n")
		})
	}
	mu.Lock()
	defer mu.Unlock()
	if !maps.Equal(spans, want) {
		t.Errorf("spans by trace = %v, want %v", spans, want)
	}
}

func TestReadTraceHeaders_invalid(t *testing.T) {
	t.Parallel()
	if _, err := readTraceHeaders(nil, tokenFile(t, "A: b\napi-key=secret")); err == nil || !strings.Contains(err.Error(), "line 2") || strings.Contains(err.Error(), "secret") {
		t.Errorf("error = %v, want the line number without the line", err)
	}
}
