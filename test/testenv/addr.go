package testenv

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"syscall"
	"testing"
)

// Addr reserves ports starting at firstPort. It locks a port by listening on port+portCount: such a lock is visible to
// all processes and is released when its owner exits. Both ranges lie below the ephemeral ports, which by default begin
// at 32768 or higher.
const (
	firstPort = 15000
	portCount = 8500
)

// Addr reserves a loopback address for TCP and UDP until the test ends. Nothing listens on it.
//
// Use it for a server that restarts, for a child process, and for an address that must refuse connections. A port from
// ":0" is wrong for these: once it is closed, the kernel can give it to any other listener or outgoing connection.
// Also use it for a server that checks every request, because another test's node may still probe a port from ":0".
func Addr(t testing.TB) string {
	t.Helper()
	var err error
	for range 1000 {
		port := firstPort + rand.IntN(portCount)
		var lock io.Closer
		if lock, err = reserve(port); err == nil {
			t.Cleanup(func() { lock.Close() })
			return loopback(port)
		}
	}
	t.Fatalf("no free loopback port: %v", err)
	return ""
}

// reserve locks a port and checks that no other program uses it.
func reserve(port int) (io.Closer, error) {
	lock, err := net.Listen("tcp", loopback(port+portCount))
	if err != nil {
		return nil, err
	}
	if err := tryBind(loopback(port)); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

func tryBind(addr string) error {
	// A child process would keep the sockets open until its exec. On other systems, package net takes this lock itself.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	defer l.Close()
	p, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	return p.Close()
}

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
