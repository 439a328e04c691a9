package action

import (
	"strings"
	"sync/atomic"
	"time"
)

// Handing a JWT to a worker goroutine costs about as much as checking its signature, so a new token is normally checked
// on the event loop. Any client can send forged tokens, so a failed check moves all checks to the workers for a while.
const (
	maxInlineToken = 4 << 10

	// After a failed check, tokens go to the workers for inlinePauseFactor times the duration of that check, within the
	// limits below. Forged tokens therefore use about 1 % of an event loop's time.
	inlinePauseFactor = 100
	minInlinePause    = 5 * time.Millisecond
	maxInlinePause    = time.Second
)

// mayCheckInline reports whether a token is fit for a check on an event loop. Base64 decoders skip line breaks, so with
// them one valid token has countless spellings that all miss the cache.
func mayCheckInline(token string) bool {
	return len(token) <= maxInlineToken && !strings.Contains(token, "\n") && !strings.Contains(token, "\r")
}

// inlineGate decides whether a token may be checked on an event loop. The zero value is open. It is safe for concurrent
// use.
type inlineGate struct {
	closedUntil atomic.Pointer[time.Time]
}

// try calls check unless the gate is closed, and reports whether check succeeded. If check fails or panics, the gate
// closes for a while, and the caller must repeat the check on a worker.
func (g *inlineGate) try(check func() bool) (ok bool) {
	start := time.Now()
	if until := g.closedUntil.Load(); until != nil && start.Before(*until) {
		return false
	}
	defer func() {
		if !ok {
			_ = recover() // the worker that repeats the check logs the panic
			until := time.Now().Add(min(max(inlinePauseFactor*time.Since(start), minInlinePause), maxInlinePause))
			g.closedUntil.Store(&until)
		}
	}()
	return check()
}
