package portable

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"strings"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/gzip"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// respond passes a backend's answer on to the client.
func (s *serving) respond(ctx context.Context, t *attempt, u *upstream.Upstream, resp *http.Response) (upstream.Kind, error) {
	defer resp.Body.Close()
	accept := func() string { return strings.Join(s.r.Header["Accept"], ",") }
	if f := s.x.Instead(u, resp.StatusCode, accept, func() http.Header { return endToEnd(resp.Header) }); f != nil {
		s.refuse(f)
		return upstream.OK, nil
	}
	out := s.w.Header()
	proxy.ResponseHeader(out, resp.Header)
	s.x.AnswerHeader(resp.StatusCode, out, u)
	s.zips = s.x.CompressHeader(resp.StatusCode, bodyLength(resp), out)
	if _, ok := out["Content-Type"]; !ok {
		out["Content-Type"] = nil // keeps net/http from guessing
	}
	announced := announce(out, resp.Trailer)
	if len(announced) > 0 && s.r.ProtoMajor == 1 && s.r.Method != http.MethodHead {
		delete(out, "Content-Length") // HTTP/2 allows both, HTTP/1.1 has trailers only behind chunks
	}
	if s.body.mustClose(s.r) {
		out["Connection"] = []string{"close"}
	}
	if s.r.ProtoMajor == 1 {
		respell(out, upstream.Spellings(t.conn))
	}
	s.status = resp.StatusCode
	s.w.WriteHeader(resp.StatusCode)
	if proxy.Converses(s.x.Target, s.r.ProtoMajor == 2) {
		s.body.converse()
	}
	if streams(resp) {
		_ = s.flush() // the client may act on the head long before there is a body; if it is gone, that shows below
	}
	kind, err := s.copyBody(ctx, t, resp.Body)
	if kind == upstream.OK {
		if s.zips {
			maps.DeleteFunc(resp.Trailer, func(name string, _ []string) bool { return proxy.IsDigest(name) })
		}
		trailers(out, resp.Trailer, announced)
	}
	return kind, err
}

// endToEnd returns a copy of a response's header without the hop-by-hop headers.
func endToEnd(h http.Header) http.Header {
	out := make(http.Header, len(h))
	proxy.ResponseHeader(out, h)
	return out
}

// bodyLength is that of an answer's body; -1 = unknown, 0 = there is none.
func bodyLength(resp *http.Response) int64 {
	if resp.Body == http.NoBody {
		return 0
	}
	return resp.ContentLength
}

// streams says that an answer's head must not wait for a body: its end is not known, or it is meant to be read as it
// comes.
func streams(resp *http.Response) bool {
	return resp.ContentLength < 0 || strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream")
}

func (s *serving) flush() error {
	if err := http.NewResponseController(s.w).Flush(); !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	return nil // a writer that cannot flush sends as it likes
}

// copyBody copies until the end. What the client does not take is not read from the backend, beyond one
// buffer and what the sockets hold. What there is goes on at once, as the next piece may be long in coming.
func (s *serving) copyBody(ctx context.Context, t *attempt, body io.Reader) (upstream.Kind, error) {
	buf := s.h.buffers.Get().(*[]byte)
	defer s.h.buffers.Put(buf)
	stall := s.newStallTimer()
	defer stall.stop()
	for {
		n, err := body.Read(*buf)
		if n > 0 {
			t.idle.touch()
			stall.begin()
			werr := s.write((*buf)[:n])
			if werr == nil && err == nil {
				werr = s.flush()
			}
			if werr = stall.end(werr); werr != nil {
				return upstream.ClientGone, werr
			}
		}
		switch {
		case err == io.EOF:
			if s.zips {
				stall.begin()
				if err := stall.end(s.endZip()); err != nil {
					return upstream.ClientGone, err
				}
			}
			return upstream.OK, nil
		case err != nil:
			return t.broken(ctx, err), err
		}
	}
}

// write sends a piece of the body, compressed if that is wanted.
func (s *serving) write(p []byte) error {
	if s.zips {
		z := s.h.zips.Get().(*gzip.Writer)
		defer s.h.zips.Put(z)
		p = z.Piece(&s.zip, p)
	}
	m, err := s.w.Write(p)
	s.bytesOut += uint64(m)
	return err
}

// endZip sends the end of a compressed body.
func (s *serving) endZip() error {
	z := s.h.zips.Get().(*gzip.Writer)
	defer s.h.zips.Put(z)
	m, err := s.w.Write(z.Last(&s.zip, nil))
	s.bytesOut += uint64(m)
	return err
}

// broken says why an answer ended too early.
func (t *attempt) broken(ctx context.Context, err error) upstream.Kind {
	switch context.Cause(ctx) {
	case nil:
		if t.s.body.broken() {
			return upstream.BadRequest
		}
		var strict *http1.Error
		if errors.As(err, &strict) {
			return upstream.BadResponse
		}
		return upstream.Reset
	case errTotalTimeout:
		return upstream.TotalTimeout
	case errIdleTimeout:
		return upstream.IdleTimeout
	case upstream.ErrDrained:
		return upstream.DrainClosed
	}
	return upstream.ClientGone
}

// announce declares the trailers that the backend announced, as HTTP/1.1 clients want to know.
func announce(out, trailer http.Header) map[string]bool {
	if len(trailer) == 0 {
		return nil
	}
	names := make(map[string]bool, len(trailer))
	for name := range trailer {
		if proxy.TrailerNameAllowed(name) {
			names[name] = true
			out["Trailer"] = append(out["Trailer"], name)
		}
	}
	return names
}

// trailers hands over the trailers that came, announced or not.
func trailers(out, trailer http.Header, announced map[string]bool) {
	for name, values := range trailer {
		if !proxy.TrailerNameAllowed(name) {
			continue
		}
		if announced[name] {
			out[name] = values
		} else {
			out[http.TrailerPrefix+name] = values
		}
	}
}
