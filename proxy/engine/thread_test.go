//go:build linux

package engine

import (
	"crypto/tls"
	"errors"
	"net"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lbnode/lbnode/proxy/internal/viewtest"
)

// TestLoop_pinsThread checks that each loop has its own thread, with a longer time slice and otherwise unchanged
// scheduling attributes.
func TestLoop_pinsThread(t *testing.T) {
	t.Parallel()
	before, err := unix.SchedGetAttr(unix.Getpid(), 0)
	if err != nil {
		t.Skip("the scheduler's attributes cannot be read:", err)
	}
	e := startOn(t, proxyOf(t, viewtest.New(t)), func(c *Config) { c.Loops = 2 })
	type thread struct {
		id   int
		attr *unix.SchedAttr
	}
	look := func(l *loop) thread {
		seen := make(chan thread)
		l.post(func() {
			attr, err := unix.SchedGetAttr(0, 0)
			if err != nil {
				t.Error(err)
			}
			seen <- thread{unix.Gettid(), attr}
		})
		return <-seen
	}
	var ids []int
	for _, l := range e.loops {
		was := look(l)
		for range 20 {
			if is := look(l); is.id != was.id {
				t.Fatalf("a loop went from thread %d to %d", was.id, is.id)
			}
		}
		ids = append(ids, was.id)
		want := *before
		if before.Runtime != 0 { // the kernel supports per-thread time slices
			want.Runtime = uint64(timeSlice)
		}
		if *was.attr != want {
			t.Errorf("loop scheduling attributes = %+v, want %+v", *was.attr, want)
		}
	}
	if slices.Sort(ids); len(slices.Compact(ids)) != 2 {
		t.Errorf("loops share a thread: %v", ids)
	}
}

// While TLS handshakes queue for the CPU, a loop keeps running and has a short time slice.
func TestLoop_preemptsHandshakeFlood(t *testing.T) {
	t.Parallel()
	if attr, err := unix.SchedGetAttr(unix.Getpid(), 0); err != nil || attr.Runtime == 0 {
		t.Skip("the kernel has no per-thread time slices")
	}
	over := make(chan struct{})
	e := startOn(t, proxyOf(t, viewtest.New(t)), func(c *Config) {
		c.Loops, c.TLSAddrs = 1, []string{"127.0.0.1:0"}
		c.Limits.HandshakeTimeout = time.Minute
		c.Certificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			<-over // the handshake keeps its token, as if it were computing
			return nil, errors.New("no certificate")
		}
	})
	awaitSlice := func(want time.Duration) {
		t.Helper()
		var attr *unix.SchedAttr
		var err error
		for start := time.Now(); attr == nil || attr.Runtime != uint64(want); {
			e.loops[0].call(func() { attr, err = unix.SchedGetAttr(0, 0) })
			if err != nil || time.Since(start) > time.Minute {
				t.Errorf("the loop's scheduling attributes = %+v, %v; want a slice of %s", attr, err, want)
				return
			}
		}
	}
	var clients sync.WaitGroup
	for range runtime.NumCPU() + runtime.GOMAXPROCS(0) {
		clients.Go(func() {
			if c, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", e.TLSAddrs()[0].String(), &tls.Config{InsecureSkipVerify: true}); err == nil {
				c.Close()
			}
		})
	}
	awaitSlice(urgentSlice)
	close(over)
	clients.Wait()
	awaitSlice(timeSlice)
}
