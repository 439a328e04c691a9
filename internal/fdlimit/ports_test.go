package fdlimit

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestNameNoPort(t *testing.T) {
	t.Parallel()
	local := netip.MustParseAddr("127.0.0.1")
	dialed := &net.OpError{Op: "dial", Addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, Err: syscall.EADDRNOTAVAIL}
	for name, tc := range map[string]struct {
		err   error
		to    netip.Addr
		named bool
	}{
		"TCP":               {syscall.EADDRNOTAVAIL, local, true},
		"package net":       {dialed, netip.Addr{}, true},
		"UDP":               {os.NewSyscallError("connect", syscall.EAGAIN), local, true},
		"a full UDP buffer": {os.NewSyscallError("sendmsg", syscall.EAGAIN), local, false},
		"no descriptor":     {syscall.EMFILE, local, false},
		"no source address": {syscall.EADDRNOTAVAIL, netip.MustParseAddr("fe80::1"), false}, // unusable without a zone
	} {
		err := NameNoPort(NameNoPort(tc.err, tc.to), tc.to)
		named := strings.Count(err.Error(), "ip_local_port_range") == 1
		if named != tc.named || OutOfPorts(err) != tc.named || !errors.Is(err, tc.err) || named && !IsShortage(err) {
			t.Errorf("%s: got %q, want named = %t", name, err, tc.named)
		}
	}
}
