package admission

import (
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/alternate"
)

// BenchmarkShared_cookieCheck counts a page load without cookies, while there is no flood.
func BenchmarkShared_cookieCheck(b *testing.B) {
	var c Check
	var cores [2]struct {
		place Place
		_     [128]byte
	}
	enter := func(core int) { cores[core].place = c.Enter(0, time.Second) }
	release := func(core int) { cores[core].place.Release(Answered, time.Second) }
	alternate.Run(b, enter, release)
}
