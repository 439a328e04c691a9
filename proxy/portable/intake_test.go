package portable

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/lbnode/lbnode/internal/bubble"
)

// TestIntake reads a body twice: what fits is there again, also when its end comes by itself.
func TestIntake(t *testing.T) {
	t.Parallel()
	buffers := sync.Pool{New: func() any { b := make([]byte, 3); return &b }}
	for body, again := range map[string]bool{"": true, "a": true, "abcd": true, "abcde": false} {
		b := &requestBody{in: &intake{src: strings.NewReader(body), buffers: &buffers, limit: 4}}
		for try := range 2 {
			got, err := io.ReadAll(&attemptBody{b: b, closed: make(chan struct{})})
			if ok := err == nil && string(got) == body; ok != (try == 0 || again) {
				t.Errorf("%q, attempt %d: %q, %v", body, try, got, err)
			}
		}
		if b.in.intact() != again {
			t.Errorf("%q: intact() = %t, want %t", body, !again, again)
		}
	}
}

type readerFunc func() error

func (f readerFunc) Read([]byte) (int, error) { return 0, f() }

// TestRequestBody_failure has the request's context end before the reader hears why, as net/http does it: the client has not gone, it is to
// get an answer.
func TestRequestBody_failure(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		returns := make(chan struct{})
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", readerFunc(func() error {
			cancel()
			<-returns
			return os.ErrDeadlineExceeded
		}))
		r.ContentLength = 5
		b := newRequestBody(r, http.NewResponseController(httptest.NewRecorder()), 0, 0)
		b.in = &intake{src: b, buffers: &sync.Pool{New: func() any { p := make([]byte, 3); return &p }}}
		if _, _, err := b.in.from(0, nil); err != nil {
			t.Fatal(err)
		}
		<-ctx.Done()
		found := make(chan error)
		go func() { found <- b.failure() }()
		synctest.Wait() // until it waits for the read
		close(returns)
		if err := <-found; !errors.Is(err, os.ErrDeadlineExceeded) || !b.timedOut() || !b.broken() {
			t.Errorf("failure() = %v, want what the read fails with", err)
		}
	})
}
