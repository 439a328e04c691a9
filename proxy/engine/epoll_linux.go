package engine

import (
	"os"
	"runtime"
	"syscall"
	"time"
)

const (
	hasEpoll  = true
	maxEvents = 512
	// standBack is how often a loop that waits stands back for the scheduler. It must be less than the 10 ms after which
	// that takes a goroutine for one that computes.
	standBack = int64(5 * time.Millisecond)
)

// event reports the state of the connection in slot Fd, whose generation is Pad.
type event = syscall.EpollEvent

// epoll holds the descriptors on which a loop waits.
type epoll struct {
	fd     int32
	wakeFD int32 // an eventfd
	alarm  alarm
	evs    []event
	last   int   // number of events in the last turn
	stood  int64 // when the loop last stood back for the scheduler
}

// openEpoll sets up the loop's epoll instance, and io_uring if it is available.
func (l *loop) openEpoll() (err error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return os.NewSyscallError("epoll_create1", err)
	}
	ep := &epoll{fd: int32(fd), wakeFD: -1, alarm: alarm{fd: -1}, evs: make([]event, maxEvents)}
	l.ep = ep
	defer func() {
		if err != nil {
			l.closeEpoll()
		}
	}()
	wake, _, errno := syscall.RawSyscall(syscall.SYS_EVENTFD2, 0, syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if errno != 0 {
		return os.NewSyscallError("eventfd2", errno)
	}
	ep.wakeFD = int32(wake)
	if ep.alarm, err = newAlarm(); err != nil {
		return err
	}
	for _, fd := range []int32{ep.wakeFD, ep.alarm.fd} { // either makes the loop look at its inbox, and then at its wheel
		if _, err := l.addSlot(fd, slot{}, evIn|epollET); err != nil {
			return err
		}
	}
	l.writeBuffer = make([]byte, 0, maxWriteBuffer)
	l.early = make([]byte, maxPendingWrites*maxAhead)
	l.kept = map[*sock]batchedRead{}
	l.calls.ring, l.noRing = l.e.newRing()
	return nil
}

func (l *loop) closeEpoll() {
	if l.calls.ring != nil {
		l.calls.ring.close()
	}
	closeFD(l.ep.alarm.fd)
	closeFD(l.ep.wakeFD)
	closeFD(l.ep.fd)
}

// addSlot registers fd with epoll and returns the index of its slot.
func (l *loop) addSlot(fd int32, s slot, events uint32) (int32, error) {
	idx := l.takeSlot(s)
	if errno := epollAdd(l.ep.fd, fd, idx, l.slots[idx].gen, events); errno != 0 {
		l.freeSlot(idx)
		return 0, os.NewSyscallError("epoll_ctl", errno)
	}
	return idx, nil
}

// wake may be called on any goroutine.
func (ep *epoll) wake() {
	one := [8]byte{1}
	_, _ = syscall.Write(int(ep.wakeFD), one[:]) // full means that a wake-up is due anyway
}

func (ep *epoll) resetWake() {
	var b [8]byte
	_, _ = syscall.Read(int(ep.wakeFD), b[:]) // fails if only the alarm has gone off
}

// turnEpoll waits for events or the next timer, and handles the events.
func (l *loop) turnEpoll(mayBlock bool) {
	ep, n := l.ep, 0
	// Looking before waiting is cheaper under load, and a call in vain without.
	if ep.last > 1 || !mayBlock {
		n = epollPoll(ep.fd, ep.evs)
	}
	if n == 0 && mayBlock {
		n = l.wait()
	}
	ep.last = n
	l.readClock()
	l.now = l.at
	l.unsolicited(ep.evs[:n])
	for evs := ep.evs[:n]; len(evs) > 0; {
		k := min(len(evs), maxPendingWrites)
		l.batch(evs[:k])
		evs = evs[k:]
	}
}

// wait blocks until there are events or a timer is due.
func (l *loop) wait() int {
	ep := l.ep
	if l.now-ep.stood > standBack {
		ep.stood = l.now
		runtime.Gosched()
	}
	if l.wheel.count > 0 {
		ep.alarm.wakeBy(l.wheel.next*tick, l.now)
	}
	return epollWait(ep.fd, ep.evs)
}

// batch serves events in three steps: all is read that is small, then dealt with, then small answers and requests are sent.
func (l *loop) batch(evs []event) {
	l.readBatch(evs)
	for i := range evs {
		l.dispatch(&evs[i])
	}
	l.keepBatchedReads()
	l.sendPendingWrites()
}
