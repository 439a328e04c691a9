//go:build !linux

package files

import "os"

// openByWalking leaves every path to [policy.openByResolving].
func (*policy) openByWalking(string) (f *os.File, resolved string, err error) {
	return nil, "", errUndecided
}
