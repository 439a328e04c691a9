// Package downgradetest runs a server that offers HTTP/2, but then demands HTTP/1.1.
package downgradetest

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"
)

// Demand is the way in which a server sends HTTP_1_1_REQUIRED.
type Demand string

// The values of Demand.
const (
	Reset        Demand = "reset"          // RST_STREAM for each request
	GoAway       Demand = "goaway"         // a GOAWAY that excludes the request
	GoAwayLate   Demand = "goaway_late"    // a GOAWAY that includes the request, and then the end of the connection
	GoAwayAtOnce Demand = "goaway_at_once" // a GOAWAY before any request
)

// Server is a TLS server whose handler gets only HTTP/1.1 requests.
type Server struct {
	*httptest.Server
	Demands atomic.Int64 // how often the server has sent HTTP_1_1_REQUIRED
}

// New starts a server that runs until the test ends.
func New(t testing.TB, how Demand, h http.HandlerFunc) *Server {
	s := &Server{Server: httptest.NewUnstartedServer(h)}
	s.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){
		"h2": func(_ *http.Server, c *tls.Conn, _ http.Handler) {
			_ = s.demand(c, how) // the client closes the connection when it likes
		},
	}
	s.StartTLS()
	t.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
	})
	return s
}

// demand serves an HTTP/2 connection until it fails.
func (s *Server) demand(c *tls.Conn, how Demand) error {
	if _, err := io.ReadFull(c, make([]byte, len(http2.ClientPreface))); err != nil {
		return err
	}
	const code = http2.ErrCodeHTTP11Required
	frames := http2.NewFramer(c, c)
	err := frames.WriteSettings()
	if how == GoAwayAtOnce && err == nil {
		s.Demands.Add(1)
		err = frames.WriteGoAway(0, code, nil)
	}
	for err == nil {
		var f http2.Frame
		if f, err = frames.ReadFrame(); err != nil || f.Header().Type != http2.FrameHeaders || how == GoAwayAtOnce {
			continue
		}
		s.Demands.Add(1)
		switch id := f.Header().StreamID; how {
		case Reset:
			err = frames.WriteRSTStream(id, code)
		case GoAway:
			err = frames.WriteGoAway(0, code, nil)
		default:
			if err = frames.WriteGoAway(id, code, nil); err == nil {
				err = c.CloseWrite()
			}
		}
	}
	return err
}
