package telemetry

import (
	"bytes"
	"context"
	"io"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

const (
	// logQueueSize is the number of bytes that may wait for the log's destination, enough for thousands of lines.
	logQueueSize = 1 << 20
	// recentLogSize is the number of bytes of the newest lines that are kept for WriteRecent.
	recentLogSize = 512 << 10
	// logPatience is how long Flush waits, and how long a write may take before the destination counts as blocked.
	logPatience = 2 * time.Second
)

// LogQueue is a writer for log lines that never blocks and never fails, so that a full or closed pipe cannot stop the
// code that logs. It drops the lines that do not fit in the queue or cannot be written, and logs their number once the
// destination works again. It is safe for concurrent use.
type LogQueue struct {
	out    io.Writer
	direct slog.Handler // writes to out, bypassing the queue

	mu         sync.Mutex
	lines      [][]byte
	size       int           // bytes that have not been written yet
	idle       chan struct{} // closed when the writing goroutine exits; nil if none is running
	writeBegan time.Time     // zero unless that goroutine is running
	dropped    uint64
	reported   uint64    // dropped lines that the log has reported
	firstDrop  time.Time // when the first unreported line was dropped
	recent     [][]byte  // the newest lines, whether or not they reached the destination
	recentSize int
}

// NewLogQueue returns a queue that writes to out. format is the log's format, as for [NewLogger].
func NewLogQueue(out io.Writer, format string) *LogQueue {
	return &LogQueue{out: out, direct: NewLogger(out, format, slog.LevelWarn).Handler()}
}

// QueueProcessLog returns a queue for the process's standard error. It also sends the output of package log there, and
// keeps a closed standard output or error from ending the process. The caller must flush the queue before exiting.
func QueueProcessLog(stderr io.Writer, format string) *LogQueue {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // unlike signal.Ignore, this does not affect child processes
	q := NewLogQueue(stderr, format)
	log.SetOutput(q)
	return q
}

// Write queues one line.
func (q *LogQueue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	line = bytes.Clone(line)
	q.remember(line)
	if q.size >= logQueueSize {
		q.drop()
		return len(line), nil
	}
	q.lines, q.size = append(q.lines, line), q.size+len(line)
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.drain() // Flush waits for this goroutine
	}
	return len(line), nil
}

// remember keeps a line for WriteRecent, and forgets the oldest lines to make room. q.mu must be held.
func (q *LogQueue) remember(line []byte) {
	q.recent, q.recentSize = append(q.recent, line), q.recentSize+len(line)
	for q.recentSize > recentLogSize {
		q.recentSize -= len(q.recent[0])
		q.recent[0], q.recent = nil, q.recent[1:]
	}
}

// WriteRecent writes the newest lines of the log to w.
func (q *LogQueue) WriteRecent(w io.Writer) error {
	q.mu.Lock()
	text := bytes.Join(q.recent, nil)
	q.mu.Unlock()
	_, err := w.Write(text)
	return err
}

// drop counts a lost line. q.mu must be held.
func (q *LogQueue) drop() {
	if q.dropped == q.reported {
		q.firstDrop = time.Now()
	}
	q.dropped++
}

// drain writes until the queue is empty. Each line is a separate write, because other processes may share the pipe.
func (q *LogQueue) drain() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.lines) > 0 {
		batch, works := q.lines, false
		gapFollows := q.dropped > q.reported
		q.lines = nil
		for _, line := range batch {
			works = q.attempt(func() error { _, err := q.out.Write(line); return err })
			if q.size -= len(line); !works {
				q.drop()
			}
		}
		if lost := q.dropped - q.reported; works && lost > 0 && (gapFollows || len(q.lines) == 0) {
			r := slog.NewRecord(time.Now(), slog.LevelWarn, "dropped log lines because the log's destination was blocked or failing", 0)
			r.AddAttrs(slog.Uint64("lines", lost), slog.Time("since", q.firstDrop))
			if q.attempt(func() error { return q.direct.Handle(context.Background(), r) }) {
				q.reported += lost
			}
		}
	}
	close(q.idle)
	q.idle, q.writeBegan = nil, time.Time{}
}

// attempt calls write with q.mu released, and reports whether it succeeded.
func (q *LogQueue) attempt(write func() error) bool {
	q.writeBegan = time.Now()
	q.mu.Unlock()
	defer q.mu.Lock()
	return write() == nil
}

// Flush waits until the queued lines have been written, but for at most two seconds. It does not wait for a write that
// has already been blocked for that long.
func (q *LogQueue) Flush() {
	q.mu.Lock()
	idle, blocked := q.idle, q.blocked()
	q.mu.Unlock()
	if idle == nil || blocked {
		return
	}
	select {
	case <-idle:
	case <-time.After(logPatience):
	}
}

func (q *LogQueue) blocked() bool {
	return !q.writeBegan.IsZero() && time.Since(q.writeBegan) >= logPatience
}

// Failing reports whether the destination is blocked or is losing lines, and since when.
func (q *LogQueue) Failing() (since time.Time, failing bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.blocked() {
		return q.writeBegan, true
	}
	return q.firstDrop, q.dropped > q.reported
}

// WriteMetrics implements [Source].
func (q *LogQueue) WriteMetrics(w *Writer) {
	q.mu.Lock()
	dropped := q.dropped
	q.mu.Unlock()
	if w.Single("lb_log_dropped_lines_total", "Log lines that were dropped because standard error was blocked or closed.", Counter) {
		w.Count(dropped)
	}
}
