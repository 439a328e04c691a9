package engine

import "github.com/lbnode/lbnode/proxy/http2"

// h2Stream is the state that streams from clients and streams to backends have in common.
type h2Stream struct {
	front *clientStream // the stream that embeds this state; exactly one of front and back is set
	back  *backendStream
	id    uint32
	next  *h2Stream // next stream in the same bucket of the streamTable
	woken bool      // the stream is in a wakeList, scheduled to run after the current read

	urgency                http2.Urgency
	queue                  *streamQueue // the queue in which the stream is waiting, or nil
	nextQueued, prevQueued *h2Stream
	served                 uint32 // when the stream last sent data, as a value of the blockedStreams.passes counter

	sendWin     int64
	endPending  bool   // the stream ends once its buffered output has been sent
	outTrailers []byte // the trailer lines to send after the pending output

	recvWin  int64
	win      http2.Window
	buffered int   // bytes received but not yet consumed
	unacked  int   // bytes consumed but not yet announced in a WINDOW_UPDATE for this stream
	left     int64 // body bytes still expected according to content-length, or -1 if unknown
	gotEnd   bool  // END_STREAM has arrived
}

// dequeue removes s from its queue, if it is in one.
func (s *h2Stream) dequeue() {
	q := s.queue
	if q == nil {
		return
	}
	if s.prevQueued != nil {
		s.prevQueued.nextQueued = s.nextQueued
	} else {
		q.first = s.nextQueued
	}
	if s.nextQueued != nil {
		s.nextQueued.prevQueued = s.prevQueued
	} else {
		q.last = s.prevQueued
	}
	q.n--
	s.queue, s.prevQueued, s.nextQueued = nil, nil, nil
}

// precedes reports whether s should send before other, which is already waiting (RFC 9218 §10).
func (s *h2Stream) precedes(other *h2Stream) bool {
	a, b := s.urgency, other.urgency
	return a.Level < b.Level || a.Level == b.Level && !a.Incremental && s.id < other.id
}

// streamTable is a hash table of a connection's open streams. Unlike a map, it never allocates.
type streamTable struct {
	buckets []*h2Stream // the length is a power of two
	n       int
}

func (t *streamTable) bucket(id uint32) **h2Stream { return &t.buckets[int(id>>1)&(len(t.buckets)-1)] }

func (t *streamTable) get(id uint32) *h2Stream {
	s := *t.bucket(id)
	for s != nil && s.id != id {
		s = s.next
	}
	return s
}

func (t *streamTable) add(s *h2Stream) {
	b := t.bucket(s.id)
	s.next, *b = *b, s
	t.n++
}

// remove removes s from the table and from any queue.
func (t *streamTable) remove(s *h2Stream) {
	p := t.bucket(s.id)
	for *p != s {
		p = &(*p).next
	}
	*p, s.next = s.next, nil
	t.n--
	s.dequeue()
}

// all iterates over the streams. The loop body may remove the current stream, but no other.
func (t *streamTable) all(yield func(*h2Stream) bool) {
	for _, s := range t.buckets {
		for s != nil {
			next := s.next
			if !yield(s) {
				return
			}
			s = next
		}
	}
}

// streamQueue is a list of waiting streams, ordered by urgency and then by arrival.
type streamQueue struct {
	first, last *h2Stream
	n           int
}

// put inserts s. The search starts at the back, where nearly every stream belongs.
func (q *streamQueue) put(s *h2Stream) {
	prev := q.last
	for prev != nil && s.precedes(prev) {
		prev = prev.prevQueued
	}
	s.queue, s.prevQueued = q, prev
	if prev != nil {
		s.nextQueued, prev.nextQueued = prev.nextQueued, s
	} else {
		s.nextQueued, q.first = q.first, s
	}
	if s.nextQueued != nil {
		s.nextQueued.prevQueued = s
	} else {
		q.last = s
	}
	q.n++
}

// starvationPasses prevents starvation: once in this many passes over the blocked streams, the stream that has waited
// longest sends first, regardless of urgency.
const starvationPasses = 8

// blockedStreams holds the streams of a connection that are waiting for a flow-control window or for the output to
// drain.
type blockedStreams struct {
	queues [2]streamQueue // streams wait in one queue while the other is being served
	inUse  uint8
	resume bool   // a window has opened, so some stream may be able to send
	full   bool   // a stream was blocked because the output was full
	passes uint32 // number of times blocked streams were resumed with the connection window open
}

// waiting returns the queue in which blocked streams wait for the next call to resumeAll.
func (b *blockedStreams) waiting() *streamQueue { return &b.queues[b.inUse] }

// resumeAll lets each blocked stream try to send, the most urgent first. It does nothing unless b.resume or b.full is set.
func (b *blockedStreams) resumeAll(windowOpen bool) {
	if !b.resume && !b.full {
		return
	}
	q := b.waiting()
	b.resume, b.full, b.inUse = false, false, b.inUse^1
	s := q.first
	if windowOpen {
		b.passes++
		for other := s; other != nil && b.passes%starvationPasses == 0; other = other.nextQueued {
			if b.passes-other.served > b.passes-s.served {
				s = other
			}
		}
	}
	for ; s != nil; s = q.first {
		if s.dequeue(); s.front != nil {
			s.front.resume()
		} else {
			s.back.resume()
		}
	}
}
