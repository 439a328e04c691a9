//go:build !linux

package disk

import (
	"errors"
	"os"
)

// freeSpace always fails, because measuring free disk space is not supported on this system. The reserve file is
// therefore never deleted.
func freeSpace(string) (int64, error) { return 0, errors.ErrUnsupported }

func preallocate(*os.File, int64) error { return errors.ErrUnsupported }
