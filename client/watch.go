package client

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"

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

// Watch yields events until the caller breaks out of the loop or ctx is done. If a node fails, Watch resumes on the
// next node without losing or repeating a change.
//
// The iteration continues after a temporary error, such as no node being reachable, and ends after any other error. An
// error with the code api.CodeCompacted means that the history no longer includes the watch's position. In that case,
// reload all objects and watch from the index of that read.
func (c *Client) Watch(ctx context.Context, o WatchOptions) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		w := watcher{yield: yield}
		if o.From != nil {
			w.index, w.hasIndex = *o.From, true
		}
		q := url.Values{}
		if len(o.Types) > 0 {
			q.Set("types", strings.Join(o.Types, ","))
		}
		if len(o.Kinds) > 0 {
			q.Set("kinds", strings.Join(o.Kinds, ","))
		}
		s := eventStream{c: c, path: "/watch", name: "watch", at: int(c.current.Load())}
		s.run(ctx, func() error { return s.follow(ctx, q, w.lastID(), w.handle) }, func(err error) bool { return yield(Event{}, err) })
	}
}

// watcher holds the position of a watch as it moves between nodes.
type watcher struct {
	yield    func(Event, error) bool
	index    uint64 // the log index to resume after
	hasIndex bool   // whether the index field is valid
}

// lastID returns the Last-Event-ID header that resumes the watch, or "" if the watch has no position yet.
func (w *watcher) lastID() string {
	if !w.hasIndex {
		return ""
	}
	return strconv.FormatUint(w.index, 10)
}

// handle records the position of an event and yields the event.
func (w *watcher) handle(node string, e sseEvent) error {
	if e.hasID {
		w.index, w.hasIndex = e.id, true
	}
	switch {
	case e.name == api.EventCompacted:
		return w.compacted(node, e.data)
	case e.name != "" && !w.yield(Event{Name: e.name, Index: w.index, Data: json.RawMessage(e.data), Node: node}, nil):
		return errStopped
	}
	return nil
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
