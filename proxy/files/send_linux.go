package files

import (
	"os"

	"golang.org/x/sys/unix"
)

func dupSocket(fd int) (int, error) { return unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0) }

// sendFile sends up to size bytes of f to a non-blocking socket, and returns their number. It reports no error, because the
// read of the file or the write to the socket that follows runs into the same one.
func sendFile(socket int, f *os.File, offset, size int64) int64 {
	raw, err := f.SyscallConn()
	if err != nil {
		return 0
	}
	end := offset
	_ = raw.Control(func(fd uintptr) { _, _ = unix.Sendfile(socket, int(fd), &end, int(size)) })
	return end - offset
}

func closeSocket(fd int) { _ = unix.Close(fd) } // the engine still holds the connection, or has given it up
