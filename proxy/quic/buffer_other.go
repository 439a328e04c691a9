//go:build !unix

package quic

import "net"

func receiveBuffer(*net.UDPConn) (size int, ok bool) { return 0, false }
