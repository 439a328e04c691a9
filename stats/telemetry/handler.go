package telemetry

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

const (
	// atOnce is how many scrapes are answered at a time, each with about a megabyte for compression. Others wait.
	atOnce = 8
	// stalled is how long a scraper may take nothing before it counts as gone.
	stalled = 30 * time.Second
)

// Handler answers GET /metrics from a registry and from sources. Its memory does not grow with what the sources write.
type Handler struct {
	reg     prometheus.Gatherer
	sources []Source
	turn    chan struct{}
	zip     sync.Pool // of *gzip.Writer
}

// NewHandler returns a handler. No two of reg and the sources may have a family of the same name.
func NewHandler(reg prometheus.Gatherer, sources ...Source) *Handler {
	return &Handler{reg: reg, sources: sources, turn: make(chan struct{}, atOnce), zip: sync.Pool{New: func() any {
		z, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is right
		return z
	}}}
}

// ServeHTTP implements [http.Handler]. The parameter name[], once or more, asks for single families.
func (h *Handler) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	select {
	case h.turn <- struct{}{}:
		defer func() { <-h.turn }()
	case <-r.Context().Done():
		return
	}
	families, err := h.reg.Gather()
	if err != nil {
		http.Error(rw, "An error has occurred while serving metrics:\n\n"+err.Error(), http.StatusInternalServerError)
		return
	}
	wanted := func(string) bool { return true }
	if names := r.URL.Query()["name[]"]; len(names) > 0 {
		wanted = func(name string) bool { return slices.Contains(names, name) }
	}
	format := negotiate(r.Header)
	rw.Header().Set("Content-Type", string(format))
	rw.Header().Add("Vary", "Accept, Accept-Encoding")
	to := &scraper{ctx: r.Context(), out: rw, ctl: http.NewResponseController(rw)}
	defer to.release()
	var out io.Writer = to
	if takesGzip(r.Header) {
		rw.Header().Set("Content-Encoding", "gzip")
		z := h.zip.Get().(*gzip.Writer)
		z.Reset(to)
		defer h.zip.Put(z)
		defer z.Close()
		out = z
	}
	w := &Writer{out: out, wanted: wanted}
	defer w.flush()
	enc := expfmt.NewEncoder(w, format)
	for _, f := range families {
		if wanted(f.GetName()) && enc.Encode(f) != nil {
			return
		}
	}
	for _, s := range h.sources {
		if format.FormatType() == expfmt.TypeTextPlain {
			s.WriteMetrics(w)
		} else if reencode(enc, s, wanted) != nil {
			return
		}
	}
}

// negotiate prefers text, which needs no memory, over protobuf for everybody who takes both.
func negotiate(h http.Header) expfmt.Format {
	accept := h.Get("Accept")
	if strings.Contains(accept, "text/") || strings.Contains(accept, "*/*") {
		return expfmt.NegotiateAccept(h, expfmt.FmtText)
	}
	return expfmt.NegotiateAccept(h, expfmt.DefaultAcceptedFormats()...)
}

// reencode writes a source in a format of which a family is one message, which has to be held as a whole.
func reencode(enc expfmt.Encoder, s Source, wanted func(string) bool) error {
	var names []string
	s.WriteMetrics(&Writer{wanted: func(name string) bool {
		if wanted(name) {
			names = append(names, name)
		}
		return false
	}})
	parser := expfmt.NewTextParser(model.LegacyValidation)
	for _, name := range names {
		var text bytes.Buffer
		w := &Writer{out: &text, wanted: func(n string) bool { return n == name }}
		s.WriteMetrics(w)
		w.flush()
		families, err := parser.TextToMetricFamilies(&text)
		if err != nil {
			return err
		}
		for _, f := range families {
			if err := enc.Encode(f); err != nil {
				return err
			}
		}
	}
	return nil
}

// takesGzip reads Accept-Encoding.
func takesGzip(h http.Header) bool {
	for _, e := range strings.Split(strings.Join(h.Values("Accept-Encoding"), ","), ",") {
		name, param, _ := strings.Cut(e, ";")
		if strings.EqualFold(strings.TrimSpace(name), "gzip") {
			q := strings.TrimRight(strings.ReplaceAll(param, " ", ""), "0.")
			return q != "q="
		}
	}
	return false
}

// scraper is who asks. What is written to one that has left or takes nothing is an error.
type scraper struct {
	ctx context.Context
	out io.Writer
	ctl *http.ResponseController
}

func (s *scraper) Write(p []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	_ = s.ctl.SetWriteDeadline(time.Now().Add(stalled)) // not every writer has one
	return s.out.Write(p)
}

// release sends the rest and leaves the connection as it was.
func (s *scraper) release() {
	_ = s.ctl.Flush()
	_ = s.ctl.SetWriteDeadline(time.Time{})
}
