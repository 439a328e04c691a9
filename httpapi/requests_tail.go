package httpapi

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/proxy/recent"
)

// tailInterval is how often a tail collects the requests that the nodes have buffered for it.
const tailInterval = 250 * time.Millisecond

// tailRequests handles GET /requests/tail.
func tailRequests(c *call) (response, error) {
	f, err := c.requestFilter()
	if err != nil {
		return response{}, err
	}
	if c.r.Method == http.MethodHead {
		return response{header: http.Header{"Content-Type": {api.ContentEvents}}}, nil
	}
	if !c.s.streams.enter() {
		return response{}, &failure{status: http.StatusServiceUnavailable, code: api.CodeBusy, detail: c.s.streams.rejectionReason()}
	}
	t := &requestTail{c: c, query: recent.Query{Filter: f, Tail: newUUID()}}
	results, missing := c.queryRequests(t.query)
	if len(results) == 0 {
		t.end()
		if len(missing) == 0 {
			return response{}, unknownNodeParam(f.Node)
		}
		return response{}, &failure{status: http.StatusServiceUnavailable, code: api.CodeBusy, detail: "no node can start the tail: " + missing[0].Reason}
	}
	start := api.TailStart{Node: c.s.cfg.NodeID, Nodes: []string{}, Redacted: !c.caller.seesClients()}
	for _, r := range results {
		start.Nodes = append(start.Nodes, r.Node)
	}
	return response{stream: func() {
		defer t.end()
		t.stream(append([]event{{name: api.EventStart, data: start}}, t.eventsOf(results, missing)...))
	}}, nil
}

// requestTail streams the live requests of all nodes to one client.
type requestTail struct {
	c       *call
	query   recent.Query
	missing []api.MissingNode // the missing nodes that were last reported to the client
}

// stream writes the given events, and then new events until the client disconnects or loses access, or the node stops.
// While a slow client blocks the stream, the nodes drop requests and count them.
func (t *requestTail) stream(events []event) {
	c, ctx := t.c, t.c.r.Context()
	out := &eventWriter{w: c.w, ctl: http.NewResponseController(c.w), noIDs: true}
	c.setReadDeadline(time.Time{})
	poll, beat := time.NewTicker(tailInterval), time.NewTicker(api.WatchHeartbeat)
	defer poll.Stop()
	defer beat.Stop()
	for last := false; ; {
		if err := out.send(events...); err != nil || last {
			c.s.cfg.Logger.LogAttrs(ctx, slog.LevelDebug, "tail ended", slog.Any("error", err))
			return
		}
		select {
		case <-poll.C:
			events = t.eventsOf(t.poll())
		case <-beat.C:
			events = []event{{}}
		case <-c.s.streams.done:
			events, last = endEvent("this node is shutting down; reconnect to another node"), true
		case <-ctx.Done():
		}
		if err := c.s.revoked(c.r, c.caller); err != nil {
			events, last = endEvent(revocationText(err)), true
		} else if ctx.Err() != nil {
			return
		}
	}
}

// poll collects the requests that the nodes have buffered. A node that had to start the tail again, because the node
// restarted or the lease expired, is reported as missing for this poll.
func (t *requestTail) poll() ([]recent.Result, []api.MissingNode) {
	results, missing := t.c.queryRequests(t.query)
	for _, r := range results {
		if r.Started && !slices.ContainsFunc(t.missing, func(m api.MissingNode) bool { return m.Node == r.Node }) {
			missing = append(missing, api.MissingNode{Node: r.Node, Reason: "the node has just started, or the tail was read too slowly"})
		}
	}
	return results, missing
}

func endEvent(reason string) []event {
	return []event{{name: api.EventEnd, data: api.WatchEnd{Reason: reason}}}
}

// eventsOf converts the results of one query to events.
func (t *requestTail) eventsOf(results []recent.Result, missing []api.MissingNode) (events []event) {
	if !slices.Equal(missing, t.missing) {
		t.missing = missing
		events = append(events, event{name: api.EventMissing, data: api.TailMissing{Missing: append([]api.MissingNode{}, missing...)}})
	}
	for _, r := range t.c.caller.mergeRequests(results) {
		events = append(events, event{name: api.EventRequest, data: r})
	}
	for _, r := range results {
		if r.Dropped > 0 {
			events = append(events, event{name: api.EventDropped, data: api.TailDropped{Node: r.Node, Count: r.Dropped}})
		}
	}
	return events
}

// end stops the tail on all nodes. A node that cannot be reached stops the tail when its lease expires.
func (t *requestTail) end() {
	defer t.c.s.streams.leave()
	t.c.s.cfg.Requests.Query(context.WithoutCancel(t.c.r.Context()), recent.Query{Tail: t.query.Tail, End: true})
}
