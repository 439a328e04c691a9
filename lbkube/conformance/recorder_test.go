package conformance

import (
	"context"
	"errors"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
)

// recorder is a proxy between lbkube and lbnode's API that records the writes of groups.
type recorder struct {
	mu     sync.Mutex
	writes []write
}

type write struct {
	Method, Path string
	Size         int64
}

func (rec *recorder) proxy(address string, transport http.RoundTripper) http.Handler {
	return &httputil.ReverseProxy{
		Transport: transport,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "https", Host: address})
			if r.In.Method != http.MethodGet && strings.Contains(r.In.URL.Path, "/groups/") {
				rec.mu.Lock()
				defer rec.mu.Unlock()
				rec.writes = append(rec.writes, write{r.In.Method, r.In.URL.Path, r.In.ContentLength})
			}
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, err error) {
			if !errors.Is(err, context.Canceled) {
				log.Printf("cannot reach lbnode's API: %v", err)
			}
			panic(http.ErrAbortHandler)
		},
	}
}

// take returns the writes since the previous call.
func (rec *recorder) take() []write {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	writes := rec.writes
	rec.writes = nil
	return writes
}
