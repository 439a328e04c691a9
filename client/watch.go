package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
)

// WatchOptions selects the events and the starting point of a watch.
type WatchOptions struct {
	From  *uint64  // start after this log index; nil starts with new events
	Types []string // api.WatchConfig, api.WatchState, or both if empty
	Kinds []string // the object kinds to report; empty means all
}

// Event is one event of a watch.
type Event struct {
	Name  string          // one of the api.Event constants
	Index uint64          // the log index to pass as WatchOptions.From to resume after this event
	Data  json.RawMessage // the payload, whose type depends on Name
	Node  string          // the URL of the node that sent the event
}

const (
	watchIdleTimeout = 3 * api.WatchHeartbeat // a stream that is silent for this long is considered dead
	watchPause       = time.Second            // the delay before all nodes are tried again
)

// Watch yields events until the caller breaks out of the loop or ctx is done. If a node fails, Watch resumes on the
// next node without losing or repeating a change.
//
// The iteration continues after a temporary error, such as no node being reachable, and ends after any other error. An
// error with the code api.CodeCompacted means that the history no longer includes the watch's position. In that case,
// reload all objects and watch from the index of that read.
func (c *Client) Watch(ctx context.Context, o WatchOptions) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		w := watcher{c: c, o: o, yield: yield, at: int(c.current.Load())}
		if o.From != nil {
			w.index, w.hasIndex = *o.From, true
		}
		for short := 1; ctx.Err() == nil; short++ { // short counts consecutive streams that ended quickly
			began := time.Now()
			err := w.follow(ctx)
			switch {
			case errors.Is(err, errStopped), ctx.Err() != nil:
				return
			case isPermanent(err):
				yield(Event{}, err)
				return
			case err != nil && !yield(Event{}, err):
				return
			}
			w.at = (w.at + 1) % len(c.cfg.URLs)
			if time.Since(began) > watchPause {
				short = 0
			} else if short%len(c.cfg.URLs) == 0 {
				pause(ctx, watchPause)
			}
		}
	}
}

// errStopped means that the caller has broken out of the loop.
var errStopped = errors.New("watch stopped by the caller")

// watcher holds the state of a watch as it moves between nodes.
type watcher struct {
	c        *Client
	o        WatchOptions
	yield    func(Event, error) bool
	at       int    // the index in URLs of the current node
	index    uint64 // the log index to resume after
	hasIndex bool   // whether the index field is valid
}

// isPermanent reports whether retrying after err is pointless, on any node.
func isPermanent(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Status >= 300 && e.Status < 500
}

// follow reads one node's stream until it ends. It returns nil if the stream ended gracefully.
func (w *watcher) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	node := w.c.cfg.URLs[w.at]
	silent := time.AfterFunc(watchIdleTimeout, cancel)
	defer silent.Stop()
	ctx, stop := w.c.fallback(ctx, w.c.nodesFrom(w.at)[1:])
	defer stop()
	resp, err := w.open(ctx, node)
	if err != nil {
		if stop() >= 0 {
			return nil // the connection attempt was canceled because another node responded first
		}
		return err
	}
	defer resp.Body.Close()
	w.c.current.Store(int32(w.at))
	stream := newSSEReader(resp.Body)
	for {
		e, err := stream.next()
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = errors.New("the stream ended")
			}
			return w.failure(node, err)
		}
		silent.Reset(watchIdleTimeout)
		if e.hasID {
			w.index, w.hasIndex = e.id, true
		}
		switch e.name {
		case "":
			continue
		case api.EventCompacted:
			return w.compacted(node, e.data)
		case api.EventEnd:
			return nil
		}
		if !w.yield(Event{Name: e.name, Index: w.index, Data: json.RawMessage(e.data), Node: node}, nil) {
			return errStopped
		}
	}
}

// open requests the event stream from one node.
func (w *watcher) open(ctx context.Context, node string) (*http.Response, error) {
	q := url.Values{}
	if len(w.o.Types) > 0 {
		q.Set("types", strings.Join(w.o.Types, ","))
	}
	if len(w.o.Kinds) > 0 {
		q.Set("kinds", strings.Join(w.o.Kinds, ","))
	}
	k := call{c: w.c, r: Request{Method: http.MethodGet, Path: "/watch", Query: q}}
	req, err := k.request(ctx, node)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", api.ContentEvents)
	if w.hasIndex {
		req.Header.Set(api.HeaderLastEventID, strconv.FormatUint(w.index, 10))
	}
	resp, err := w.c.http.Do(req)
	if err != nil {
		var u *url.Error
		if errors.As(err, &u) {
			err = u.Err
		}
		return nil, w.failure(node, err)
	}
	if resp.StatusCode == http.StatusOK && strings.HasPrefix(resp.Header.Get("Content-Type"), api.ContentEvents) {
		return resp, nil
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return nil, w.failure(node, err)
	}
	k.classify(&Response{Status: resp.StatusCode, Header: resp.Header, Body: body, Node: node})
	return nil, k.last
}

// failure returns the error for a broken stream.
func (w *watcher) failure(node string, err error) error {
	return &Error{
		Method: http.MethodGet, Path: "/watch", Node: node, kind: ErrUnreachable, cause: fmt.Errorf("%s: %w", node, err),
		Problem: api.Problem{Title: "Unreachable", Detail: "the watch was interrupted"},
	}
}

// compacted converts a "compacted" event, which means that the watch's position is no longer in the history, to an
// Error with status 410 (Gone).
func (w *watcher) compacted(node, data string) error {
	e := &Error{Method: http.MethodGet, Path: "/watch", Node: node, Status: http.StatusGone, Problem: api.Problem{Code: api.CodeCompacted}}
	if err := json.Unmarshal([]byte(data), &e.Problem); err != nil {
		e.Problem.Detail = "the watch cannot resume because its position is no longer in the history"
	}
	return e
}

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
