package contain

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Attributes of the log record that reports a panic.
const (
	taskKey  = "task"
	panicKey = "panic"
)

// logInterval is the minimum time between two logged panics of one task. Clients may trigger thousands per second.
const logInterval = time.Second

// Tally counts the panics that are reported to a logger. The zero value is ready to use.
type Tally struct {
	mu     sync.Mutex
	latest Report
	logged map[string]time.Time // by task
}

// Report describes the latest panic.
type Report struct {
	Task, Value string
	At          time.Time
	Count       int // number of panics so far
}

// Latest returns the latest panic, or the zero Report if there was none.
func (t *Tally) Latest() Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.latest
}

// Watch returns a logger that writes to log and counts each error record that has a "panic" attribute. It writes at
// most one such record per task and second.
func (t *Tally) Watch(log *slog.Logger) *slog.Logger { return slog.New(tallyHandler{log.Handler(), t}) }

// add counts a panic and reports whether to log it.
func (t *Tally) add(r Report) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.Count = t.latest.Count + 1
	t.latest = r
	if r.At.Sub(t.logged[r.Task]) < logInterval {
		return false
	}
	if t.logged == nil {
		t.logged = map[string]time.Time{}
	}
	t.logged[r.Task] = r.At
	return true
}

type tallyHandler struct {
	slog.Handler
	tally *Tally
}

func (h tallyHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelError {
		return h.Handler.Handle(ctx, r)
	}
	report, found := Report{Task: r.Message, At: r.Time}, false
	for a := range r.Attrs {
		switch a.Key {
		case taskKey:
			report.Task = a.Value.String()
		case panicKey:
			report.Value, found = a.Value.String(), true
		}
	}
	if found && !h.tally.add(report) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h tallyHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return tallyHandler{h.Handler.WithAttrs(attrs), h.tally}
}

func (h tallyHandler) WithGroup(name string) slog.Handler {
	return tallyHandler{h.Handler.WithGroup(name), h.tally}
}
