package enginetest

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quic-go/quic-go"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/test/testenv"
)

// RunH3 runs the suite with HTTP/3 clients. The engines must implement [ports.Engine] and offer HTTP/3 on their TLS addresses.
func RunH3(t *testing.T, mk New) {
	testenv.Long(t)
	without := h2Deviations()
	for _, name := range []string{
		"websocket", "websocket_large", "websocket_client", "cut_off_websocket", "forward_auth_socket", "limit_upgraded", "upgraded_idle",
	} {
		without[name] = "WebSockets use TCP"
	}
	Run(t, func(t testing.TB, p *proxy.Proxy, s Settings) proxy.Engine {
		s.TLSAddrs, s.Certificate = []string{testenv.Addr(t)}, certificate(t)
		return &bridged{Engine: mk(t, p, s), t: t, secure: true, h3: true}
	}, without)
}

// openH3 opens the UDP port of the engine's first TLS address.
func openH3(e proxy.Engine) error {
	return e.(ports.Engine).OpenPort(ports.Socket{Addr: netip.MustParseAddrPort(e.TLSAddrs()[0].String()), Protocol: ports.HTTP3})
}

// crossToH3 translates the requests of an HTTP/1.1 client to one HTTP/3 connection, until either side closes.
func crossToH3(client *net.TCPConn, addr string) {
	c, err := dialH3(addr, &tls.Config{})
	if err != nil {
		return
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer c.close()
	stopWatching := context.AfterFunc(c.Context(), func() { _ = client.CloseRead() }) // fails only if the client is closed already
	for in := bufio.NewReaderSize(client, 64<<10); ; {
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		if r.Header.Get("Upgrade") == "websocket" {
			stopWatching()
			relayOverTCP(client, in, r, addr)
			return
		}
		stream, err := c.OpenStreamSync(c.Context())
		if err != nil {
			return
		}
		done := make(chan struct{})
		var bodyEnded atomic.Bool
		wg.Go(func() {
			defer close(done)
			if relayH3Response(client, stream, r.Method) != nil {
				_ = client.SetLinger(0) // reset, because the response is incomplete
				client.Close()
			} else if r.ContentLength != 0 {
				// If the engine has stopped reading the body, close the connection, as the engine would with HTTP/1.1.
				// It may also stop between the body's last byte and the end of the stream, which loses nothing.
				if <-stream.Context().Done(); !bodyEnded.Load() {
					_ = client.CloseWrite() // fails only if the client is gone
				}
			}
		})
		if sendH3Request(stream, r, &bodyEnded) != nil {
			return
		}
		if _, err := in.Peek(1); err != nil {
			return
		}
		<-done
	}
}

// relayOverTCP sends a WebSocket handshake and the rest of the client's input over TCP, as browsers do. Errors end the
// connection, which fails the test.
func relayOverTCP(client *net.TCPConn, in io.Reader, r *http.Request, addr string) {
	server, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		return
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer server.Close()
	wg.Go(func() {
		_, _ = io.Copy(client, server)
		client.Close()
	})
	if r.Write(server) == nil {
		_, _ = io.Copy(server, in)
	}
}

// sendH3Request returns an error only if the client has failed to send its body. It sets bodyEnded once it has the whole body.
func sendH3Request(stream *quic.Stream, r *http.Request, bodyEnded *atomic.Bool) error {
	fields := []string{":method", r.Method, ":scheme", "https", ":path", r.RequestURI, ":authority", r.Host}
	hop := strings.FieldsFunc(strings.ToLower(strings.Join(r.Header["Connection"], ","))+",connection,upgrade,keep-alive", func(c rune) bool { return c == ',' || c == ' ' })
	for name, values := range r.Header {
		for _, v := range values {
			if name := strings.ToLower(name); name == "te" || !slices.Contains(hop, name) {
				fields = append(fields, name, v)
			}
		}
	}
	for name := range r.Trailer {
		fields = append(fields, "trailer", strings.ToLower(name))
	}
	// Write errors are ignored, because the engine may stop reading once it has responded.
	_, _ = stream.Write(h3Section(fields...))
	for buf := make([]byte, 16<<10); ; {
		n, err := r.Body.Read(buf)
		bodyEnded.Store(err == io.EOF)
		if n > 0 {
			_, _ = stream.Write(h3Frame(h3Data, buf[:n]))
		}
		if err == io.EOF {
			break
		} else if err != nil {
			return err
		}
	}
	fields = nil
	for name, v := range r.Trailer {
		fields = append(fields, strings.ToLower(name), strings.Join(v, ", "))
	}
	if fields != nil {
		_, _ = stream.Write(h3Section(fields...))
	}
	_ = stream.Close()
	return nil
}

// relayH3Response writes the response on stream to an HTTP/1.1 client.
func relayH3Response(client io.Writer, stream *quic.Stream, method string) error {
	begun, chunked, trailers := false, false, http.Header{}
	for in := bufio.NewReader(stream); ; {
		var out strings.Builder
		typ, payload, err := readH3Frame(in)
		switch {
		case err == io.EOF && chunked:
			out.WriteString("0\r\n")
			_ = trailers.Write(&out) // writing to a strings.Builder cannot fail
			_, err = io.WriteString(client, out.String()+"\r\n")
			return err
		case err == io.EOF && begun:
			return nil
		case err != nil:
			return err
		case typ == h3Data && chunked:
			fmt.Fprintf(&out, "%x\r\n%s\r\n", len(payload), payload)
		case typ == h3Data:
			out.Write(payload)
		case begun:
			_, trailers, err = decodeH3Section(payload)
		default:
			status, h, err := decodeH3Section(payload)
			if err != nil {
				return err
			}
			begun = status[0] != '1'
			if chunked = begun && h["Content-Length"] == nil && status != "204" && status != "304" && method != http.MethodHead; chunked {
				h.Set("Transfer-Encoding", "chunked")
			}
			fmt.Fprintf(&out, "HTTP/1.1 %s %s\r\n", status, map[string]string{"100": "Continue"}[status])
			_ = h.Write(&out) // writing to a strings.Builder cannot fail
			out.WriteString("\r\n")
		}
		if err == nil {
			_, err = io.WriteString(client, out.String())
		}
		if err != nil {
			return err
		}
	}
}
