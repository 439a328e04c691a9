package files

import (
	"os"
	"syscall"
)

func dupSocket(fd int) (int, error) {
	own, _, errno := syscall.RawSyscall(syscall.SYS_FCNTL, uintptr(fd), syscall.F_DUPFD_CLOEXEC, 0)
	if errno != 0 {
		return -1, errno
	}
	return int(own), nil
}

// sendFile sends up to size bytes of f to a non-blocking socket, and returns their number. It reports no error, because the
// read of the file or the write to the socket that follows runs into the same one.
func sendFile(socket int, f *os.File, offset, size int64) int64 {
	raw, err := f.SyscallConn()
	if err != nil {
		return 0
	}
	end := offset
	_ = raw.Control(func(fd uintptr) { _, _ = syscall.Sendfile(socket, int(fd), &end, int(size)) })
	return end - offset
}

func closeSocket(fd int) { _ = syscall.Close(fd) } // the engine still holds the connection, or has given it up
