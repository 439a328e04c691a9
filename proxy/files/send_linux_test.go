package files

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"syscall"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// download copies a response to a socket as the engine does, and reads the other end between the steps.
type download struct {
	*host
	response   *Response
	node, peer int
	received   []byte
	sent       int64 // the bytes that bypassed Read
}

func (h *host) download(path string) *download {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	h.must(err)
	response := h.Respond(h.directory(state.Files{Root: "srv/app"}), Request{Path: path, To: path})
	h.t.Cleanup(func() {
		response.Close()
		syscall.Close(pair[0])
		syscall.Close(pair[1])
	})
	return &download{host: h, response: response, node: pair[0], peer: pair[1]}
}

func (d *download) step() error {
	if len(d.received) > 0 && !d.response.SendNextTo(d.node) {
		d.t.Fatal("the response does not accept the socket")
	}
	piece := make([]byte, 256<<10)
	n, err := d.response.Read(piece)
	d.sent += d.response.TakeSent()
	buf := make([]byte, 64<<10)
	for {
		got, _ := syscall.Read(d.peer, buf) // fails once the socket is empty
		if got <= 0 {
			break
		}
		d.received = append(d.received, buf[:got]...)
	}
	d.received = append(d.received, piece[:n]...)
	return err
}

func (d *download) finish() error {
	for {
		if err := d.step(); err != nil {
			return err
		}
	}
}

func TestSendNextTo(t *testing.T) {
	content := make([]byte, 3<<20+17)
	rand.Read(content)
	h := newHost(t, map[string]string{"srv/app/a.bin": string(content)})

	whole := h.download("/a.bin")
	err := whole.finish()
	_, body, _ := bytes.Cut(whole.received, []byte("\r\n\r\n"))
	if !errors.Is(err, io.EOF) || !bytes.Equal(body, content) {
		t.Errorf("got %d bytes and %v, want the %d bytes of the file", len(body), err, len(content))
	}
	if whole.sent < int64(len(content))/2 {
		t.Errorf("only %d of %d bytes went straight to the socket", whole.sent, len(content))
	}

	abandoned := h.download("/a.bin")
	h.must(abandoned.step())
	abandoned.response.SendNextTo(abandoned.node)
	abandoned.response.Close()
	if abandoned.response.socket.Load() != nil {
		t.Error("a closed response keeps the client's connection open")
	}

	truncated := h.download("/a.bin")
	h.must(truncated.step())
	h.must(os.Truncate(h.path("srv/app/a.bin"), 1<<20))
	if err := truncated.finish(); errors.Is(err, io.EOF) {
		t.Error("a truncated file ends like a complete one")
	}
}
