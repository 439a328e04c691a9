package bbbtest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"
)

// Fault describes a failure to inject into API calls. Call, Times and Act are modifiers; of the other fields, set at
// most one.
type Fault struct {
	Call  string // name of the affected call; empty means all calls
	Times int    // number of calls to affect; 0 means unlimited

	Act       bool          // execute the API call before failing, so that the call still takes effect
	Slow      time.Duration // delay the response
	Hang      bool          // block until the client disconnects
	Gate      chan struct{} // respond once the channel is closed
	Status    int           // respond with this status and an HTML page
	Malformed bool          // send a complete HTTP response with only half of the XML
	Huge      int           // prefix the response with this many bytes of white space
	Refuse    string        // fail with this message key, such as checksumError
	CutOff    bool          // abort the connection in the middle of the response
	Raw       string        // send this body instead of the normal response
}

// Inject adds a fault, which takes precedence over earlier faults.
func (s *Server) Inject(f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = append([]*Fault{&f}, s.faults...)
}

// Heal removes all faults.
func (s *Server) Heal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = nil
}

// fault returns the fault to apply to a call, or nil. s.mu must be held.
func (s *Server) fault(call string) *Fault {
	for i, f := range s.faults {
		if f.Call != "" && f.Call != call {
			continue
		}
		if f.Times > 0 {
			if f.Times--; f.Times == 0 {
				s.faults = append(s.faults[:i:i], s.faults[i+1:]...)
			}
		}
		c := *f
		return &c
	}
	return nil
}

// serve applies the fault. It returns false if the caller must still send the normal response.
func (f *Fault) serve(w http.ResponseWriter, r *http.Request, answer func(http.ResponseWriter)) bool {
	rec := httptest.NewRecorder()
	if f.Act {
		answer(rec)
	}
	switch {
	case f.Gate != nil:
		select {
		case <-f.Gate:
		case <-r.Context().Done():
		}
	case f.Slow > 0:
		t := time.NewTimer(f.Slow)
		defer t.Stop()
		select {
		case <-t.C:
		case <-r.Context().Done():
		}
	case f.Hang:
		<-r.Context().Done()
		return true
	case f.Status > 0:
		w.Header().Set("Content-Type", "text/html")
		w.WriteHeader(f.Status)
		_, _ = io.WriteString(w, "<html><body>something is wrong</body></html>")
		return true
	case f.Refuse != "":
		write(w, failed(f.Refuse, "refused by a fault"))
		return true
	case f.Raw != "":
		write(w, f.Raw)
		return true
	case f.Malformed, f.CutOff, f.Huge > 0:
		f.spoil(w, rec, answer)
		return true
	}
	if f.Act {
		write(w, rec.Body.String())
	}
	return f.Act
}

func (f *Fault) spoil(w http.ResponseWriter, rec *httptest.ResponseRecorder, answer func(http.ResponseWriter)) {
	if !f.Act {
		answer(rec)
	}
	doc := rec.Body.String()
	switch {
	case f.Malformed:
		write(w, doc[:len(doc)/2])
	case f.CutOff:
		write(w, doc[:len(doc)/2])
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	default:
		block := strings.Repeat(" ", 64<<10)
		for n := 0; n < f.Huge; n += len(block) {
			if _, err := io.WriteString(w, block); err != nil {
				return
			}
		}
		_, _ = io.WriteString(w, doc)
	}
}
