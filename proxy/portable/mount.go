package portable

import (
	"net/http"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/stats"
)

// mount lets a mounted handler respond.
func (s *serving) mount(h http.Handler) {
	w := &mountedWriter{ResponseWriter: s.w, x: &s.x}
	r := new(http.Request)
	*r = *s.r
	r.Header = proxy.MountedHeader(s.r.Header, s.client.Scheme(&s.req), s.client.Trusted)
	s.x.Name(s.requestID())
	h.ServeHTTP(w, r)
	w.begin(http.StatusOK) // if the handler wrote nothing
	s.status, s.bytesOut, s.kind = w.status, w.bytes, stats.OK
}

// mountedWriter applies the route's actions to the response of a mounted handler, and counts its bytes.
type mountedWriter struct {
	http.ResponseWriter
	x      *proxy.Exchange
	status int // 0 until the final header is complete
	bytes  uint64
}

// begin completes the header of the final response, once.
func (w *mountedWriter) begin(status int) {
	if w.status == 0 && status >= 200 {
		w.status = status
		w.x.AnswerHeader(status, w.Header(), nil)
	}
}

func (w *mountedWriter) WriteHeader(status int) {
	w.begin(status)
	w.ResponseWriter.WriteHeader(status)
}

func (w *mountedWriter) Write(b []byte) (int, error) {
	w.begin(http.StatusOK)
	n, err := w.ResponseWriter.Write(b)
	w.bytes += uint64(n)
	return n, err
}

// FlushError is called by http.ResponseController. A flush sends the header.
func (w *mountedWriter) FlushError() error {
	w.begin(http.StatusOK)
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap lets http.ResponseController reach deadlines and hijacking.
func (w *mountedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
