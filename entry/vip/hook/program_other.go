//go:build !unix

package hook

import (
	"context"
	"errors"
)

// program: this system holds no virtual addresses.
func program(string) run {
	return func(context.Context, ...string) error { return errors.ErrUnsupported }
}
