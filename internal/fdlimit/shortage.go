// Package fdlimit handles file descriptor exhaustion. [Limit] divides the available descriptors among uses, and
// [IsShortage] recognizes errors that are caused by this node's own resource limits rather than by the peer.
package fdlimit

import (
	"errors"
	"fmt"
	"math"
	"syscall"
)

// Limit is the process's open file limit. Zero means that the limit is unknown, which disables all checks.
//
// Some descriptors are reserved for the node's essential work: the Raft log, snapshots, cluster connections and the
// API. Clients get two thirds of the rest, because most client connections are idle, and backends get one third.
// The proxy engine counts its descriptors against [Limit.Traffic]. Other code checks the number of each new descriptor:
// the kernel always assigns the lowest free number, so it is a lower bound on how many are in use.
type Limit int

// errFiles indicates that the only file descriptors left are those reserved for the node's essential work.
var errFiles = fmt.Errorf("%w (the remaining descriptors are reserved)", syscall.EMFILE)

// Reserve returns the number of descriptors that client and backend connections may not use.
func (f Limit) Reserve() int { return max(int(f)/16, 32) }

// Traffic returns the number of descriptors that clients, backend connections and ports share, or 0 if they are not
// counted. It leaves out the reserve, and half as much again for the descriptors that every node keeps open.
func (f Limit) Traffic() int { return max(int(f)-f.Reserve()*3/2, 0) }

// Ports returns the maximum number of sockets for listeners and streams, or 0 if there is no limit.
func (f Limit) Ports() int { return f.Traffic() / 2 }

// Clients returns the maximum number of client connections. It lowers the configured limit if necessary, to leave
// descriptors for backend connections.
func (f Limit) Clients(limit int) int {
	if f <= 0 {
		return limit
	}
	return max(min(limit, (int(f)-f.Reserve())/3*2), 1)
}

// Probes returns the maximum number of concurrent health checks, which is half the number of reserved descriptors.
func (f Limit) Probes() int {
	if f <= 0 {
		return math.MaxInt
	}
	return f.Reserve() / 2
}

// Scarce reports whether the newly opened descriptor fd shows that few descriptors are left, so idle connections should
// be closed.
func (f Limit) Scarce(fd int) bool { return f > 0 && fd >= int(f)-4*f.Reserve() }

// Check returns an error if fd, a newly opened backend connection, uses one of the reserved descriptors.
func (f Limit) Check(fd int) error {
	if f > 0 && fd >= int(f)-f.Reserve() {
		return errFiles
	}
	return nil
}

// Control returns a function for [net.Dialer.Control] that checks each new descriptor. The function first calls scarce
// if few descriptors are left.
func (f Limit) Control(scarce func()) func(network, address string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) error {
		n := 0
		if err := c.Control(func(fd uintptr) { n = int(fd) }); err != nil {
			return err
		}
		if f.Scarce(n) {
			scarce()
		}
		return f.Check(n)
	}
}

// IsShortage reports whether a connection failed because this node ran out of descriptors, memory or ports.
func IsShortage(err error) bool {
	for _, errno := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRNOTAVAIL} {
		if errors.Is(err, errno) {
			return true
		}
	}
	return noUDPPort(err)
}
