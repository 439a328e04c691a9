package flood

import (
	"cmp"
	"hash/crc32"
	"math"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	// Workers is the number of requests on which a Backend works at the same time, by default.
	Workers = 4
	// MeanWork is the average time for which a request occupies a worker.
	MeanWork = 100 * time.Millisecond
	// Capacity is the number of requests per second that a Backend can serve.
	Capacity = float64(Workers * time.Second / MeanWork)
	// PagePath is the prefix of the paths to which browsers and crawlers navigate.
	PagePath = "/pages"
	// DiffPath is the prefix of the costly pages.
	DiffPath = PagePath + "/diff"

	// maxBacklog corresponds to a listen queue of 1,000 connections.
	maxBacklog = 25 * time.Second
)

// Condition is the state of a Backend's surroundings. The zero value is normal.
type Condition struct {
	Slowdown float64 // additional work, as a multiple of the normal work
	// MinDelay and MaxDelay limit a random wait that needs no worker, so that it does not depend on the load.
	MinDelay, MaxDelay time.Duration
}

// Backend is a set of workers with a first-in, first-out queue. Like PHP-FPM and gunicorn, it also does the work of
// requests whose clients have left. The zero value is ready for use.
type Backend struct {
	Workers int // replaces the constant Workers, unless it is 0
	// RefusesWhenBusy replaces the queue with status 500, as when a database has no connection left.
	RefusesWhenBusy bool

	mu        sync.Mutex
	freeAt    []time.Time // when each worker will have finished the requests that are assigned to it
	condition Condition
}

// workers returns freeAt, which it allocates on first use. The caller must hold mu.
func (b *Backend) workers() []time.Time {
	if b.freeAt == nil {
		b.freeAt = make([]time.Time, cmp.Or(b.Workers, Workers))
	}
	return b.freeAt
}

// Set applies a condition to the requests that arrive from now on.
func (b *Backend) Set(c Condition) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.condition = c
}

// Pause makes every worker rest for d when it has finished its current requests.
func (b *Backend) Pause(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, at := range b.workers() {
		b.freeAt[i] = time.Now().Add(max(0, time.Until(at)) + d)
	}
}

// Backlog returns the time for which a new request would wait for a worker.
func (b *Backend) Backlog() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return max(0, time.Until(slices.MinFunc(b.workers(), time.Time.Compare)))
}

// WorkOf returns the work that a request needs: the milliseconds in its parameter ms, or MeanWork.
func WorkOf(r *http.Request) time.Duration {
	ms, err := strconv.ParseUint(r.URL.Query().Get("ms"), 10, 13)
	if err != nil {
		return MeanWork
	}
	return time.Duration(ms) * time.Millisecond
}

// Work waits until a worker has done the request's work, and returns the response's status. It can serve as
// traffic.App.Work.
func (b *Backend) Work(r *http.Request) int {
	takes, ok := b.assign(r)
	if !ok && b.RefusesWhenBusy {
		return http.StatusInternalServerError
	}
	if !ok {
		return http.StatusBadGateway // as from nginx, when the listen queue of PHP-FPM is full
	}
	if !sleep(r.Context(), takes) {
		panic(http.ErrAbortHandler) // the connection is gone, but the worker stays occupied
	}
	return http.StatusOK
}

// assign gives a request to the next free worker, and returns the time until the response. It fails if the queue is full.
func (b *Backend) assign(r *http.Request) (time.Duration, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	slices.SortFunc(b.workers(), time.Time.Compare)
	wait := max(0, time.Until(b.freeAt[0]))
	if wait > maxBacklog || wait > 0 && b.RefusesWhenBusy {
		return 0, false
	}
	c := b.condition
	takes := wait + time.Duration(float64(WorkOf(r))*(1+c.Slowdown))
	b.freeAt[0] = time.Now().Add(takes)
	luck := float64(crc32.ChecksumIEEE([]byte(r.URL.Path))) / math.MaxUint32 // the same behind every proxy
	return takes + c.MinDelay + time.Duration(luck*float64(c.MaxDelay-c.MinDelay)), true
}
