package engine

import (
	"bytes"
	"time"

	"github.com/lbnode/lbnode/proxy/upstream"
)

// This file tells long polls from hangs, by the habit of a request's endpoint. See habits.

// mayBePolling reports whether a wait of the given length may be normal for the request, as it is for a long poll. That
// depends on the request's endpoint, and not on other requests to the route.
func (e *exchange) mayBePolling(waited time.Duration) bool {
	if e.relay != nil || e.loadsPage() {
		return false
	}
	h := e.habit()
	switch {
	case h.slow() && waited < time.Duration(h.longest)*time.Second*5/4:
		return true
	case h.prompt() || e.req.bytes >= maxPollSize:
		return false
	case e.allowsLongWaits():
		return true
	case h.slow() || e.core.Congested():
		return false
	case !e.attempt.ServesOthers(): // a backend that responds to nothing is more likely hung
		return false
	}
	return waited >= shortestPoll || h.lasting() // the endpoint has hardly ever responded
}

// allowsLongWaits reports whether the operator or the client has announced long waits. A gRPC call without a deadline may
// be a subscription, which has no response header until its first event.
func (e *exchange) allowsLongWaits() bool {
	return e.core.Target.FirstByte > time.Minute || e.req.grpc && !bytes.Contains(e.req.raw, []byte("grpc-timeout:"))
}

// loadsPage reports whether a browser is navigating to the request's URL. Browsers send this header only then.
func (e *exchange) loadsPage() bool {
	return bytes.Contains(e.req.raw, []byte("\nUpgrade-Insecure-Requests:")) || bytes.Contains(e.req.raw, []byte("\nupgrade-insecure-requests:"))
}

func (e *exchange) habit() habit { return e.loop.engine.habits.get(e.endpoint) }

// recognize finds the request's endpoint, and tells the balancer whether the request is likely to stay open.
func (e *exchange) recognize() {
	e.endpoint = newEndpointKey(e.core.Target.RouteID, e.req.raw)
	h := e.habit()
	e.core.SetLasting(e.req.upgrade || h.lasting())
	e.core.SetPolling(h.lasting() && !h.prompt() && !e.loadsPage())
}

// learnHabit adds an attempt that ends with k to the habit of its endpoint.
func (e *exchange) learnHabit(k upstream.Kind) {
	responded := e.resp.started && e.resp.status < 400 && e.grpcCode == 0
	abandoned := !e.resp.started && k == upstream.ClientGone
	if e.endpoint != 0 && (responded || abandoned) {
		e.loop.engine.habits.update(e.endpoint, func(h habit) habit { return e.addToHabit(h, k) })
	}
}

func (e *exchange) addToHabit(h habit, k upstream.Kind) habit {
	backend := uint8(e.attempt.Upstream.Number()%255) + 1
	waited := e.waitBeforeLeaving()
	switch {
	case e.resp.started && e.heldUp:
		h.noteStall()
	case e.resp.started:
		if e.req.bytes < maxPollSize { // the wait includes the upload
			h.noteResponse(e.resp.firstByte, backend)
		}
		if !e.judged && k == upstream.OK {
			h.noteEnded()
		}
	case e.allowsLongWaits() && waited >= patience:
		h.noteLeft(backend)
	case waited < shortestPoll && h.staying < maxStaying: // established long polls may all be left at once
		h.noteEnded()
	}
	return h
}
