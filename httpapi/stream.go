package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
)

const (
	maxStreams         = 1000             // the maximum number of open watches per node
	streamWriteTimeout = 20 * time.Second // the write timeout for a batch of events
	eventsPerDeadline  = 256              // the number of events after which the write deadline is extended
)

// streams counts the open watches and ends them when the node stops.
type streams struct {
	mu     sync.Mutex
	open   int
	closed bool
	done   chan struct{} // closed when the node starts to shut down
	idle   chan struct{} // closed once the node is stopping and no watch is open
}

func newStreams() *streams { return &streams{done: make(chan struct{}), idle: make(chan struct{})} }

func (s *streams) enter() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.open >= maxStreams {
		return false
	}
	s.open++
	return true
}

func (s *streams) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open--; s.closed && s.open == 0 {
		close(s.idle)
	}
}

func (s *streams) rejectionReason() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return "this node is shutting down; use another node"
	}
	return fmt.Sprintf("this node already has %d open watches; use another node", s.open)
}

// EndStreams asks the client of every open watch to reconnect to another node, and rejects new watches. It returns when
// all watches have ended or ctx is done. It may be called more than once.
func (s *Server) EndStreams(ctx context.Context) {
	st := s.streams
	st.mu.Lock()
	if !st.closed {
		st.closed = true
		close(st.done)
		if st.open == 0 {
			close(st.idle)
		}
	}
	st.mu.Unlock()
	select {
	case <-st.idle:
	case <-ctx.Done():
	}
}

// streamEvents writes events until the client disconnects, loses access or falls too far behind, or the node stops. It
// derives events from immutable state snapshots and queues nothing, so a slow client cannot delay others.
func (c *call) streamEvents(f watchFilter, from uint64) {
	ctx, cancel := context.WithCancel(c.r.Context())
	defer cancel()
	out := &eventWriter{w: c.w, ctl: http.NewResponseController(c.w)}
	c.setReadDeadline(time.Time{})
	views := c.s.cfg.Store.Watch(ctx)
	beat := time.NewTicker(api.WatchHeartbeat)
	defer beat.Stop()
	err := out.send(event{api.EventStart, from, api.WatchStart{Node: c.s.cfg.NodeID, From: from}})
	for err == nil {
		select {
		case v := <-views: // v is nil once ctx is done
			if revoked := c.s.revoked(c.r, c.caller); revoked != nil {
				// End the stream so that the client reconnects. It then gets either a 401 or a stream that is filtered
				// for its new role.
				_ = out.send(event{api.EventEnd, 0, api.WatchEnd{Reason: revocationText(revoked)}}) // the stream ends even if the write fails
				return
			}
			if v == nil {
				return
			}
			events, reaches := eventsAfter(v, from, f)
			if !reaches {
				_ = out.send(event{api.EventCompacted, 0, completeProblem(problemOf(compacted(v, from), false), c.w.Header())}) // the stream ends even if the write fails
				return
			}
			err = out.send(events...)
			from = max(from, v.Index)
		case <-beat.C:
			err = out.send(event{index: from})
		case <-c.s.streams.done:
			_ = out.send(event{api.EventEnd, 0, api.WatchEnd{Reason: "this node is shutting down; reconnect to another node"}}) // the stream ends even if the write fails
			return
		}
	}
	c.s.cfg.Logger.LogAttrs(ctx, slog.LevelDebug, "watch ended", slog.Any("error", err), slog.Uint64("index", from))
}

// eventWriter writes server-sent events.
type eventWriter struct {
	w     http.ResponseWriter
	ctl   *http.ResponseController
	buf   bytes.Buffer
	noIDs bool // omit event IDs, because the stream cannot be resumed
}

// send writes and flushes events. If several events have the same index, only the last one gets an ID, so a client that
// resumes after that ID has seen all of them.
func (o *eventWriter) send(events ...event) error {
	for i, e := range events {
		o.buf.Reset()
		last := i+1 == len(events) || events[i+1].index != e.index
		if err := e.encode(&o.buf, last && !o.noIDs && e.name != api.EventEnd && e.name != api.EventCompacted); err != nil {
			return err
		}
		if i%eventsPerDeadline == 0 {
			_ = o.ctl.SetWriteDeadline(time.Now().Add(streamWriteTimeout)) // not every ResponseWriter supports deadlines
		}
		if _, err := o.w.Write(o.buf.Bytes()); err != nil {
			return err
		}
	}
	if len(events) == 0 {
		return nil
	}
	return o.ctl.Flush()
}

// encode writes e in the event stream format: https://html.spec.whatwg.org/multipage/server-sent-events.html. The JSON
// data contains no newlines, so it fits in one data field.
func (e event) encode(buf *bytes.Buffer, id bool) error {
	if e.name == "" {
		buf.WriteString(": heartbeat\n") // an SSE comment, which updates the client's last event ID without firing an event
	} else {
		fmt.Fprintf(buf, "event: %s\n", e.name)
	}
	if id {
		fmt.Fprintf(buf, "id: %d\n", e.index)
	}
	if e.data != nil {
		buf.WriteString("data: ")
		enc := json.NewEncoder(buf)
		enc.SetEscapeHTML(false)
		if err := enc.Encode(e.data); err != nil { // Encode appends the newline
			return fmt.Errorf("encode event %s: %w", e.name, err)
		}
	}
	buf.WriteByte('\n')
	return nil
}
