package listen

import (
	"errors"
	"net"
	"strconv"
	"syscall"
	"testing"
)

// Overlapping sockets of the caller share a port, but a later socket cannot join them, even with SO_REUSEPORT.
func TestListenUDP_overlapping(t *testing.T) {
	all, err := Config{}.ListenUDP(":0")
	if err != nil {
		t.Fatal(err)
	}
	defer all.Close()
	raw, err := all.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	port := all.LocalAddr().(*net.UDPAddr).Port
	specific, err := Config{}.ListenUDP("127.0.0.2:"+strconv.Itoa(port), raw)
	if err != nil {
		t.Fatal(err)
	}
	defer specific.Close()
	wantInUse := func(ip net.IP) {
		t.Helper()
		conn, err := Config{}.bindUDP(&net.UDPAddr{IP: ip, Port: port}, true)
		if err == nil {
			conn.Close()
		}
		if !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("binding %s returned %v, want EADDRINUSE", ip, err)
		}
	}
	wantInUse(net.IPv4(127, 0, 0, 3))
	all.Close()
	wantInUse(net.IPv4(127, 0, 0, 2))
}
