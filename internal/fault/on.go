//go:build faults

package fault

import (
	"strings"
	"time"
)

// Enabled reports whether this build contains the injected bugs.
const Enabled = true

// At triggers the bug of point p if subject contains the point's name.
func At[T string | []byte](p Point, subject T) {
	if !strings.Contains(string(subject), string(p)) {
		return
	}
	reason := "injected fault: " + string(p)
	switch p {
	case Crash, Exit:
		go panic(reason) // no caller can recover a panic on another goroutine
		select {}
	case Hang:
		select {}
	case Spin:
		for {
			_ = time.Now()
		}
	}
	panic(reason)
}
