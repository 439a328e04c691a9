package engine

import (
	"math"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A socket option that fails here leaves the socket as the kernel would have it, so the errors are ignored.

const (
	// nearRTT is the longest round trip for which the receive buffer is fixed at first. On a longer path, a fast
	// transfer would lose too much time before the buffer is freed.
	nearRTT = 5 * time.Millisecond
	// nearRTTForGood replaces nearRTT before Linux 5.14, which cannot free a fixed buffer.
	nearRTTForGood = time.Millisecond
)

func limitUnsent(fd int32, limit int) {
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, limit)
}

// fixReceiveBuffer stops the growth of the receive buffer if the peer is near. It returns the shortest round trip.
func fixReceiveBuffer(fd int32, size int) (rtt time.Duration, fixed bool) {
	rtt = pathOf(fd).minRTT
	if rtt > nearRTT || rtt > nearRTTForGood && !canFreeBuffer(fd) {
		return 0, false
	}
	setReceiveBuffer(fd, size)
	return rtt, true
}

func canFreeBuffer(fd int32) bool {
	_, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BUF_LOCK)
	return err == nil
}

// freeReceiveBuffer lets the kernel adapt the receive buffer again. It first enlarges the buffer, because the kernel
// adapts it only when a round trip delivers more than any before.
func freeReceiveBuffer(fd int32) {
	setReceiveBuffer(fd, 4*nearBuffer)
	_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BUF_LOCK, 0)
}

// setReceiveBuffer fixes the size of the receive buffer, at twice net.core.rmem_max or less. It keeps a size that is
// larger already, because the kernel would drop data for which it has offered a window.
func setReceiveBuffer(fd int32, size int) {
	if now, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF); err == nil {
		size = max(size, now)
	}
	_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, size/2)       // the kernel doubles it
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_WINDOW_CLAMP, size) // it does not follow a fixed buffer
}

// socketMemory returns the sizes of a socket's queues, or zeros if they are unknown.
func socketMemory(fd int32) queueSizes {
	var info struct{ rmemAlloc, rcvBuf, wmemAlloc, sndBuf, fwdAlloc, wmemQueued uint32 } // the first values of SO_MEMINFO
	size := uint32(unsafe.Sizeof(info))
	syscall.RawSyscall6(syscall.SYS_GETSOCKOPT, uintptr(fd), syscall.SOL_SOCKET, soMemInfo, uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0)
	return queueSizes{input: int(info.rmemAlloc), output: int(info.wmemQueued), sendLimit: int(info.sndBuf)}
}

func pathOf(fd int32) tcpPath {
	info := unix.TCPInfo{Min_rtt: math.MaxUint32} // it stays so if the call fails
	size := uint32(unsafe.Sizeof(info))
	syscall.RawSyscall6(syscall.SYS_GETSOCKOPT, uintptr(fd), unix.IPPROTO_TCP, unix.TCP_INFO, uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0)
	return tcpPath{
		minRTT:  time.Duration(info.Min_rtt) * time.Microsecond,
		unacked: int(info.Unacked * info.Snd_mss),
		unsent:  int(info.Notsent_bytes),
	}
}
