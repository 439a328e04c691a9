//go:build linux

package engine

import (
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/enginetest"
	"github.com/lbnode/lbnode/proxy/http2"
)

// packetPair returns a socket pair that preserves message boundaries, so that each read returns exactly one write.
func packetPair(t *testing.T) (theirs int32, ours *os.File) {
	t.Helper()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_SEQPACKET|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	ours = os.NewFile(uintptr(fds[1]), "packets")
	t.Cleanup(func() { ours.Close() })
	if err := ours.SetDeadline(time.Now().Add(enginetest.TestTimeout)); err != nil {
		t.Fatal(err)
	}
	return int32(fds[0]), ours
}

// readHeaderIDs reads one write and returns the stream IDs of its HEADERS frames.
func readHeaderIDs(t *testing.T, c *os.File) (ids []uint32) {
	t.Helper()
	b := make([]byte, 1<<20)
	n, err := c.Read(b)
	if err != nil {
		t.Fatal(err)
	}
	for b = b[:n]; len(b) > 0; {
		f := http2.ParseFrameHeader(b)
		if f.Type == http2.Headers {
			ids = append(ids, f.Stream)
		}
		b = b[http2.HeaderSize+f.Length:]
	}
	return ids
}

// awaitHeaderIDs is like readHeaderIDs, but skips writes that contain no HEADERS frame.
func awaitHeaderIDs(t *testing.T, c *os.File) []uint32 {
	t.Helper()
	for {
		if ids := readHeaderIDs(t, c); len(ids) > 0 {
			return ids
		}
	}
}

func runOnLoop(l *loop, f func()) {
	done := make(chan struct{})
	l.post(func() {
		defer close(done)
		f()
	})
	<-done
}

// TestBatch_oneWrite checks that requests that arrive together reach the backend in one write, and that their responses
// reach the client in one write.
func TestBatch_oneWrite(t *testing.T) {
	t.Parallel()
	const requests = 20
	c, p := startCustomBackend(t, fixedH2Backend(literal(":status", "200"), nil), behindH2C, nil)
	c.Close()
	l := startOn(t, p).loops[0]
	theirs, client := packetPair(t)
	runOnLoop(l, func() {
		l.engine.admit(netip.Addr{})
		l.addClient(connHandle{fd: theirs}, l.engine.arrive(l.engine.bindings[0], netip.Addr{}))
	})
	get := func(ids ...uint32) (b []byte) {
		for _, id := range ids {
			b = append(b, frame(http2.Headers, http2.FlagEndHeaders|http2.FlagEndStream, id, literal(":method", "GET", ":scheme", "http", ":path", "/api", ":authority", "a"))...)
		}
		return b
	}
	send := func(c *os.File, b []byte) {
		if _, err := c.Write(b); err != nil {
			t.Fatal(err)
		}
	}
	send(client, append(http2.AppendSettings([]byte(http2.Preface)), get(1)...))
	awaitHeaderIDs(t, client) // the engine now has a connection to the backend

	theirs, backend := packetPair(t)
	runOnLoop(l, func() { // replace the backend's socket with one that the test controls
		for u := range l.backends.conns {
			if err := syscall.Dup3(int(theirs), int(u.fd), syscall.O_CLOEXEC); err != nil {
				t.Error(err)
			}
			closeFD(theirs)
			epollAdd(l.ep.fd, u.fd, u.idx, l.slots[u.idx].gen, socketEvents)
		}
	})
	var ids []uint32
	for i := range uint32(requests) {
		ids = append(ids, 2*i+3)
	}
	send(client, get(ids...))
	asked := awaitHeaderIDs(t, backend)
	if len(asked) != requests {
		t.Fatalf("%d requests reached the backend in the first write, want %d", len(asked), requests)
	}
	var answers []byte
	for _, id := range asked {
		answers = append(answers, frame(http2.Headers, http2.FlagEndHeaders|http2.FlagEndStream, id, literal(":status", "200"))...)
	}
	send(backend, answers)
	if got := awaitHeaderIDs(t, client); len(got) != requests {
		t.Errorf("%d responses reached the client in the first write, want %d", len(got), requests)
	}
}

// TestIdle_buffers checks that idle client and backend connections hold no buffers.
func TestIdle_buffers(t *testing.T) {
	t.Parallel()
	c, p := startCustomBackend(t, fixedH2Backend(literal(":status", "200", "content-length", "100000"), make([]byte, 100_000)), behindH2C, nil)
	c.Close()
	e := startOn(t, p)
	l := e.loops[0]
	c, err := net.Dial("tcp", e.Addrs()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	b := newH2TestClient(t, c)
	block := literal(":method", "POST", ":scheme", "http", ":path", "/api", ":authority", "a", "x", strings.Repeat("x", 100))
	b.round(1, block, make([]byte, 10_000))
	// Send a header block in two frames, and pause in the middle of each frame.
	get := literal(":method", "GET", ":scheme", "http", ":path", "/api", ":authority", "a")
	cut := append(frame(http2.Headers, http2.FlagEndStream, b.id, get[:20]), frame(http2.Continuation, http2.FlagEndHeaders, b.id, get[20:])...)
	for _, piece := range [][]byte{cut[:15], cut[15:35], cut[35:]} {
		if _, err := c.Write(piece); err != nil {
			t.Fatal(err)
		}
		runOnLoop(l, func() {})
	}
	b.id += 2
	b.round(10, block, make([]byte, 10_000))
	b.await(1) // an unread response may not fit in the socket's buffers
	held := func() (list []string) {
		note := func(name string, b []byte) {
			if b != nil {
				list = append(list, name)
			}
		}
		for c := range l.clients {
			note("client's input", c.in)
			note("client's output", c.unsentBuf)
			note("frames for the client", c.h2.out)
			note("client's header block", c.h2.block.buf)
			if c.h2.streams.n > 0 {
				list = append(list, "client's streams")
			}
		}
		for u := range l.backends.conns {
			note("backend's input", u.in)
			note("backend's output", u.unsentBuf)
			note("frames for the backend", u.h2.out)
			note("backend's header block", u.h2.block.buf)
			if u.h2.streams.n > 0 {
				list = append(list, "backend's streams")
			}
		}
		for _, st := range l.freeStreams {
			note("stream's input", st.client.in)
			note("stream's output", st.client.unsentBuf)
		}
		for _, us := range l.backends.freeStreams {
			note("answer", us.in)
			note("request", us.backend.unsentBuf)
		}
		return list
	}
	var list []string
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		if runOnLoop(l, func() { list = held() }); len(list) == 0 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("idle connections hold: %s", strings.Join(list, ", "))
		}
	}
}
