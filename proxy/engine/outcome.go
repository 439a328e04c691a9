package engine

import (
	"bytes"
	"cmp"
	"net/netip"
	"strconv"
	"time"

	"github.com/lbnode/lbnode/proxy/admission"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// This file classifies exchanges by what their clients experienced. See stats.Class.

const (
	// patience is the silence of a backend after which a client that leaves has given up. It is just under the shortest
	// common client timeout.
	patience = 900 * time.Millisecond
	// impatience is the same for a backend that has not served any of its last few requests. Calls between services often
	// have deadlines of a few hundred milliseconds.
	impatience = 50 * time.Millisecond
	// overdueAfter is the age at which an open attempt is judged by how it has gone so far.
	overdueAfter = 5 * time.Second
	// reviewAfter is the interval at which an overdue attempt is judged again while its pool has a backlog.
	reviewAfter = time.Second
	// shortestPoll is the shortest wait after which a client may be leaving a long poll by design. It is just over the
	// common client timeout of 5 s.
	shortestPoll = 5250 * time.Millisecond
	// maxPollSize is the largest body of a request that can be a long poll rather than a slow upload.
	maxPollSize = 16 << 10
)

const (
	errGaveUp     upstream.Failure = "the client gave up waiting for the backend"
	errNoData     upstream.Failure = "the backend ended the connection without sending anything"
	errNoResponse upstream.Failure = "the backend sent nothing in response"
	errMidStream  upstream.Failure = "the backend reset the connection while it was in use"
	errOverdue    upstream.Failure = "still waiting for the backend"
)

// progress is what an exchange knows about the course of its current attempt.
type progress struct {
	activeAt int64       // loop time at which the attempt began or last transferred data
	class    stats.Class // how the last attempt ended; zero if the status and the kind say everything
	grpcCode uint8       // the response's grpc-status if it is an error
	watched  bool        // the watch timer has fired once
	late     bool        // counted by Attempt.AddLate
	lasting  bool        // counted by Attempt.AddLasting
	overdue  bool        // counted by Handle.AddOverdue
	judged   bool        // counted by Attempt.Judge
	heldUp   bool        // see habit.noteStall
}

// clientAddr returns the address of the exchange's client.
func (e *exchange) clientAddr() netip.Addr {
	if e.relay == nil && e.origin.Addr.IsValid() {
		return e.origin.Addr
	}
	return e.client.peer
}

// silence returns how long no data has been transferred.
func (e *exchange) silence() time.Duration {
	return time.Duration(e.loop.now - cmp.Or(e.activeAt, e.start))
}

// waitsForClient reports whether the exchange cannot continue until the client sends or reads something.
func (e *exchange) waitsForClient() bool {
	return e.client.stalled() || e.buffer.filling ||
		!e.req.done && !e.req.expect && e.req.headSent && e.backend != nil && len(e.backend.unsent) == 0
}

// classify returns the class of an exchange that ends with k, and an explanation if k does not give one. The class is zero
// if the status and k say everything.
func (e *exchange) classify(k upstream.Kind) (stats.Class, error) {
	switch {
	case e.servedLocally() || k == upstream.DrainClosed || e.loop.stage == stageEnd:
		return 0, nil
	case e.tunnel.active:
		return e.tunnel.classify()
	case k == upstream.OK && e.grpcCode != 0:
		return classOfGRPC(int(e.grpcCode))
	case k == upstream.OK && e.halfClose != nil && e.halfClose.after >= impatience && e.resp.status < 500:
		return e.classifyGivingUp(e.halfClose.after, false) // a client that only half-closes does so right after its request
	case (k == upstream.IdleTimeout || k == upstream.TotalTimeout) && e.waitsForClient():
		return stats.Aborted, nil
	case k != upstream.ClientGone || e.waitsForClient() || e.resp.status >= 500:
		return 0, nil
	}
	return e.classifyGivingUp(e.waitBeforeLeaving(), e.resp.started && e.resp.left <= 0)
}

// waitBeforeLeaving returns how long the backend had been silent when the client left.
func (e *exchange) waitBeforeLeaving() time.Duration {
	if e.halfClose != nil {
		return e.halfClose.after
	}
	return e.silence()
}

// classifyGivingUp classifies an exchange whose client has left after the backend had been silent for the given time.
// streaming means that a response of unknown length had begun.
func (e *exchange) classifyGivingUp(waited time.Duration, streaming bool) (stats.Class, error) {
	hasBackend := e.attempt.Upstream != nil // false while the request waits in a queue or for an auth service
	switch {
	case waited < impatience || streaming && waited < upstream.LateAfter:
		return 0, nil
	case streaming: // event streams pause for any length of time
		return stats.Doubtful, nil
	case hasBackend && e.mayBePolling(waited):
		return stats.Doubtful, nil
	case waited >= patience || hasBackend && e.attempt.Upstream.Struggling():
		return stats.Unanswered, errGaveUp
	}
	return stats.Doubtful, nil
}

func classOfGRPC(code int) (stats.Class, error) {
	const deadlineExceeded = 4
	err := upstream.Failure("the backend responded with grpc-status " + strconv.Itoa(code))
	if code == deadlineExceeded { // the client chose the deadline
		return stats.Unanswered, err
	}
	return stats.Class(0).Or(stats.StatusOfGRPC(code), stats.OK), err
}

// readGRPCStatus records the grpc-status in a header or trailer section that was converted from HTTP/2.
func (e *exchange) readGRPCStatus(section []byte) {
	for line := range bytes.Lines(section) {
		if value, ok := bytes.CutPrefix(line, []byte("grpc-status:")); ok {
			code, err := strconv.ParseUint(unsafeString(bytes.TrimSpace(value)), 10, 8)
			if err != nil {
				code = 2 // UNKNOWN, as gRPC clients report it
			}
			e.grpcCode = uint8(code)
		}
	}
}

// classify is like exchange.classify, for a TCP stream or a WebSocket. The proxy cannot read their protocols, so it
// judges by who ended the connection, and whether the backend had sent anything.
func (t *tunnel) classify() (stats.Class, error) {
	e := t.ex
	silent, prompt := e.resp.bytes == 0, t.endedAfter < patience
	switch {
	case t.backendFirst && silent && prompt && t.backendReset:
		return stats.BackendFailed, errNoData
	case t.backendFirst && silent && prompt && (e.relay == nil || e.req.bytes == 0 || t.owesResponse()):
		return stats.Unanswered, errNoData
	case t.backendFirst && prompt && t.backendReset && e.relay != nil:
		return stats.Unanswered, errMidStream
	case t.backendFirst && (t.backendReset || e.relay == nil && time.Duration(t.endedAt-e.resp.headAt) < patience):
		return stats.Doubtful, nil
	case silent && e.req.bytes == 0 && prompt && e.relay != nil:
		return stats.Aborted, nil
	case t.gaveUp || t.owesResponse() && e.silence() >= patience:
		return stats.Unanswered, errNoResponse
	case silent && e.req.bytes > 0 && e.relay == nil:
		return stats.Doubtful, errNoResponse
	case silent && e.relay != nil && (e.req.bytes > 0 || !prompt):
		return stats.Doubtful, nil
	}
	return stats.Served, nil
}

// owesResponse reports whether the backend of a TCP stream has sent nothing in response to the client's data, although
// the stream's protocol has responses.
func (t *tunnel) owesResponse() bool {
	e := t.ex
	if e.relay == nil || e.req.bytes == 0 || e.resp.bytes > 0 {
		return false
	}
	return e.core.Target.Stats().Responds()
}

// noteEnd records which side was the first to close or reset its connection.
func (t *tunnel) noteEnd(byBackend, reset bool) {
	if !t.ending {
		t.ending, t.backendFirst, t.backendReset, t.endedAfter = true, byBackend, byBackend && reset, t.ex.silence()
		t.endedAt, t.gaveUp = t.ex.loop.now, t.endedAfter >= patience && t.owesResponse()
	}
}

// startWatch begins to follow the progress of a new attempt.
func (e *exchange) startWatch() {
	e.progress = progress{activeAt: e.loop.now}
	e.loop.arm(&e.watchTimer, upstream.LateAfter)
	if e.core.Lasting() {
		e.startLasting()
	}
}

// startLasting stops counting the attempt as load for brief requests.
func (e *exchange) startLasting() {
	if !e.lasting {
		e.lasting = true
		e.attempt.AddLasting(1)
	}
}

// stopLasting undoes startLasting, because the attempt has ended.
func (e *exchange) stopLasting() {
	if e.lasting {
		e.lasting = false
		e.attempt.AddLasting(-1)
	}
}

// handleWatch counts an open attempt as late if its response has not begun, and judges it when it fires again. Between
// attempts, it ends the pause of awaitRestart.
func (e *exchange) handleWatch() {
	if e.core.Paused() {
		e.endPause()
		return
	}
	if !e.inAttempt {
		return
	}
	if e.judged {
		e.reviewOverdue()
		return
	}
	waiting := !e.resp.started && !e.waitsForClient() || e.tunnel.active && e.tunnel.owesResponse() && (!e.watched || e.silence() >= patience)
	if !e.watched {
		e.watched = true
		if e.waitsForClient() { // a slow upload is no backlog
			e.core.FreeSlot(admission.Unknown, e.loop.wallTime)
		}
		expected := e.lasting && !e.req.upgrade && !e.habit().prompt()
		e.late = waiting && !expected
		if e.late {
			e.attempt.AddLate(1)
		}
		e.loop.arm(&e.watchTimer, overdueAfter-upstream.LateAfter)
		return
	}
	if e.late { // the judgment takes over, or long polls would make a backend look backed up for good
		e.attempt.AddLate(-1)
		e.late = false
	}
	if !waiting && !e.resp.started {
		return // the client is still sending
	}
	o := upstream.Outcome{Class: stats.Served, Status: e.resp.status, Client: e.core.Sender, Route: e.core.SampledRoute(), From: e.clientAddr()}
	stalled := e.silence() >= patience && !e.waitsForClient()
	if waiting || stalled && (!e.tunnel.active || e.resp.bytes == 0 && (e.req.bytes > 0 || e.relay != nil)) {
		o.Class = stats.Doubtful
	}
	if e.tunnel.backendFirst { // the client has not closed its side yet
		o.Class, _ = e.tunnel.classify()
	}
	e.judged = true
	e.heldUp = waiting && e.habit().promptness > barelyPrompt && e.attempt.Upstream.StandsStill()
	e.attempt.Judge(o)
	// It is unknown how long the client will wait, so the request is judged as if it left after the shortest long poll.
	e.overdue = waiting && !e.mayBePolling(shortestPoll)
	if e.overdue {
		e.addOverdue(1)
	} else if e.relay == nil {
		e.stay()
	}
	if e.overdue && e.core.Congested() {
		e.loop.arm(&e.watchTimer, reviewAfter)
	}
	if e.overdue || waiting && !e.allowsLongWaits() {
		e.recordOpen()
	}
}

// reviewOverdue judges an attempt again that became overdue during a backlog. If it outlasts the backlog, it may be a long
// poll, and counting it as load would send all other requests to the remaining backends.
func (e *exchange) reviewOverdue() {
	switch {
	case !e.overdue:
	case e.core.Congested():
		e.loop.arm(&e.watchTimer, reviewAfter)
	case e.mayBePolling(shortestPoll):
		e.stopWaiting()
		e.stay()
	}
}

// stay records that the attempt stays open by design.
func (e *exchange) stay() {
	e.startLasting()
	e.loop.engine.habits.update(e.endpoint, func(h habit) habit {
		h.noteStayed()
		return h
	})
}

func (e *exchange) addOverdue(n int64) {
	e.core.Target.Stats().AddOverdue(n)
	e.attempt.Upstream.Stats().AddOverdue(n)
}

// stopWaiting undoes the counts of handleWatch, because the response has begun or the attempt has ended.
func (e *exchange) stopWaiting() {
	if e.late {
		e.attempt.AddLate(-1)
	}
	if e.overdue {
		e.addOverdue(-1)
	}
	e.late, e.overdue = false, false
}
