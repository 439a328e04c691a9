//go:build !linux

package engine

import "net"

// setKeepAlive is never called on systems without epoll, where no sock has a descriptor.
func setKeepAlive(int32, net.KeepAliveConfig) {}

// unackedBytes returns 0, because the size of a socket's send buffer is read only on Linux.
func unackedBytes(int32) int { return 0 }
