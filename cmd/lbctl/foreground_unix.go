//go:build unix

package main

import (
	"os"

	"golang.org/x/sys/unix"
)

// inForeground says whether this process may read the terminal. One in the background, as under timeout(1), would be stopped.
func inForeground(terminal *os.File) bool {
	group, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	own, _ := unix.Getpgid(0) // a process always has one
	return err == nil && group == own
}
