//go:build !linux

package files

import (
	"errors"
	"os"
)

func dupSocket(int) (int, error)                 { return -1, errors.ErrUnsupported }
func sendFile(int, *os.File, int64, int64) int64 { return 0 }
func closeSocket(int)                            {}
