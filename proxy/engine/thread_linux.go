package engine

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// Under Linux's EEVDF scheduler, a waking thread preempts a running thread that has a longer time slice. Otherwise, it
// may wait up to 4 ms for the next tick. The slice does not change a thread's share of the CPU. The default is 0.7 to
// 2.8 ms.
const (
	// timeSlice is the normal slice of a loop's thread. It lets other threads, such as one that sends Raft heartbeats,
	// preempt a busy loop.
	timeSlice = 20 * time.Millisecond
	// urgentSlice is the slice while TLS handshakes queue for the CPU. It lets the loop preempt the handshakes.
	urgentSlice = 300 * time.Microsecond
)

// loopThread is the operating system thread of an event loop.
type loopThread struct {
	contended func() bool // reports whether TLS handshakes are queuing for the CPU
	urgent    bool        // the latest result of contended
	checked   int64       // when contended was last called
	yielded   int64       // when the loop last called runtime.Gosched
}

// pinThread locks the calling goroutine to its thread and sets the thread's time slice. contended reports whether TLS
// handshakes are queuing for the CPU.
func (ep *epoll) pinThread(contended func() bool) {
	runtime.LockOSThread()
	ep.thread.contended = contended
	setTimeSlice(timeSlice)
}

// adapt changes the thread's time slice when TLS handshakes have begun or ceased to queue.
func (t *loopThread) adapt(now int64) {
	if now-t.checked < yieldInterval || t.contended == nil {
		return
	}
	t.checked = now
	if t.contended() == t.urgent {
		return
	}
	if t.urgent = !t.urgent; t.urgent {
		setTimeSlice(urgentSlice)
	} else {
		setTimeSlice(timeSlice)
	}
}

// yield calls runtime.Gosched at most once per yieldInterval. It does nothing while TLS handshakes queue, because the
// loop would have to wait behind them.
func (t *loopThread) yield(now int64) {
	if !t.urgent && now-t.yielded > yieldInterval {
		t.yielded = now
		runtime.Gosched()
	}
}

// setTimeSlice sets the calling thread's time slice. Kernels before 6.12 have no per-thread slices, and sandboxes may
// forbid the call. The default scheduling then applies.
func setTimeSlice(d time.Duration) {
	attr, err := unix.SchedGetAttr(0, 0) // preserves any settings made with nice or chrt
	if err != nil || attr.Runtime == 0 || attr.Policy != unix.SCHED_NORMAL && attr.Policy != unix.SCHED_BATCH {
		return
	}
	attr.Runtime = uint64(d)
	_ = unix.SchedSetAttr(0, attr, 0)
}
