// Package recent retains a node's recent failed and slow requests in memory, and buffers live requests for tails.
//
// A [Log] implements proxy.RequestLog. It groups requests by route, pool and class. When the log is full, the largest
// group loses an older request, so a noisy route cannot push out the other routes, and a flood of 404 responses cannot
// push out the 502 responses of the same route. During a flood, the log retains only a sample and declines the other
// requests before their entries are built.
//
// The node that serves an admin API request sends a [Query] to every node and merges the results. A tail is a Query that
// is repeated: each call returns the requests that have matched since the previous call.
package recent

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/proxy"
)

// Log holds the recent requests and the live tails of one node. It is safe for concurrent use.
type Log struct {
	node  string
	quota *quota
	store store
	flush atomic.Bool // see Flush

	mu    sync.Mutex              // serializes changes to tails
	tails atomic.Pointer[[]*tail] // nil if there is no tail; the slice is never modified
}

var _ proxy.RequestLog = (*Log)(nil)

// New returns an empty Log for the node with the given id.
func New(node string) *Log {
	return &Log{node: node, quota: newQuota(), store: store{groups: map[groupKey]*group{}, unsaved: map[*proxy.Entry]bool{}}}
}

// Query is a request for the recent or live requests of a node. Nodes exchange it as JSON.
type Query struct {
	Filter Filter `json:"filter"`
	// Limit is the maximum number of recent requests to return. A tail ignores it.
	Limit int `json:"limit,omitempty"`
	// Tail, if not empty, is the unique id of a tail. The first query with an id starts the tail.
	Tail string `json:"tail,omitempty"`
	// End stops the tail.
	End bool `json:"end,omitempty"`
}

// Result is one node's response to a Query.
type Result struct {
	Node string `json:"node"`
	// Requests holds recent requests with the newest first, or the requests of a tail with the oldest first.
	Requests []api.Request `json:"requests"`
	// Dropped is the number of requests that a tail has lost since the previous query because its buffer was full.
	Dropped uint64 `json:"dropped,omitempty"`
	// Started reports whether this query started the tail, so that earlier requests were not buffered.
	Started bool `json:"started,omitempty"`
}

// ErrTooManyTails is returned by Log.Query if the node cannot start another tail.
var ErrTooManyTails = errors.New("the node has too many tails running; stop one and try again")

// Query returns the requests that q selects.
func (l *Log) Query(q Query) (Result, error) {
	out := Result{Node: l.node}
	var entries []*proxy.Entry
	switch {
	case !equalIfSet(q.Filter.Node, l.node):
	case q.Tail == "":
		entries = l.store.find(&q.Filter, q.Limit, time.Now())
	case q.End:
		l.endTail(q.Tail)
	default:
		t, started, err := l.renewTail(q.Tail, q.Filter)
		if err != nil {
			return out, err
		}
		out.Started = started
		entries, out.Dropped = t.take()
	}
	for _, e := range entries {
		out.Requests = append(out.Requests, requestOf(l.node, e))
	}
	return out, nil
}

// Wants implements proxy.RequestLog.
func (l *Log) Wants(e proxy.Entry) (retain, tail bool) {
	if key := keyOf(&e); key.class != proxy.ClassOK {
		retain = l.quota.allow(key, endOf(&e))
	}
	return retain, l.tailWants(&e)
}

// Retain implements proxy.RequestLog.
func (l *Log) Retain(e proxy.Entry) { l.store.add(shortened(e)) }

// endOf returns the time at which a request ended.
func endOf(e *proxy.Entry) time.Time { return e.Start.Add(e.Duration) }
