package handshake

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
)

// socketPair returns two connected sockets. Unlike with TCP, a close is visible to the peer immediately.
func socketPair(t *testing.T) (ends [2]net.Conn) {
	t.Helper()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	for i, fd := range fds {
		f := os.NewFile(uintptr(fd), "socket")
		defer f.Close()
		if ends[i], err = net.FileConn(f); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ends[i].Close() })
	}
	return ends
}

// Under overload, clients give up while they are queued. Computing their handshakes would make the next clients give up too.
func TestLimiter_skipsClientThatHasGone(t *testing.T) {
	t.Parallel()
	for _, gone := range []bool{false, true} {
		ends := socketPair(t)
		synctest.Test(t, func(t *testing.T) {
			finish, computed := make(chan struct{}), false
			s := newServer(t, 1, func(hello *tls.ClientHelloInfo) error {
				<-finish
				computed = computed || hello.ServerName == "queued"
				return nil
			})
			s.handshake(t.Context(), "computing")
			s.handshake(t.Context(), "next")
			client, pipe := net.Pipe()
			defer client.Close()
			c, result := s.limiter.Wrap(pipe), make(chan error, 1)
			c.Socket = ends[0]
			go func() { result <- c.Handshake(t.Context(), tls.Server(c, s.cfg), timeout) }()
			connect(client, &tls.Config{ServerName: "queued"})
			if _, err := ends[1].Write([]byte("unread input")); err != nil {
				t.Fatal(err)
			}
			var want error
			if gone {
				want = errClientGone
				if err := ends[1].(*net.UnixConn).CloseWrite(); err != nil {
					t.Fatal(err)
				}
			}
			close(finish)
			err := <-result
			synctest.Wait()
			if !errors.Is(err, want) || computed == gone {
				t.Errorf("gone = %t: Handshake() = %v with computed = %t, want %v", gone, err, computed, want)
			}
			if err := <-s.handshake(t.Context(), "later"); err != nil {
				t.Error(err)
			}
			s.wantTokens(0)
		})
	}
}
