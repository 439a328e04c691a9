package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
)

const (
	watchIdleTimeout = 3 * api.WatchHeartbeat // a stream that is silent for this long is considered dead
	watchPause       = time.Second            // the delay before all nodes are tried again
)

// errStopped means that the caller has broken out of the loop.
var errStopped = errors.New("stream stopped by the caller")

// eventStream reads server-sent events from one node at a time, and moves to the next node when the stream ends.
type eventStream struct {
	c    *Client
	path string
	name string // "watch" or "tail", for error messages
	at   int    // the index in URLs of the current node
}

// run calls follow once per node, in turn, and passes its errors to report. It returns when ctx is done, follow returns
// errStopped or a permanent error, or report returns false.
func (s *eventStream) run(ctx context.Context, follow func() error, report func(error) bool) {
	tooOld := 0                                 // the number of consecutive nodes that do not have the endpoint
	for short := 1; ctx.Err() == nil; short++ { // short counts consecutive streams that ended quickly
		began := time.Now()
		err := follow()
		if !predatesRequests(err) {
			tooOld = 0
		} else if tooOld++; tooOld < len(s.c.cfg.URLs) {
			err = nil
		}
		switch {
		case errors.Is(err, errStopped), ctx.Err() != nil:
			return
		case isPermanent(err):
			report(err)
			return
		case err != nil && !report(err):
			return
		}
		s.at = (s.at + 1) % len(s.c.cfg.URLs)
		if time.Since(began) > watchPause {
			short = 0
		} else if short%len(s.c.cfg.URLs) == 0 {
			pause(ctx, watchPause)
		}
	}
}

// isPermanent reports whether retrying after err is pointless, on any node.
func isPermanent(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Status >= 300 && e.Status < 500
}

// follow passes the current node's events and heartbeats to handle, until handle returns an error or the stream ends.
// It returns nil if the stream ended gracefully. lastID is the Last-Event-ID header, or "" for none.
func (s *eventStream) follow(ctx context.Context, q url.Values, lastID string, handle func(node string, e sseEvent) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	node := s.c.cfg.URLs[s.at]
	silent := time.AfterFunc(watchIdleTimeout, cancel)
	defer silent.Stop()
	ctx, stop := s.c.fallback(ctx, s.c.nodesFrom(s.at)[1:])
	defer stop()
	resp, err := s.open(ctx, node, q, lastID)
	if err != nil {
		if stop() >= 0 {
			return nil // the connection attempt was canceled because another node responded first
		}
		return err
	}
	defer resp.Body.Close()
	s.c.current.Store(int32(s.at))
	stream := newSSEReader(resp.Body)
	for {
		e, err := stream.next()
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = errors.New("the stream ended")
			}
			return s.failure(node, err)
		}
		silent.Reset(watchIdleTimeout)
		if e.name == api.EventEnd {
			return nil
		}
		if err := handle(node, e); err != nil {
			return err
		}
	}
}

// open requests the event stream from one node.
func (s *eventStream) open(ctx context.Context, node string, q url.Values, lastID string) (*http.Response, error) {
	k := call{c: s.c, r: Request{Method: http.MethodGet, Path: s.path, Query: q}}
	req, err := k.request(ctx, node)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", api.ContentEvents)
	if lastID != "" {
		req.Header.Set(api.HeaderLastEventID, lastID)
	}
	resp, err := s.c.http.Do(req)
	if err != nil {
		var u *url.Error
		if errors.As(err, &u) {
			err = u.Err
		}
		return nil, s.failure(node, err)
	}
	if resp.StatusCode == http.StatusOK && strings.HasPrefix(resp.Header.Get("Content-Type"), api.ContentEvents) {
		return resp, nil
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return nil, s.failure(node, err)
	}
	k.classify(&Response{Status: resp.StatusCode, Header: resp.Header, Body: body, Node: node})
	return nil, k.last
}

// failure returns the error for a broken stream.
func (s *eventStream) failure(node string, err error) error {
	return &Error{
		Method: http.MethodGet, Path: s.path, Node: node, kind: ErrUnreachable, cause: fmt.Errorf("%s: %w", node, err),
		Problem: api.Problem{Title: "Unreachable", Detail: "the " + s.name + " was interrupted"},
	}
}

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
