package engine

import (
	"io"
	"os"
	"syscall"
	"testing"
	"time"
)

// A loop can preempt the thread that wakes it. A full pipe in place of the eventfd stops that thread at the same point.
func TestPost_loopDoesNotWaitForTheCaller(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	fd := int(w.Fd())
	for err = syscall.SetNonblock(fd, true); err == nil; {
		_, err = syscall.Write(fd, make([]byte, os.Getpagesize()))
	}
	if err := syscall.SetNonblock(fd, false); err != nil {
		t.Fatal(err)
	}

	p := &poller{ep: &epoll{wakeFD: int32(fd)}}
	ran, closed := make(chan bool, 1), make(chan struct{})
	go p.post(func() { ran <- true })
	go func() {
		for pending := true; pending; time.Sleep(time.Millisecond) {
			p.inbox.run(func(f func()) {
				f()
				pending = false
			})
		}
		p.inbox.close(func(f func()) { f() })
		close(closed)
	}()
	select {
	case <-ran:
	case <-time.After(20 * time.Second):
		t.Fatal("the loop waits for the caller of post")
	}
	select {
	case <-closed:
		t.Fatal("the inbox has closed while its descriptor is in use")
	case <-time.After(20 * time.Millisecond):
	}
	if _, err := io.CopyN(io.Discard, r, int64(os.Getpagesize())); err != nil {
		t.Fatal(err)
	}
	<-closed
}
