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
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/state"
)

// response is the result of a successful handler.
type response struct {
	status      int         // 0 means 200
	body        any         // nil for no body, raw []byte, a value of type streamed, or a value to encode as JSON
	view        *state.View // the view that the body was read from; nil means the current view
	contentType string      // empty means JSON
	header      http.Header
	stream      func() // if set, called after the headers are sent to write events instead of body

	verbatim bool // the client saves the body as a file, so warnings are only in the header
}

// writeResponse writes a response to the client. All responses go through it, including errors.
func (s *Server) writeResponse(w http.ResponseWriter, r *http.Request, a response) {
	h, status := w.Header(), cmp.Or(a.status, http.StatusOK)
	maps.Copy(h, a.header)
	s.setStateHeaders(h, a.view)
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
		if warnings := api.Warnings(a.header); len(warnings) > 0 && !a.verbatim {
			out.appendMember(document.MemberWarnings, warnings)
		}
		out.text("\n") // a trailing newline is friendlier in a terminal
	}
	switch out.end(); {
	case out.err == nil:
	case out.to == nil:
		maps.DeleteFunc(h, func(name string, _ []string) bool { return a.header[name] != nil })
		s.writeProblem(w, r, out.err)
	default:
		s.cfg.Logger.LogAttrs(r.Context(), slog.LevelDebug, "api response was truncated", slog.Any("error", out.err))
		panic(http.ErrAbortHandler) // closing the connection is the only way left to signal the error
	}
}

// setStateHeaders sets the headers that report the log index of v, the leader, and whether the state is stale.
func (s *Server) setStateHeaders(h http.Header, v *state.View) {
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

// encode returns v as JSON with a trailing newline. It does not escape <, > and &, so URLs stay readable.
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
