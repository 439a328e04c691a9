//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package disk

import (
	"fmt"
	"os"
	"syscall"
)

// CheckUser returns an error if dir belongs to another user, even if the caller is root.
// The node could not read the files that the caller would write there.
func CheckUser(dir string) error {
	st, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if sys, ok := st.Sys().(*syscall.Stat_t); ok && int(sys.Uid) != os.Geteuid() {
		return fmt.Errorf("%s belongs to user id %d, and lbnode runs as %d: run this as the user that the node runs as, such as with sudo -u '#%d'", dir, sys.Uid, os.Geteuid(), sys.Uid)
	}
	return nil
}
