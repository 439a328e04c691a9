//go:build linux

package engine

import (
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/proxy"
)

// pair returns two connected non-blocking sockets.
func pair(t *testing.T) (near, far int32) {
	t.Helper()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, fd := range fds {
			if err := syscall.Close(fd); err != nil {
				t.Error(err)
			}
		}
	})
	return int32(fds[0]), int32(fds[1])
}

// hangUp shuts down a socket. The descriptor stays open until the test ends, so that its number is not reused before
// the cleanup closes it.
func hangUp(t *testing.T, fd int32) {
	t.Helper()
	if err := syscall.Shutdown(int(fd), syscall.SHUT_RDWR); err != nil {
		t.Fatal(err)
	}
}

func testRing(t *testing.T) *ring {
	t.Helper()
	r, err := newRing(sendRecv)
	if err != nil {
		t.Skipf("io_uring is unavailable: %v", err)
	}
	t.Cleanup(r.close)
	return r
}

type result struct {
	N     int
	Errno syscall.Errno
	Got   string
}

// TestSyscallBatch checks that io_uring gives the same results as plain system calls, for more calls than fit in the ring.
func TestSyscallBatch(t *testing.T) {
	t.Parallel()
	run := func(r *ring) []result {
		q := syscallBatch{ring: r}
		full := strings.Repeat("x", 8<<20) // more than the socket buffer holds
		for i := range ringSize {
			near, far := pair(t)
			switch i % 6 {
			case 0:
				q.add(opSend, near, []byte("hello"))
			case 1:
				hangUp(t, far)
				q.add(opSend, near, []byte("hello"))
			case 2: // the first send is short, and the second would block
				q.add(opSend, near, []byte(full))
				q.add(opSend, near, []byte(full))
			case 3:
				q.add(opRecv, near, make([]byte, 8))
			case 4:
				send(far, []byte("hello, world"), 0)
				q.add(opRecv, near, make([]byte, 8))
				q.add(opRecv, near, make([]byte, 8))
			case 5:
				hangUp(t, far)
				q.add(opRecv, near, make([]byte, 8))
			}
		}
		var out []result
		for _, c := range q.run() {
			r := result{N: c.n, Errno: c.errno}
			if c.op == opRecv {
				r.Got = string(c.b[:c.n])
			}
			out = append(out, r)
		}
		return out
	}
	want := run(nil)
	if len(want) <= ringSize || want[0] != (result{N: 5}) || want[1].Errno != syscall.EPIPE {
		t.Fatalf("system calls returned %v", want[:6])
	}
	if d := cmp.Diff(want, run(testRing(t))); d != "" {
		t.Errorf("io_uring differs (-system call +io_uring):\n%s", d)
	}
}

// TestSyscallBatch_ringFails checks the fallback to plain system calls when the ring accepts no operations.
func TestSyscallBatch_ringFails(t *testing.T) {
	t.Parallel()
	r := testRing(t)
	bad := *r
	bad.fd = -1
	q := syscallBatch{ring: &bad}
	near, far := pair(t)
	for _, s := range []string{"a", "b", "c"} {
		q.add(opSend, near, []byte(s))
	}
	q.run()
	b := make([]byte, 8)
	if n, e := recv(far, b, 0); e != 0 || string(b[:n]) != "abc" {
		t.Errorf("arrived: %q, %v", b[:n], e)
	}
	q.ring = r
	for _, s := range []string{"d", "e"} {
		q.add(opSend, near, []byte(s))
	}
	q.run()
	if n, e := recv(far, b, 0); e != 0 || string(b[:n]) != "de" {
		t.Errorf("arrived afterwards: %q, %v", b[:n], e)
	}
}

// loopWithInput returns a loop with one idle client per message, each of which has just sent that message. It also returns
// their sockets, their events and the remote ends.
func loopWithInput(t *testing.T, messages ...string) (l *loop, socks []*sock, evs []syscall.EpollEvent, ends []int32) {
	t.Helper()
	l, err := newLoop(&Engine{cfg: Config{Proxy: &proxy.Proxy{}}, newRing: func() (*ring, error) { return newRing(sendRecv) }}, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.closeEpoll)
	for _, m := range messages {
		near, far := pair(t)
		c := l.allocClient()
		c.fd = near
		c.idx = l.takeSlot(slot{client: c})
		send(far, []byte(m), 0)
		socks, ends = append(socks, &c.sock), append(ends, far)
		evs = append(evs, syscall.EpollEvent{Events: syscall.EPOLLIN, Fd: c.idx})
	}
	return l, socks, evs, ends
}

// TestLoop_readAhead checks that batched data can be consumed in pieces over several batches.
func TestLoop_readAhead(t *testing.T) {
	t.Parallel()
	const text = "a message that nobody takes at once"
	l, socks, evs, far := loopWithInput(t, text, text, text)
	hangUp(t, far[2])
	l.readBatch(evs)
	var b [8]byte
	if n, e := recv(socks[0].fd, b[:], 0); e != syscall.EAGAIN {
		t.Fatalf("was not read ahead: %d bytes, %v", n, e)
	}
	take := func(s *sock, n int) string {
		t.Helper()
		b := make([]byte, n)
		n, e := s.recv(b)
		if e != 0 {
			t.Fatalf("recv: %v", e)
		}
		return string(b[:n])
	}
	got := take(socks[0], 2)
	l.keepBatchedReads()
	l.readBatch(evs) // must not overwrite the data kept from the last batch
	l.keepBatchedReads()
	for socks[0].readable || len(got) < 2+1 {
		got += take(socks[0], 7)
	}
	if got != text {
		t.Errorf("got %q in pieces", got)
	}
	if _, e := socks[0].recv(b[:]); e != syscall.EAGAIN {
		t.Errorf("then %v", e)
	}
	socks[1].releaseBuffers() // closing a socket drops its batched data
	if got := take(socks[2], 100); got != text {
		t.Errorf("got %q", got)
	}
	if n, e := socks[2].recv(b[:]); n != 0 || e != 0 {
		t.Errorf("recv = %d, %v, want EOF", n, e)
	}
	if len(l.reads.kept) != 0 {
		t.Errorf("%d are still kept", len(l.reads.kept))
	}
}

// TestLoop_readAhead_laterInput checks that input which arrives behind kept data is read without another event.
func TestLoop_readAhead_laterInput(t *testing.T) {
	t.Parallel()
	l, socks, evs, far := loopWithInput(t, "first", "first", "first")
	l.readBatch(evs)
	l.keepBatchedReads()
	for i, size := range []int{2, len("first"), 100} {
		send(far[i], []byte(", later"), 0)
		s := socks[i]
		s.readable = true // its event came while the receiver was blocked
		got := ""
		for b := make([]byte, size); s.readable; {
			n, e := s.recv(b)
			if e != 0 {
				break
			}
			got += string(b[:n])
		}
		if got != "first, later" {
			t.Errorf("reads of %d bytes got %q, want all the input", size, got)
		}
	}
}

// TestLoop_readAhead_full checks that recv returns the whole message and reports the socket as drained when a message
// fills the buffer for batched reads.
func TestLoop_readAhead_full(t *testing.T) {
	t.Parallel()
	sizes := []int{maxBatchedRead, maxBatchedRead + 100}
	l, socks, evs, _ := loopWithInput(t, strings.Repeat("x", sizes[0]), strings.Repeat("x", sizes[1]))
	l.readBatch(evs)
	for i, s := range socks {
		s.readable = true
		if n, e := s.recv(make([]byte, readSize)); n != sizes[i] || e != 0 || s.readable {
			t.Errorf("sent %d bytes, recv = %d, %v; readable = %t", sizes[i], n, e, s.readable)
		}
	}
}
