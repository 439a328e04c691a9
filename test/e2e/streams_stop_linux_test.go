package e2e

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// A stopping node keeps a virtual IP until a slow client has received the data that is left in the kernel's send
// buffer. The node has already closed that connection.
func TestStream_stopDeliversBufferedData(t *testing.T) {
	t.Run("the address moves", func(t *testing.T) { stopWithBufferedData(t, true) })
	t.Run("no other node may hold it", func(t *testing.T) { stopWithBufferedData(t, false) })
}

func stopWithBufferedData(t *testing.T, movable bool) {
	const size = 32 << 10 // fits into the node's send buffer, but not into the client's receive buffer
	l := newLANWithUDPStream(t, "2m")
	backend := listenIn(t, l.sw(), "10.199.2.254:0")
	holder := l.holding("")
	if !movable {
		holder.must(2, http.MethodPatch, "/vips/web", fmt.Sprintf(`{"nodes":[%q]}`, holder.name))
	}
	holder.must(2, http.MethodPut, "/pools/file", `{"id":"file","health":{"type":"none"}}`)
	holder.must(2, http.MethodPost, "/backends", api.BackendInput{ID: "file", Address: backend.Addr().String(), Pool: "file"})
	holder.must(2, http.MethodPost, "/streams", `{"id":"file","port":7000,"backend_pool":"file"}`)
	holder.logged(formTime, "opened a port", ":7000")

	dialer := net.Dialer{Timeout: formTime, Control: func(_, _ string, c syscall.RawConn) (err error) {
		failed := c.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 4096) })
		return errors.Join(failed, err)
	}}
	var client net.Conn
	if err := inNetns(l.sw(), func() (err error) {
		client, err = dialer.DialContext(t.Context(), "tcp", virtualAddr+":7000")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := backend.(*net.TCPListener).SetDeadline(time.Now().Add(formTime)); err != nil {
		t.Fatal(err)
	}
	server, err := backend.Accept()
	if err != nil {
		t.Fatal(err)
	}
	_, err = server.Write(make([]byte, size))
	if err := errors.Join(err, server.Close(), client.(*net.TCPConn).CloseWrite()); err != nil {
		t.Fatal(err)
	}
	holder.logged(formTime, fmt.Sprintf(`"bytes_out":%d`, size))

	holder.signal(syscall.SIGTERM)
	waits := map[bool]string{true: "to receive their remaining data", false: "no other node has taken"}[movable]
	eventually(t, time.Minute, "the node waits for the client", func() error {
		if holder.running() && !strings.Contains(holder.log(), waits) {
			return errors.New("the node is still draining")
		}
		return nil
	})
	if err := client.SetDeadline(time.Now().Add(formTime)); err != nil {
		t.Fatal(err)
	}
	if n, err := io.Copy(io.Discard, client); n != size || err != nil {
		t.Errorf("the client received %d bytes and the error %v, want %d bytes", n, err, size)
	}
	if code := holder.wait(time.Minute); code != 0 {
		t.Errorf("exit code = %d, want 0", code)
	}
}
