package udp

import (
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

const (
	// maxLoops limits the number of epoll loops. More loops would not help a busy port, which only one loop reads.
	maxLoops = 4
	// readBatch is the number of datagrams that a loop reads from one socket before it serves the next socket.
	readBatch = 16
	// yieldInterval is how often a loop calls runtime.Gosched. After 10 ms without a yield, the Go scheduler would
	// treat the loop as CPU-bound and keep retaking its processor.
	yieldInterval = 5 * time.Millisecond
)

// poller creates sockets and reads them on a few epoll loops. It bypasses the Go runtime's poller, which would wake up
// a second thread for most datagrams.
type poller struct {
	checkFD func(fd int) error
	loops   []*loop
	stopFD  int // an eventfd that becomes readable when the loops must return
	running sync.WaitGroup
}

// loop is an epoll instance and the sockets that are registered with it.
type loop struct {
	fd      int
	mu      sync.Mutex
	sockets map[int]*socket // by descriptor
}

// newPoller starts a poller. dial fails if checkFD returns an error for the new descriptor.
func newPoller(checkFD func(fd int) error) (*poller, error) {
	stopFD, _, errno := syscall.RawSyscall(syscall.SYS_EVENTFD2, 0, syscall.O_CLOEXEC, 0)
	if errno != 0 {
		return nil, os.NewSyscallError("eventfd2", errno)
	}
	p := &poller{checkFD: checkFD, stopFD: int(stopFD)}
	for range min(max(runtime.GOMAXPROCS(0)-1, 1), maxLoops) {
		fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
		if err != nil {
			p.close()
			return nil, os.NewSyscallError("epoll_create1", err)
		}
		l := &loop{fd: fd, sockets: map[int]*socket{}}
		p.loops = append(p.loops, l)
		if err := l.control(syscall.EPOLL_CTL_ADD, p.stopFD); err != nil {
			p.close()
			return nil, err
		}
		p.running.Go(func() { l.run(p.stopFD) })
	}
	return p, nil
}

// close stops the loops. It must be called only once.
func (p *poller) close() {
	_, _ = syscall.Write(p.stopFD, []byte{1, 7: 0}) // cannot fail, because the eventfd's counter is zero
	p.running.Wait()
	for _, l := range p.loops {
		closeFD(l.fd)
	}
	closeFD(p.stopFD)
}

func (l *loop) control(op, fd int) error {
	return os.NewSyscallError("epoll_ctl", syscall.EpollCtl(l.fd, op, fd, &syscall.EpollEvent{Events: syscall.EPOLLIN, Fd: int32(fd)}))
}

// run reads the loop's sockets until stopFD is readable. If a descriptor was reused after its event, the loop reads
// the new socket, which is harmless because reads do not block.
func (l *loop) run(stopFD int) {
	b, events, yielded := newBatch(), make([]syscall.EpollEvent, 128), time.Now()
	for {
		n, _ := syscall.EpollWait(l.fd, events, -1) // fails only if a signal interrupts the wait
		for _, e := range events[:max(n, 0)] {
			if int(e.Fd) == stopFD {
				return
			}
			l.mu.Lock()
			s := l.sockets[int(e.Fd)]
			l.mu.Unlock()
			if s != nil {
				s.read(b)
			}
		}
		if time.Since(yielded) > yieldInterval {
			runtime.Gosched()
			yielded = time.Now()
		}
	}
}

// batch holds the buffers for one recvmmsg call.
type batch struct {
	headers [readBatch]struct { // struct mmsghdr
		syscall.Msghdr
		size uint32
	}
	iovecs [readBatch]syscall.Iovec
	from   [readBatch]sockaddr
	oob    [readBatch][maxControl]byte
	data   *[readBatch][maxDatagram]byte
}

func newBatch() *batch {
	b := &batch{data: new([readBatch][maxDatagram]byte)}
	for i := range b.headers {
		b.iovecs[i].Base = &b.data[i][0]
		b.iovecs[i].SetLen(maxDatagram)
		b.reset(i)
	}
	return b
}

// reset prepares header i for the next call, because recvmmsg overwrites the lengths in the headers that it fills.
func (b *batch) reset(i int) {
	h := &b.headers[i].Msghdr
	h.Name, h.Namelen = (*byte)(unsafe.Pointer(&b.from[i])), syscall.SizeofSockaddrInet6
	h.Iov, h.Iovlen, h.Control = &b.iovecs[i], 1, &b.oob[i][0]
	h.SetControllen(maxControl)
}
