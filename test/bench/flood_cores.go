package main

import (
	"net/http"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/flood"
)

// maxProcesses is the number of CGI requests beyond which a backend responds with 503.
const maxProcesses = 150

// sharedCores simulates a server that starts a process for each request, so that all requests slow down together.
type sharedCores struct {
	count   int
	cancels bool // a process ends when its client leaves

	running atomic.Int64
	stopped atomic.Bool
}

func (s *sharedCores) stop() { s.stopped.Store(true) }

// work sleeps until the request has had its CPU time, and returns the response's status.
func (s *sharedCores) work(r *http.Request) int {
	const longestNap = 250 * time.Millisecond
	defer s.running.Add(-1)
	if s.running.Add(1) > maxProcesses {
		return http.StatusServiceUnavailable
	}
	for left := flood.WorkOf(r); left > time.Millisecond; {
		isCanceled := s.cancels && r.Context().Err() != nil
		if isCanceled || s.stopped.Load() {
			return http.StatusServiceUnavailable
		}
		slowdown := max(1, float64(s.running.Load())/float64(s.count))
		nap := min(longestNap, time.Duration(float64(left)*slowdown))
		time.Sleep(nap)
		left -= time.Duration(float64(nap) / slowdown)
	}
	return http.StatusOK
}
