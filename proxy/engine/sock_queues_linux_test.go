package engine

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lbnode/lbnode/proxy/enginetest"
)

func TestSock_receiveBuffer(t *testing.T) {
	t.Parallel()
	ln := enginetest.Accepting(t, func(net.Conn) { <-t.Context().Done() })
	conn, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fd, err := dup(conn)
	if err != nil {
		t.Fatal(err)
	}
	defer closeFD(fd)
	if !canFreeBuffer(fd) {
		t.Skip("needs Linux 5.14")
	}
	s := sock{io: &poller{start: time.Now(), queueBudget: new(queueBudget)}, fd: fd}
	s.io.queueBudget.budget.Store(budgetPerRoomy)
	wantFixed := func(when string, want bool) {
		t.Helper()
		locks, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BUF_LOCK)
		if fixed := locks != 0; err != nil || fixed != want {
			t.Errorf("%s: fixed = %t, error %v; want %t", when, fixed, err, want)
		}
	}
	for range 2 { // the second socket gets the place that the first has left
		first := sock{io: s.io, fd: fd, queues: queues{isBackend: true}}
		first.afterRecv(smallTransfer)
		wantFixed("for the only large transfer", false)
		first.releaseQueues()
	}
	s.afterRecv(smallTransfer - 1)
	wantFixed("after a small transfer", false)
	s.afterRecv(1)
	wantFixed("after a large transfer", true)

	s.afterRecv(roomyRead)
	wantFixed("for a client", true)
	s.queues.isBackend = true
	for range 2 {
		s.afterRecv(roomyRead)
		wantFixed("for a large response on a reused connection", false)
		s.endTransfer()
		wantFixed("between responses", true)
	}
	s.io.queueBudget.takeRoomy()
	s.afterRecv(roomyRead)
	wantFixed("while another transfer has the only place", true)

	s.queues.rtt = uint8(nearRTT / rttUnit)
	s.io.start = s.io.start.Add(-time.Second)
	s.afterRecv(fastStretch)
	wantFixed("after a slow stretch", true)
	s.afterRecv(100 * fastStretch)
	wantFixed("after a fast stretch", false)
}
