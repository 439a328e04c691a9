package netpoll

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// endless is a source that fills every buffer, once ready is closed.
type endless struct {
	ready chan struct{}
	reads int
}

func (e *endless) Read(p []byte) (int, error) {
	<-e.ready
	e.reads++
	return len(p), nil
}

func (*endless) Close() error { return nil }

func TestSource_stalledClientsHoldLittleMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 1000
		p := New(func() {}, time.Second)
		ready := make(chan struct{})
		close(ready)
		var conns []*Conn
		for range clients {
			conns = append(conns, p.AddSource(&endless{ready: ready}, 0, time.Second))
		}
		synctest.Wait()
		held := 0
		for _, c := range conns {
			held += len(c.source.buf)
			if reads := c.source.reader.(*endless).reads; reads != 1 {
				t.Fatalf("a source was read %d times before anything asked for more", reads)
			}
			c.Close()
		}
		if limit := clients*smallChunk + maxLargeChunks*largeChunk; held > limit || p.chunks.largeInUse.Load() != 0 {
			t.Errorf("the sources held %d bytes, want at most %d; %d large buffers remain", held, limit, p.chunks.largeInUse.Load())
		}
	})
}

func TestSource_stalledReadFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(func() {}, time.Second)
		disk := &endless{ready: make(chan struct{})}
		c := p.AddSource(disk, 0, time.Second)
		if _, errno := c.Recv(make([]byte, 10)); errno != syscall.EAGAIN {
			t.Errorf("Recv = %v, want EAGAIN", errno)
		}
		time.Sleep(2 * time.Second)
		events := p.Poll(nil)
		if _, errno := c.Recv(make([]byte, 10)); errno != syscall.ECONNRESET || len(events) != 1 {
			t.Errorf("after the timeout, Recv = %v with the events %v, want a reset", errno, events)
		}
		c.Close()
		if err := p.Wait(t.Context()); err != nil {
			t.Error(err)
		}
		close(disk.ready)
	})
}

// A loop can preempt the thread that wakes it, and must not have to wait for that thread.
func TestSource_wakesWithoutItsLock(t *testing.T) {
	t.Parallel()
	var c *Conn
	unlocked := make(chan bool)
	p := New(func() { unlocked <- c.mu.TryLock() }, time.Second)
	r := &endless{ready: make(chan struct{})}
	c = p.AddSource(r, 1, time.Minute)
	close(r.ready)
	if !<-unlocked {
		t.Error("the connection is locked while the loop wakes")
	}
}
