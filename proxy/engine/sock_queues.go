package engine

import (
	"cmp"
	"net"
	"time"
)

// This file limits what the kernel queues for a slow peer: the output that waits for that peer, and the input from the
// other side. Left alone, the kernel lets both grow to several MiB. DESIGN.md has the reasons.

const (
	// smallTransfer is the number of bytes that a socket moves in one direction before its queue is limited. Below it,
	// the limits cost no system call.
	smallTransfer = 16<<10 + 1
	// nearUnsent limits the output for a near peer that the kernel has not sent yet.
	nearUnsent = 128 << 10
	// fastestLink is the highest speed of one transfer, in bytes per second, for which the limit on output grows.
	fastestLink = 500e6
	// nearBuffer is the fixed size of the receive buffer for a near peer, including the kernel's overhead.
	nearBuffer = 256 << 10
	// roomyRead is the size of a read which shows that a large transfer has begun on a socket with a fixed buffer.
	roomyRead = nearBuffer / 2

	// A fixed buffer may be what limits a transfer if fastWindow bytes arrive per round trip, for fastStretch bytes.
	fastWindow  = nearBuffer / 8
	fastStretch = 2 << 20
	// rttUnit makes the round trip of a near peer fit a byte. Below it, nearBuffer is enough for any transfer.
	rttUnit = 50 * time.Microsecond
)

// inputState says who chooses the size of a socket's receive buffer.
type inputState uint8

const (
	inputSmall inputState = iota // too little has arrived to matter
	inputFixed                   // the engine has fixed the size
	inputFree                    // the kernel adapts the size
	inputRoomy                   // like inputFree, and the socket counts against queueBudget.takeRoomy
)

// queues is the state of the limits on a socket's queues in the kernel.
type queues struct {
	sentAt    int64  // loop time of the last write that the kernel accepted; 0 until the output is limited
	stretchAt uint32 // poller.micros when received was last reset
	received  int32
	maxUnsent int32  // the limit on the output that the kernel has not sent; 0 means none
	sent      uint16 // counts only up to smallTransfer
	rtt       uint8  // the shortest round trip, in units of rttUnit; set for inputFixed
	input     inputState
	isBackend bool // only a backend gains from inputRoomy: it can turn to its next request
}

// micros returns the time in microseconds. It wraps around, so only differences have a meaning.
func (p *poller) micros() uint32 { return uint32(time.Since(p.start).Microseconds()) }

func (q *queues) outputLimited() bool { return q.maxUnsent != 0 }

// queueSize halves the size of a queue while the loop has many slow peers. The full size saves CPU time for fast ones.
func (p *poller) queueSize(full int) int {
	if p.backlogged() {
		return full / 2
	}
	return full
}

// control calls f with the socket's descriptor, if it has one.
func (s *sock) control(f func(fd int32)) {
	if s.conn == nil {
		if s.fd >= 0 && s.fd != noFD {
			f(s.fd)
		}
		return
	}
	tcp, ok := s.conn.NetConn().(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { f(int32(fd)) }) // fails only if the connection is closed, and then nothing is queued
	}
}

// beforeSend limits the socket's output if n more bytes make the transfer a large one.
func (s *sock) beforeSend(n int) {
	q := &s.queues
	if q.outputLimited() {
		return
	}
	q.sent += uint16(min(n, smallTransfer))
	if q.sent >= smallTransfer {
		limit := s.io.queueSize(nearUnsent)
		q.maxUnsent = int32(limit)
		s.control(func(fd int32) { limitUnsent(fd, limit) })
	}
}

// afterShortSend lets the kernel hold twice as much unsent output as is in flight. A fast transfer over a long link
// needs that much for its next round trip, and a slow peer has little in flight.
func (s *sock) afterShortSend() {
	q := &s.queues
	if !q.outputLimited() {
		return
	}
	s.control(func(fd int32) {
		p := pathOf(fd)
		inFlight := int(min(float64(p.unacked), p.minRTT.Seconds()*fastestLink))          // the rest has arrived, and awaits its acknowledgment
		limit := int32(max(2*inFlight/nearUnsent*nearUnsent, s.io.queueSize(nearUnsent))) // in steps, so that it rarely changes
		if limit != q.maxUnsent {
			q.maxUnsent = limit
			limitUnsent(fd, int(limit))
		}
	})
}

// firstReads shortens a read buffer until the input is limited, because one large read makes the kernel offer a large
// window, which cannot be taken back.
func (s *sock) firstReads(b []byte) []byte {
	if s.queues.input == inputSmall {
		return b[:min(len(b), smallTransfer)]
	}
	return b
}

// afterRecv adapts the socket's receive buffer after a read of n bytes.
func (s *sock) afterRecv(n int) {
	q := &s.queues
	if n > maxBatchedRead {
		s.io.reads.large++
	}
	if q.input == inputFree || q.input == inputRoomy {
		return
	}
	q.received += int32(n)
	switch {
	case q.input == inputSmall && q.received >= smallTransfer:
		isBulk := n > maxBatchedRead // unlike many small requests
		if isBulk && s.takeRoomy() {
			return
		}
		s.limitInput()
	case q.received >= fastStretch:
		s.endStretch()
	case n >= roomyRead && s.takeRoomy():
		s.control(freeReceiveBuffer)
	}
}

// takeRoomy reports whether the socket may have a large receive buffer until its transfer ends.
func (s *sock) takeRoomy() bool {
	if !s.queues.isBackend || !s.io.queueBudget.takeRoomy() {
		return false
	}
	s.queues.input = inputRoomy
	return true
}

// endTransfer lets another socket have a large receive buffer while this one is idle.
func (s *sock) endTransfer() {
	if s.queues.input == inputRoomy {
		s.releaseQueues()
		s.limitInput()
	}
}

// limitInput fixes the size of the receive buffer if the peer is near.
func (s *sock) limitInput() {
	q := &s.queues
	q.input = inputFree
	q.received = 0
	q.stretchAt = s.io.micros()
	s.control(func(fd int32) {
		if rtt, ok := fixReceiveBuffer(fd, s.io.queueSize(nearBuffer)); ok {
			q.input = inputFixed
			q.rtt = uint8(rtt / rttUnit)
		}
	})
}

// releaseQueues lets another socket have a large receive buffer if this one had.
func (s *sock) releaseQueues() {
	if s.queues.input == inputRoomy {
		s.queues.input = inputFree
		s.io.queueBudget.roomy.Add(-1)
	}
}

// endStretch returns the receive buffer to the kernel if the last stretch of input was fast enough to need more.
func (s *sock) endStretch() {
	q := &s.queues
	roundTrips := time.Duration(q.received / fastWindow)
	elapsed := time.Duration(s.io.micros()-q.stretchAt) * time.Microsecond
	if elapsed < roundTrips*time.Duration(q.rtt)*rttUnit {
		q.input = inputFree
		s.control(freeReceiveBuffer)
	}
	q.received = 0
	q.stretchAt = s.io.micros()
}

// sendRoom returns about how many bytes the kernel would accept for sending, or 0 if that is unknown.
func (s *sock) sendRoom() int {
	m := socketMemory(s.fd)
	room := m.sendLimit - m.output
	room -= room / 16 // the kernel also counts its own overhead
	limit := cmp.Or(int(s.queues.maxUnsent), s.io.queueSize(nearUnsent))
	if m.output > 0 && s.queues.outputLimited() {
		limit -= pathOf(s.fd).unsent
	}
	return min(room, limit)
}

// tcpPath is what the kernel knows about the way to a socket's peer.
type tcpPath struct {
	minRTT          time.Duration // very long if it is unknown
	unacked, unsent int           // bytes of output
}

// queueSizes is the memory of a socket's queues in the kernel, in bytes.
type queueSizes struct {
	input, output int
	sendLimit     int // the most that output may be
}

// queuedBytes returns the memory of the socket's queues in the kernel. It does not ask about a socket that has moved
// little data.
func (s *sock) queuedBytes() (n int) {
	if s.queues.input == inputSmall && !s.queues.outputLimited() && !s.readable {
		return 0
	}
	s.control(func(fd int32) {
		m := socketMemory(fd)
		n = m.input + m.output
	})
	return n
}
