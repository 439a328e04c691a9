package telemetry

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// brokenOutput blocks until open is closed, and then returns err if it is set.
type brokenOutput struct {
	bytes.Buffer
	open chan struct{}
	err  error
}

func (o *brokenOutput) Write(p []byte) (int, error) {
	if <-o.open; o.err != nil {
		return 0, o.err
	}
	return o.Buffer.Write(p)
}

func TestLogQueue_blocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &brokenOutput{open: make(chan struct{})}
		q := NewLogQueue(out, "json")
		const kept, lost = logQueueSize / 1024, 7
		var want strings.Builder
		for i := range kept + lost {
			line := fmt.Sprintf("%1023d\n", i)
			io.WriteString(q, line)
			if i < kept {
				want.WriteString(line)
			}
		}
		begun := time.Now()
		q.Flush()
		q.Flush()
		if took := time.Since(begun); took != logPatience {
			t.Errorf("flushing twice took %s of fake time, want %s", took, logPatience)
		}
		if _, failing := q.Failing(); !failing {
			t.Error("a blocked log is not reported")
		}
		close(out.open)
		synctest.Wait()
		notice, ok := strings.CutPrefix(out.String(), want.String())
		if !ok || !strings.Contains(notice, `"lines":7,`) || strings.Count(notice, "\n") != 1 {
			t.Errorf("the log ends with %q, want the queued lines in order and one notice", notice[max(len(notice)-200, 0):])
		}
		if _, failing := q.Failing(); failing {
			t.Error("the log is still reported as failing")
		}
	})
}

func TestLogQueue_writeErrors(t *testing.T) {
	out := &brokenOutput{open: make(chan struct{}), err: io.ErrClosedPipe}
	close(out.open)
	q := NewLogQueue(out, "text")
	log := NewLogger(q, "text", slog.LevelInfo)
	log.Info("first")
	log.Info("second")
	q.Flush()
	if _, failing := q.Failing(); !failing {
		t.Error("lost lines are not reported")
	}
	out.err = nil
	log.Info("third")
	q.Flush()
	if got := out.String(); !strings.Contains(got, "msg=third") || !strings.Contains(got, "lines=2 ") {
		t.Errorf("log = %q, want the third line and a notice about two", got)
	}
}

func TestLogQueue_writeRecent(t *testing.T) {
	q := NewLogQueue(io.Discard, "text")
	const kept, forgotten = recentLogSize / 1024, 7
	var want, got strings.Builder
	for i := range forgotten + kept {
		if fmt.Fprintf(q, "%1023d\n", i); i >= forgotten {
			fmt.Fprintf(&want, "%1023d\n", i)
		}
	}
	q.Flush()
	if err := q.WriteRecent(&got); err != nil || got.String() != want.String() {
		t.Errorf("WriteRecent wrote %d bytes, %v; want the newest %d bytes", got.Len(), err, want.Len())
	}
}
