package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"strconv"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// answer is what a handler wants to be answered.
type answer struct {
	status      int         // 0 = 200
	body        any         // nil = none; []byte = as it is; see also streamed
	view        *state.View // what the body was read from; nil = the newest
	contentType string      // "" = JSON
	header      http.Header
	stream      func() // instead of body: writes events for as long as it likes, after the head
}

// writeAnswer is the one place where answers are written.
func (s *Server) writeAnswer(w http.ResponseWriter, r *http.Request, a answer) {
	h, status := w.Header(), cmp.Or(a.status, http.StatusOK)
	maps.Copy(h, a.header)
	s.describe(h, a.view)
	switch {
	case a.stream != nil:
		h.Set("Content-Type", api.ContentEvents)
		w.WriteHeader(status)
		a.stream()
		return
	case a.body == nil:
		w.WriteHeader(status)
		return
	}
	h.Set("Content-Type", cmp.Or(a.contentType, api.ContentJSON))
	out := &output{w: w, r: r, status: status, zips: &s.zips}
	if b, ok := a.body.([]byte); ok {
		out.buf = *bytes.NewBuffer(b)
	} else {
		out.value(a.body)
		out.text("\n") // for people with a terminal
	}
	switch out.end(); {
	case out.err == nil:
	case out.to == nil:
		maps.DeleteFunc(h, func(name string, _ []string) bool { return a.header[name] != nil })
		s.writeProblem(w, r, out.err)
	default:
		s.cfg.Logger.LogAttrs(r.Context(), slog.LevelDebug, "api answer was cut short", slog.Any("error", out.err))
		panic(http.ErrAbortHandler) // only the end of the connection tells the client
	}
}

// describe says what the answer was read from.
func (s *Server) describe(h http.Header, v *state.View) {
	if v == nil {
		v = s.cfg.Store.View()
	}
	h.Set(api.HeaderIndex, strconv.FormatUint(v.Index, 10))
	st := s.cfg.Cluster.Status()
	if st.LeaderID != "" {
		h.Set(api.HeaderLeader, st.LeaderID)
	}
	if st.LastContact >= 0 {
		h.Set(api.HeaderLastContact, st.LastContact.Round(time.Millisecond).String())
	}
	if s.cfg.Store.Stale() {
		h.Set(api.HeaderStale, "true")
	}
}

// encode writes JSON and a line's end, for people with a terminal, and leaves < > & readable in addresses.
func encode(v any) ([]byte, error) {
	if b, ok := v.([]byte); ok {
		return b, nil
	}
	var buf bytes.Buffer
	e := json.NewEncoder(&buf)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return buf.Bytes(), err
}
