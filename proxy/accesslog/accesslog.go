// Package accesslog writes one JSON line for each finished request.
//
// A [Log] implements proxy.AccessLog and never blocks a request. The caller formats its line and adds it to a queue,
// which one goroutine writes out. If the queue is full, lines are dropped and counted. Requests can be sampled, but 5xx
// responses are always logged. [Log.Reopen] supports log rotation.
package accesslog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/proxy"
)

const (
	// flushPause is the shortest interval at which the writer drains the queue, so that requests share one wake-up and
	// one system call.
	flushPause = 2 * time.Millisecond
	// closeWait is how long Close waits for a blocked writer, such as a pipe without a reader.
	closeWait = 2 * time.Second
)

// Config configures a Log.
type Config struct {
	Node   string       // node id to include in each line
	Path   string       // file to append to; if empty, Out is used
	Out    io.Writer    // used if Path is empty
	Sample int          // log one in Sample requests; 1 logs all
	Logger *slog.Logger // receives errors from writing the access log
}

// Validate returns an error for the first invalid field.
func (c Config) Validate() error {
	switch {
	case c.Path == "" && c.Out == nil:
		return errors.New("accesslog: config: neither Path nor Out is set")
	case c.Sample < 1:
		return fmt.Errorf("accesslog: config: Sample must be at least 1, got %d", c.Sample)
	case c.Logger == nil:
		return errors.New("accesslog: config: Logger is nil")
	}
	return nil
}

// Log is an access log. It is safe for concurrent use.
type Log struct {
	cfg     Config
	seen    atomic.Uint64
	lines   atomic.Uint64
	dropped atomic.Uint64
	failed  atomic.Uint64

	queue  *queue
	reopen chan chan error
	done   chan struct{}

	// The writer goroutine owns these fields.
	out  output
	file *os.File // nil if Path is empty or could not be opened yet
}

var _ proxy.AccessLog = (*Log)(nil)

// New opens the log and starts its writer goroutine. If the disk is read-only, full or failing, the log drops its lines
// until the file can be opened.
func New(cfg Config) (*Log, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	l := &Log{cfg: cfg, queue: newQueue(runtime.GOMAXPROCS(0)), reopen: make(chan chan error), done: make(chan struct{})}
	if cfg.Path == "" {
		l.out.switchTo(cfg.Out)
	} else if err := l.open(); isDiskFault(err) {
		l.handleWriteError(err)
	} else if err != nil {
		return nil, err
	}
	go l.run() // Close waits for this goroutine
	return l, nil
}

// open opens Path and switches the output to it. On error the old file stays in use.
func (l *Log) open() error {
	f, err := openFile(l.cfg.Path)
	if err != nil {
		return fmt.Errorf("open access log: %w", err)
	}
	l.closeFile()
	l.file = f
	l.out.switchTo(f)
	return nil
}

// Wants implements proxy.AccessLog.
func (l *Log) Wants(status int) bool {
	if l.cfg.Sample == 1 || status >= 500 {
		return true
	}
	return l.seen.Add(1)%uint64(l.cfg.Sample) == 0
}

// Log implements proxy.AccessLog.
func (l *Log) Log(e proxy.Entry) {
	defer contain.Recover(l.cfg.Logger, "access log")
	line := appendEntry(make([]byte, 0, 1024), l.cfg.Node, &e)
	if !l.queue.add(line) {
		l.dropped.Add(1)
	}
}

// Reopen flushes the queued entries to the current file and opens Path again. It does nothing if the log has no file.
func (l *Log) Reopen() error {
	if l.cfg.Path == "" {
		return nil
	}
	answer := make(chan error, 1)
	select {
	case l.reopen <- answer:
		return <-answer
	case <-l.done:
		return nil
	}
}

// Counters returns the number of lines written, lines dropped because of a full queue or an error, and failed writes.
func (l *Log) Counters() (lines, dropped, failed uint64) {
	return l.lines.Load(), l.dropped.Load(), l.failed.Load()
}

// Close writes the queued entries and closes the file. If the writer is blocked, Close gives up after two seconds and
// returns an error.
func (l *Log) Close() error {
	l.queue.close()
	late := time.NewTimer(closeWait)
	defer late.Stop()
	select {
	case <-l.done:
		return nil
	case <-late.C:
		return errors.New("accesslog: timed out writing the log; the last lines may be lost")
	}
}

func (l *Log) run() {
	defer close(l.done)
	defer l.closeFile()
	for open := true; open; {
		select {
		case <-l.queue.ready:
			next := time.Now().Add(flushPause)
			open = l.queue.drain(l.write)
			time.Sleep(time.Until(next))
		case answer := <-l.reopen:
			open = l.queue.drain(l.write)
			answer <- l.open()
		}
	}
}

// write writes a block. If that fails, its lines are lost, and logging resumes once a full disk has space again.
func (l *Log) write(b *block) {
	defer contain.Recover(l.cfg.Logger, "access log")
	var err error
	if l.out.w == nil { // the file could not be opened at startup
		err = l.open()
	}
	rest := b.text
	if err == nil {
		rest, err = l.out.write(b.text)
	}
	lost := uint64(bytes.Count(rest, newline))
	l.lines.Add(b.lines - lost)
	if err != nil {
		l.dropped.Add(lost)
		l.handleWriteError(err)
	}
}

func (l *Log) closeFile() {
	if l.file == nil {
		return
	}
	if err := l.file.Close(); err != nil {
		l.handleWriteError(err)
	}
}

// handleWriteError counts a failed write, and logs the first one.
func (l *Log) handleWriteError(err error) {
	if l.failed.Add(1) == 1 {
		l.cfg.Logger.Error("cannot write the access log; further errors are only counted in lb_access_log_errors_total", "path", l.cfg.Path, "error", err)
	}
}
