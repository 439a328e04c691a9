package accesslog

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// openFile opens a log for appending. It asks to create the file only if it is missing, because such a call blocks on a
// frozen file system.
func openFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o640)
	}
	return f, err
}

// isDiskFault reports whether err is caused by the disk's condition and not by a wrong path.
func isDiskFault(err error) bool {
	return errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EIO)
}
