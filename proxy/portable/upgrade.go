package portable

import (
	"bufio"
	"context"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// upgradeOf gives the protocol that a request may change its connection to, "" for none, by the rules of
// [http1.Request.SwitchesTo]. Any other request for one is forwarded as if the Upgrade field were not there, which RFC 9110
// §7.8 allows.
func upgradeOf(r *http.Request) string {
	up := r.Header["Upgrade"]
	if r.ProtoMajor != 1 || r.ProtoMinor < 1 || r.ContentLength < 0 || len(up) != 1 || !http1.Switchable(up[0]) || !proxy.HasToken(r.Header["Connection"], "upgrade") {
		return ""
	}
	if strings.EqualFold(up[0], webSocket) && !opensWebSocket(r) {
		return ""
	}
	return up[0]
}

const webSocket = "websocket"

// opensWebSocket verifies the opening handshake (RFC 6455 §4.1), by the rules of [http1.Request.WebSocket].
func opensWebSocket(r *http.Request) bool {
	keys, versions := r.Header["Sec-Websocket-Key"], r.Header["Sec-Websocket-Version"]
	return r.Method == http.MethodGet && r.ContentLength == 0 && len(keys) == 1 && len(keys[0]) == 24 && len(versions) == 1 && versions[0] == "13"
}

// accepts verifies that a 101 changes to the protocol that s asked for, and answers the handshake of a WebSocket
// (RFC 6455 §4.2.2).
func (s *serving) accepts(h http.Header) bool {
	up := h["Upgrade"]
	if s.switchTo == "" || len(up) != 1 || !strings.EqualFold(up[0], s.switchTo) || !proxy.HasToken(h["Connection"], "upgrade") {
		return false
	}
	if !strings.EqualFold(s.switchTo, webSocket) {
		return true
	}
	sum := sha1.Sum([]byte(s.r.Header.Get("Sec-Websocket-Key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	accept := h["Sec-Websocket-Accept"]
	return len(accept) == 1 && accept[0] == base64.StdEncoding.EncodeToString(sum[:])
}

// upgrade turns the exchange into a tunnel until both sides are done. An error means that the backend's
// answer is not what was asked for and that nothing was sent to the client.
func (s *serving) upgrade(ctx context.Context, cancel context.CancelCauseFunc, u *upstream.Upstream, resp *http.Response) error {
	backend, ok := resp.Body.(io.ReadWriteCloser)
	if !ok || !s.accepts(resp.Header) {
		return errUpgrade
	}
	if s.total != nil {
		s.total.release() // an upgraded connection may last
	}
	conn, rw, err := http.NewResponseController(s.w).Hijack()
	if err != nil {
		return fmt.Errorf("take over the client's connection: %w", err)
	}
	s.tunnel, s.status, s.kind = true, http.StatusSwitchingProtocols, stats.OK
	defer conn.Close()
	defer backend.Close()
	// Shutting down the engine ends tunnels too.
	defer context.AfterFunc(ctx, func() {
		conn.Close()
		backend.Close()
	})()
	_ = conn.SetDeadline(time.Time{}) // those of the head; a closed connection shows below
	if u, ok := conn.(interface{ Upgraded() }); ok {
		u.Upgraded()
	}
	if s.writeSwitching(rw.Writer, u, resp.Header) != nil {
		s.kind = stats.ClientGone
		return nil
	}
	idle := newIdleTimer(s.x.Target.Upgraded, cancel)
	defer idle.stop()
	s.relay(conn, rw.Reader, backend, idle)
	return nil
}

func (s *serving) writeSwitching(w *bufio.Writer, u *upstream.Upstream, h http.Header) error {
	out := endToEnd(h)
	s.x.AnswerHeader(http.StatusSwitchingProtocols, out, u)
	delete(out, "Content-Length") // RFC 9110 §8.6
	out["Connection"], out["Upgrade"] = []string{"Upgrade"}, h["Upgrade"]
	if _, err := w.WriteString("HTTP/1.1 101 Switching Protocols\r\n"); err != nil {
		return err
	}
	if err := out.Write(w); err != nil {
		return err
	}
	if _, err := w.WriteString("\r\n"); err != nil {
		return err
	}
	return w.Flush()
}

// relay copies both ways. The end of one direction is passed on and leaves the other one open; an error
// ends both.
func (s *serving) relay(client net.Conn, fromClient *bufio.Reader, backend io.ReadWriteCloser, idle *idleTimer) {
	var wg sync.WaitGroup
	wg.Go(func() {
		// What the client sent along with its request is in the reader; after that straight from the connection.
		src := io.Reader(client)
		if n := fromClient.Buffered(); n > 0 {
			src = io.MultiReader(io.LimitReader(fromClient, int64(n)), client)
		}
		n, ok := s.pipe(backend, watched{src, idle})
		s.body.read.Add(n)
		if !ok {
			client.Close()
			backend.Close()
		}
	})
	n, ok := s.pipe(client, watched{backend, idle})
	s.bytesOut += n
	if !ok {
		client.Close()
		backend.Close()
	}
	wg.Wait()
}

// pipe copies one direction and half-closes its target. Without half-close the target is closed as a whole,
// as its peer would otherwise never learn of the end.
func (s *serving) pipe(dst io.Writer, src io.Reader) (n uint64, ok bool) {
	buf := s.h.buffers.Get().(*[]byte)
	defer s.h.buffers.Put(buf)
	// Hidden from io.CopyBuffer: a ReadFrom or WriteTo would bring a buffer of its own.
	m, err := io.CopyBuffer(struct{ io.Writer }{dst}, struct{ io.Reader }{src}, *buf)
	if err != nil {
		return uint64(m), false
	}
	if c, can := dst.(interface{ CloseWrite() error }); can {
		return uint64(m), c.CloseWrite() == nil
	}
	return uint64(m), false
}
