//go:build !linux

package engine

import "net"

// setKeepAlive is never called on systems without epoll, where no sock has a descriptor.
func setKeepAlive(int32, net.KeepAliveConfig) {}
