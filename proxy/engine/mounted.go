package engine

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// A mounted handler is an http.Handler that serves a pool inside this process. Each request gets an in-memory HTTP/1.1
// connection to an [http.Server], and both bodies are relayed as for a real backend. Backend selection is skipped.

// handlerWait is how long Shutdown waits for handlers whose requests were canceled.
const handlerWait = 5 * time.Second

// inProcess is the endpoint of all mounted handlers. It must not be modified.
var inProcess = &upstream.Endpoint{}

// sendToHandler sends a request to the in-process http.Handler that serves its pool. Its parameters and result have the
// same meaning as those of tryBackends.
func (e *exchange) sendToHandler(rest []byte, parsed bool) []byte {
	l := e.loop
	if e.client.stream != nil && e.client.stream.webSocket { // the handler could not distinguish an extended CONNECT from a GET
		return e.rejectEarly(proxy.RefuseProtocol(), rest)
	}
	r := &l.tmp.req
	if !parsed {
		if why := e.req.reparse(); why != http1.OK {
			return e.rejectEarly(proxy.RefuseReason(why), rest)
		}
	}
	e.req.upgrade, e.req.protocol, e.req.idempotent, e.attempt.Endpoint = false, nil, false, inProcess
	e.totalTimer.deadline, e.client.timer.deadline, e.client.state = 0, 0, stateBusy // handlers set their own time limits

	e.client.usedHandler = true
	peer, local := e.client.endpoints()
	conn := &handlerConn{handler: e.handler, host: string(r.Host), peer: net.TCPAddrFromAddrPort(peer), local: net.TCPAddrFromAddrPort(local)}
	if t := e.client.connection().tls; t != nil {
		conn.tls = new(t.conn.ConnectionState())
	} else if h := e.client.h3; h != nil {
		conn.tls = new(h.conn.ConnectionState())
	}
	bc, err := l.backends.add(inProcess, connHandle{fd: noFD, conn: l.engine.handlers.dial(conn)})
	if err != nil {
		return e.rejectEarly(proxy.RefusalOf(upstream.NoSocket), rest)
	}
	bc.ex, e.backend = e, bc
	e.core.ForwardMounted(&e.origin, r, &l.tmp.match, &e.trace)
	left, ok := e.writeRequest(rest, 0)
	if !ok {
		e.closeBackend()
		return e.rejectEarly(proxy.RefusalOf(upstream.Reset), left)
	}
	return left
}

// handlerServer runs mounted handlers.
type handlerServer struct {
	server http.Server
	logger *slog.Logger
	open   sync.WaitGroup // counts open connections
}

type handlerConnKey struct{}

func newHandlerServer(cfg Config) *handlerServer {
	s := &handlerServer{logger: cfg.Logger}
	s.server = http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c := r.Context().Value(handlerConnKey{}).(*handlerConn)
			r.Host, r.TLS = c.host, c.tls
			c.handler.ServeHTTP(w, r)
		}),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			c := conn.(*handlerConn)
			ctx, c.cancel = context.WithCancel(ctx)
			return context.WithValue(ctx, handlerConnKey{}, c)
		},
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateClosed || state == http.StateHijacked {
				s.open.Done()
			}
		},
		ErrorLog:                     slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelError),
		DisableGeneralOptionsHandler: true,
		MaxHeaderValueCount:          math.MaxInt32, // the engine has applied its own limit
	}
	return s
}

// dial creates an in-memory pipe, serves HTTP on one end as c, and returns the other end for the event loop. It does
// not block.
func (s *handlerServer) dial(c *handlerConn) net.Conn {
	var ours net.Conn
	ours, c.Conn = net.Pipe()
	s.open.Add(1)
	_ = s.server.Serve(&singleListener{c}) // Serve returns immediately, because the second Accept fails
	return cancelingConn{ours, c.cancel}
}

// wait waits for the handlers to return, after the loops have ended.
func (s *handlerServer) wait() {
	done := make(chan struct{})
	go func() {
		s.open.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(handlerWait):
		s.logger.Error("handlers did not return after their requests were canceled")
	}
}

// handlerConn is the http.Server's end of the in-memory connection for one request. It carries the addresses and TLS
// state of the real client connection.
type handlerConn struct {
	net.Conn
	handler     http.Handler
	host        string // empty if an HTTP/1.0 client sent no Host header
	peer, local net.Addr
	tls         *tls.ConnectionState // nil without TLS
	cancel      context.CancelFunc   // cancels the request's context
}

func (c *handlerConn) RemoteAddr() net.Addr { return c.peer }
func (c *handlerConn) LocalAddr() net.Addr  { return c.local }

// cancelingConn cancels the request when it is closed. Package http notices a closed connection only after the body was read.
type cancelingConn struct {
	net.Conn
	cancel context.CancelFunc
}

func (c cancelingConn) Close() error {
	c.cancel()
	return c.Conn.Close()
}

// singleListener accepts one connection.
type singleListener struct{ conn net.Conn }

func (l *singleListener) Accept() (net.Conn, error) {
	conn := l.conn
	if l.conn = nil; conn == nil {
		return nil, io.EOF
	}
	return conn, nil
}

func (*singleListener) Close() error   { return nil }
func (*singleListener) Addr() net.Addr { return &net.TCPAddr{} }
