//go:build !faults

package fault

// Enabled reports whether this build contains the injected bugs.
const Enabled = false

// At does nothing in this build.
func At[T string | []byte](Point, T) {}
