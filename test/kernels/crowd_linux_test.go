package kernels

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const (
	crowdProxy   = "127.0.0.1:8080"
	crowdBackend = "127.0.0.1:8000"
	zerosFile    = "/tmp/zeros"
	// slowRate is the number of bytes per second that a slow peer reads.
	slowRate = 16 << 10
	// endless is the length of a body that no test finishes.
	endless = 1<<31 - 1
)

// transfer is a kind of slow transfer.
type transfer int

const (
	download transfer = iota
	downloadH2
	upload
)

// zeros is the content of the bodies.
var zeros = make([]byte, 256<<10)

// prepareCrowds gives the loopback interface Ethernet's packet size, and starts the backend.
func prepareCrowds(t *testing.T) {
	t.Helper()
	// The clients and the backend stand for other machines, so they must not use up the memory for TCP.
	must(t, os.WriteFile("/proc/sys/net/ipv4/tcp_mem", []byte("600000 700000 800000"), 0))
	must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 65536, Max: 65536}))
	run(t, "ip", "link", "set", "lo", "mtu", "1500")
	t.Cleanup(func() { run(t, "ip", "link", "set", "lo", "mtu", "65536") })
	must(t, os.WriteFile(zerosFile, zeros, 0o644))
	ln, err := (&net.ListenConfig{Control: sparingSender}).Listen(t.Context(), "tcp", crowdBackend)
	must(t, err)
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go serveCrowd(conn)
		}
	}()
}

// sparingSender keeps the test's own send queues small, because the guest has little memory.
func sparingSender(_, _ string, c syscall.RawConn) (err error) {
	controlErr := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, len(zeros))
	})
	return errors.Join(controlErr, err)
}

// serveCrowd is the backend. It sends downloads as fast as it can, reads uploads slowly, and echoes on WebSockets.
func serveCrowd(conn net.Conn) {
	defer conn.Close()
	for in := bufio.NewReader(conn); ; {
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		var fast int
		fmt.Sscan(r.URL.RawQuery, &fast)
		switch r.URL.Path {
		case "/download":
			fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", endless)
			send(conn, endless)
			return
		case "/upload":
			discard(conn, fast)
			readSlowly(conn)
			return
		case "/socket":
			io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
			for b, err := in.ReadByte(); err == nil; b, err = in.ReadByte() {
				conn.Write([]byte{b})
			}
			return
		}
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
	}
}

// send writes at least n bytes with sendfile, because copying is slow under emulation.
func send(conn net.Conn, n int) {
	f, err := os.Open(zerosFile)
	if err != nil {
		return
	}
	defer f.Close()
	for ; n > 0 && err == nil; n -= len(zeros) {
		f.Seek(0, io.SeekStart)
		_, err = conn.(*net.TCPConn).ReadFrom(f)
	}
}

// discard reads n bytes without copying them. It reports whether they arrived.
func discard(conn net.Conn, n int) bool {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Read(func(fd uintptr) bool {
		for n > 0 {
			got, _, err := unix.Recvfrom(int(fd), zeros[:min(n, len(zeros))], unix.MSG_TRUNC)
			if err != nil || got == 0 {
				return err != unix.EAGAIN
			}
			n -= got
		}
		return true
	})
	return err == nil && n == 0
}

func readSlowly(conn net.Conn) {
	for isOpen(conn) && discard(conn, slowRate) {
		time.Sleep(time.Second)
	}
}

// isOpen reports whether the peer has neither closed nor reset the connection, even if input is still unread.
func isOpen(conn net.Conn) (open bool) {
	if raw, err := conn.(*net.TCPConn).SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) {
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			open = err == nil && info.State == unix.BPF_TCP_ESTABLISHED
		})
	}
	return open
}

func dialProxy() (net.Conn, error) {
	return (&net.Dialer{Control: sparingSender, Timeout: patience, KeepAlive: -1}).Dial("tcp", crowdProxy)
}

// exchange sends a request, and reads the head of its response.
func exchange(conn net.Conn, request string, want int) error {
	conn.SetDeadline(time.Now().Add(patience))
	if _, err := io.WriteString(conn, request); err != nil {
		return err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err == nil && resp.StatusCode != want {
		err = fmt.Errorf("status %d", resp.StatusCode)
	}
	return err
}

// crowd is the clients of one test.
type crowd struct {
	t          *testing.T
	webSockets []net.Conn
	transfers  []net.Conn
}

func newCrowd(t *testing.T) *crowd {
	c := &crowd{t: t}
	t.Cleanup(func() {
		for _, conn := range append(c.webSockets, c.transfers...) {
			conn.(*net.TCPConn).SetLinger(0)
			conn.Close()
		}
	})
	return c
}

func (c *crowd) dial() net.Conn {
	c.t.Helper()
	conn, err := dialProxy()
	must(c.t, err)
	return conn
}

func (c *crowd) openWebSockets(n int) {
	c.t.Helper()
	const request = "GET /socket HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
	for range n {
		conn := c.dial()
		c.webSockets = append(c.webSockets, conn)
		must(c.t, exchange(conn, request, http.StatusSwitchingProtocols))
	}
}

// start begins n transfers at once. Each moves its first fast bytes at full speed.
func (c *crowd) start(kind transfer, n, fast int) {
	c.t.Helper()
	for range n {
		c.transfers = append(c.transfers, c.dial())
	}
	var begun sync.WaitGroup
	for _, conn := range c.transfers[len(c.transfers)-n:] {
		begun.Go(func() {
			if kind == upload {
				fmt.Fprintf(conn, "POST /upload?%d HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n", fast, endless)
				send(conn, max(fast, slowRate))
				go send(conn, endless)
				return
			}
			request := "GET /download HTTP/1.1\r\nHost: a\r\n\r\n"
			if kind == downloadH2 {
				request = requestH2
			}
			io.WriteString(conn, request)
			conn.SetReadDeadline(time.Now().Add(patience)) // the reset of an aborted transfer can get lost
			discard(conn, max(fast, slowRate))
			conn.SetReadDeadline(time.Time{})
			go readSlowly(conn)
		})
	}
	begun.Wait()
}

// requestH2 asks for /download with windows of 1 GiB, so that only TCP holds the response back.
const requestH2 = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" +
	"\x00\x00\x06\x04\x00\x00\x00\x00\x00" + "\x00\x04\x40\x00\x00\x00" + // SETTINGS
	"\x00\x00\x00\x04\x01\x00\x00\x00\x00" + // its acknowledgment for the server
	"\x00\x00\x04\x08\x00\x00\x00\x00\x00" + "\x40\x00\x00\x00" + // WINDOW_UPDATE
	"\x00\x00\x10\x01\x05\x00\x00\x00\x01" + "\x82\x86\x04\x09/download\x01\x01a" // HEADERS

// countOpen returns the number of transfers whose connection is open.
func (c *crowd) countOpen() (n int) {
	for _, conn := range c.transfers {
		if isOpen(conn) {
			n++
		}
	}
	return n
}

func (c *crowd) wantSmallRequestsServed() {
	c.t.Helper()
	for i := range 10 {
		if err := smallRequest(); err != nil {
			c.t.Fatalf("small request %d, beside %d transfers: %v", i+1, len(c.transfers), err)
		}
	}
}

func (c *crowd) wantWebSocketsOpen() {
	c.t.Helper()
	for i, conn := range c.webSockets {
		conn.SetDeadline(time.Now().Add(patience))
		conn.Write([]byte{1})
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			c.t.Fatalf("WebSocket %d: %v", i+1, err)
		}
	}
}

func (c *crowd) wantNoneLost() {
	c.t.Helper()
	c.wantWebSocketsOpen()
	if open := c.countOpen(); open != len(c.transfers) {
		c.t.Errorf("%d of %d transfers are left, want all", open, len(c.transfers))
	}
}
