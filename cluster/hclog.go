package cluster

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// hclogger adapts slog to the logger interface that Raft uses. Without a quorum, Raft repeats the same messages several
// times per second. Repeated messages are therefore rate limited with exponential backoff, and the next line that is
// logged reports how many were suppressed.
type hclogger struct {
	log   *slog.Logger
	name  string
	args  []any
	limit *logLimit
}

const (
	repeatAfter    = 10 * time.Second // initial interval between identical messages; doubles while they keep coming
	maxRepeatAfter = 5 * time.Minute
)

type logLimit struct {
	mu   sync.Mutex
	seen map[string]*logSeen
}

type logSeen struct {
	at         time.Time
	interval   time.Duration // minimum time before the same message is logged again
	suppressed int
}

// allow reports whether a message with this key may be logged now, and how many such messages were suppressed since the
// last one.
func (l *logLimit) allow(key string, now time.Time) (ok bool, left int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.seen[key]
	if s == nil {
		if len(l.seen) > 1000 { // bound the map's size; it normally has only a few dozen keys
			clear(l.seen)
		}
		l.seen[key] = &logSeen{at: now, interval: repeatAfter}
		return true, 0
	}
	if now.Sub(s.at) < s.interval {
		s.suppressed++
		return false, 0
	}
	left, next := s.suppressed, repeatAfter
	if left > 0 && now.Sub(s.at) < 2*s.interval { // the message is still repeating, so lengthen the interval between log lines
		next = min(2*s.interval, maxRepeatAfter)
	}
	*s = logSeen{at: now, interval: next}
	return true, left
}

func newHCLog(l *slog.Logger) hclog.Logger {
	return &hclogger{log: l, limit: &logLimit{seen: make(map[string]*logSeen)}}
}

func slogLevel(l hclog.Level) slog.Level {
	switch l {
	case hclog.Error:
		return slog.LevelError
	case hclog.Warn:
		return slog.LevelWarn
	case hclog.Info:
		return slog.LevelInfo
	}
	return slog.LevelDebug
}

// isRoutine reports whether a Raft message describes normal operation and belongs at the debug level.
func isRoutine(msg string, args []any) bool {
	switch msg {
	case "failed to get previous log": // normal if a follower is catching up or learns a commit index before its entries
		return true
	case "initial configuration", "pre-vote successful, starting election", "entering leader state": // other log lines report the same events
		return true
	case "heartbeat timeout reached, starting election": // normal right after startup, when the node has not had a leader yet
		i := slices.Index(args, any("last-leader-id"))
		return i >= 0 && i+1 < len(args) && fmt.Sprint(args[i+1]) == ""
	}
	return false
}

func (h *hclogger) emit(level slog.Level, msg string, args []any) {
	ctx := context.Background()
	if isRoutine(msg, args) {
		level = slog.LevelDebug
	}
	if !h.log.Enabled(ctx, level) {
		return
	}
	all := append(h.args[:len(h.args):len(h.args)], args...)
	attrs := make([]any, len(all), len(all)+2)
	limitKey := msg
	for i, a := range all {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			a = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
		if i%2 == 0 {
			a = strings.ReplaceAll(fmt.Sprint(a), "-", "_")
		} else if k := attrs[i-1]; level < slog.LevelWarn || k == "peer" || k == "target" || k == "server_id" {
			limitKey += fmt.Sprint(a) // rate limit warnings and errors per peer, and other messages per set of attributes
		}
		attrs[i] = a
	}
	if level >= slog.LevelInfo {
		ok, left := h.limit.allow(limitKey, time.Now())
		if !ok {
			return
		}
		if left > 0 {
			attrs = append(attrs, "left_out", left)
		}
	}
	h.log.Log(ctx, level, msg, attrs...)
}

func (h *hclogger) Log(level hclog.Level, msg string, args ...any) {
	h.emit(slogLevel(level), msg, args)
}
func (h *hclogger) Trace(msg string, args ...any) { h.emit(slog.LevelDebug-4, msg, args) }
func (h *hclogger) Debug(msg string, args ...any) { h.emit(slog.LevelDebug, msg, args) }
func (h *hclogger) Info(msg string, args ...any)  { h.emit(slog.LevelInfo, msg, args) }
func (h *hclogger) Warn(msg string, args ...any)  { h.emit(slog.LevelWarn, msg, args) }
func (h *hclogger) Error(msg string, args ...any) { h.emit(slog.LevelError, msg, args) }

func (h *hclogger) enabled(l slog.Level) bool { return h.log.Enabled(context.Background(), l) }
func (h *hclogger) IsTrace() bool             { return h.enabled(slog.LevelDebug - 4) }
func (h *hclogger) IsDebug() bool             { return h.enabled(slog.LevelDebug) }
func (h *hclogger) IsInfo() bool              { return h.enabled(slog.LevelInfo) }
func (h *hclogger) IsWarn() bool              { return h.enabled(slog.LevelWarn) }
func (h *hclogger) IsError() bool             { return h.enabled(slog.LevelError) }
func (h *hclogger) ImpliedArgs() []any        { return h.args }
func (h *hclogger) Name() string              { return h.name }
func (h *hclogger) SetLevel(hclog.Level)      {}

func (h *hclogger) GetLevel() hclog.Level {
	switch {
	case h.IsDebug():
		return hclog.Debug
	case h.IsInfo():
		return hclog.Info
	case h.IsWarn():
		return hclog.Warn
	}
	return hclog.Error
}

func (h *hclogger) With(args ...any) hclog.Logger {
	c := *h
	c.args = append(h.args[:len(h.args):len(h.args)], args...)
	return &c
}

func (h *hclogger) Named(name string) hclog.Logger {
	if h.name != "" {
		name = h.name + "." + name
	}
	return h.ResetNamed(name)
}

func (h *hclogger) ResetNamed(name string) hclog.Logger {
	c := *h
	c.name = name
	return &c
}

func (h *hclogger) StandardWriter(*hclog.StandardLoggerOptions) io.Writer {
	return slog.NewLogLogger(h.log.Handler(), slog.LevelInfo).Writer()
}

func (h *hclogger) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return slog.NewLogLogger(h.log.Handler(), slog.LevelInfo)
}
