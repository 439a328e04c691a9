// Package contain keeps a panic from ending the process, so that a bug costs one task instead of all traffic.
//
// [Call] turns a panic into an error. [Run] and [Recover] log it, and [Restart] also runs the task again. A panic is
// reported as an error record with the attributes "panic" and "stack", so a component needs only its logger. A [Tally]
// on that logger counts the reports.
//
// A panic is contained only on the goroutine on which it occurs. Code that may panic must release its mutexes with
// defer, and must cancel its goroutines before a deferred call waits for them.
package contain

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"
)

// Panic is a recovered panic.
type Panic struct{ Value, Stack string }

// Error implements error.
func (p *Panic) Error() string { return "panic: " + p.Value }

// New returns the Panic for a result of recover. It must be called while the deferred function is running.
func New(recovered any) *Panic { return &Panic{fmt.Sprint(recovered), string(debug.Stack())} }

// Log reports the panic. task is a constant that names the work that failed.
func (p *Panic) Log(log *slog.Logger, task string) {
	log.Error("recovered from a panic, which is a bug in lbnode; please report it", taskKey, task, panicKey, p.Value, "stack", p.Stack)
}

// Call calls f and returns its panic, or nil.
func Call(f func()) (p *Panic) {
	defer func() {
		if r := recover(); r != nil {
			p = New(r)
		}
	}()
	f()
	return nil
}

// Recover stops a panic and logs it. It must be deferred directly.
func Recover(log *slog.Logger, task string) {
	if r := recover(); r != nil {
		New(r).Log(log, task)
	}
}

// Run calls f, and reports whether it returned. If f panics, Run logs the panic.
func Run(log *slog.Logger, task string, f func()) (ok bool) {
	defer Recover(log, task)
	f()
	return true
}

// Err calls f and returns its error. If f panics, Err logs the panic and returns it.
func Err(log *slog.Logger, task string, f func() error) (err error) {
	if p := Call(func() { err = f() }); p != nil {
		p.Log(log, task)
		return p
	}
	return err
}

// Limits of the delay before a restart.
const (
	minDelay = 100 * time.Millisecond
	maxDelay = 30 * time.Second
)

// Restart calls f until it returns without a panic or ctx is done. The delay doubles with each consecutive panic. Each
// call gets its own context, which is canceled when the call ends.
func Restart(ctx context.Context, log *slog.Logger, task string, f func(context.Context)) {
	for delay := minDelay; ; delay = min(2*delay, maxDelay) {
		attempt, cancel := context.WithCancel(ctx)
		begun := time.Now()
		ok := Run(log, task, func() { f(attempt) })
		cancel()
		if ok {
			return
		}
		if time.Since(begun) > maxDelay {
			delay = minDelay
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return
		}
	}
}
