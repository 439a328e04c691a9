//go:build !linux

package handshake

import "net"

// hungUp returns false, because only Linux has POLLRDHUP.
func hungUp(net.Conn) bool { return false }
