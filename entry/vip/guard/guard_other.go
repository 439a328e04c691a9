//go:build !linux

package guard

import (
	"errors"
	"io"
)

// Guard does nothing on this system, which holds no virtual addresses.
type Guard struct{}

// Start does nothing.
func Start(Config) *Guard { return &Guard{} }

// Close does nothing.
func (*Guard) Close() error { return nil }

// Run says that this system has no guards.
func Run(args []string, _ io.Reader, _ io.Writer) error {
	if _, err := parent(args); err != nil {
		return err
	}
	return errors.New("guard needs Linux")
}
