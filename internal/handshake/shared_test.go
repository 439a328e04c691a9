package handshake

import (
	"slices"
	"testing"

	"github.com/lbnode/lbnode/test/alternate"
)

// BenchmarkShared_handshake passes the Limiter like a handshake that reads and writes three times each.
func BenchmarkShared_handshake(b *testing.B) {
	l := newLimiter(16)
	check := func(err error) {
		if err != nil {
			b.Error(err)
		}
	}
	enter := func(int) { check(l.entry.enter(b.Context(), client{})) }
	leave := func(int) { l.entry.leave() }
	take := func(int) { check(l.takeToken(b.Context())) }
	release := func(int) { l.returnToken() }
	steps := slices.Repeat([]alternate.Step{take, release}, 6)
	alternate.Run(b, append(steps, enter, leave)...)
}
