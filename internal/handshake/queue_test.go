package handshake

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/internal/overload"
	"github.com/lbnode/lbnode/test/testenv"
)

const (
	capacity  = 100 // simulated handshakes per second
	roundTrip = 50 * time.Millisecond
)

// crowd describes clients that arrive at random times.
type crowd struct {
	load           float64 // relative to the capacity
	from, until    time.Duration
	patience       time.Duration
	leavesSilently bool
}

// tally counts the clients of a crowd.
type tally struct{ arrived, served atomic.Int64 }

func (t *tally) lost() int64 { return t.arrived.Load() - t.served.Load() }

// semaphore is a queue, or the reference that it is compared with.
type semaphore interface {
	enter(context.Context, client) error
	leave()
	refuses() bool
}

// fifo serves the oldest client that is still connected, however long it has waited.
type fifo chan struct{}

func (f fifo) enter(_ context.Context, c client) error {
	f <- struct{}{}
	if c.gone() {
		f.leave()
		return errClientGone
	}
	return nil
}

func (f fifo) leave() { <-f }

func (fifo) refuses() bool { return false }

// simulate sends crowds to the queue, and then the same ones to a plain FIFO queue. It must run in fake time.
func simulate(t *testing.T, q *queue, crowds ...crowd) (got, plain []tally) {
	return send(t, q, crowds), send(t, make(fifo, 1), crowds)
}

func send(t *testing.T, s semaphore, crowds []crowd) []tally {
	tallies := make([]tally, len(crowds))
	var wg sync.WaitGroup
	for i, c := range crowds {
		wg.Go(func() {
			random := rand.New(rand.NewPCG(testenv.Seed(t, 1), uint64(i)))
			start := time.Now()
			time.Sleep(c.from)
			for time.Since(start) < c.until {
				tallies[i].arrived.Add(1)
				wg.Go(func() {
					if c.visit(t.Context(), s) {
						tallies[i].served.Add(1)
					}
				})
				time.Sleep(time.Duration(random.ExpFloat64() / (c.load * capacity) * float64(time.Second)))
			}
		})
	}
	wg.Wait()
	time.Sleep(answerTime)
	return tallies
}

// visit runs one client's handshake, and reports whether it completed in time.
func (c crowd) visit(ctx context.Context, s semaphore) bool {
	if s.refuses() {
		return false
	}
	deadline := time.Now().Add(c.patience)
	var answered atomic.Bool
	err := s.enter(ctx, client{
		maxWait:  overload.MaxWait,
		gone:     func() bool { return !c.leavesSilently && time.Now().After(deadline) },
		answered: answered.Load,
	})
	if err != nil {
		return false
	}
	time.Sleep(time.Second / capacity)
	s.leave()
	time.Sleep(roundTrip)
	answered.Store(time.Now().Before(deadline))
	return answered.Load()
}

func TestQueue_servesARush(t *testing.T) {
	t.Parallel()
	const s = time.Second
	browsers := crowd{load: 2, until: 8 * s, patience: 30 * s}
	programs := crowd{load: 2, until: 8 * s, patience: 10 * s}
	for name, crowds := range map[string][]crowd{
		"alone":                   {browsers},
		"four times the capacity": {{load: 4, until: 8 * s, patience: 30 * s}},
		"at once":                 {{load: 200, until: s / 10, patience: 30 * s}},
		"slight and long":         {{load: 1.3, until: 60 * s, patience: 30 * s}},
		"on a busy node":          {browsers, {load: 0.7, until: 60 * s, patience: 30 * s}},
		"with probes":             {programs, {load: 0.1, until: 30 * s, patience: s}},
		"with scanners":           {programs, {load: 0.1, until: 30 * s}},
		"with a few that vanish":  {programs, {load: 0.05, until: 30 * s, patience: s, leavesSilently: true}},
		"with many impatient":     {browsers, {load: 1, until: 8 * s, patience: 2 * s}},
		"after an overload":       {{load: 2, from: 45 * s, until: 53 * s, patience: 10 * s}, {load: 3, until: 20 * s, patience: 5 * s}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				got, plain := simulate(t, &queue{places: 1}, crowds...)
				if got[0].lost() > 0 || plain[0].lost() > 0 {
					t.Errorf("%d of %d clients were lost, and %d by a plain queue; want none", got[0].lost(), got[0].arrived.Load(), plain[0].lost())
				}
			})
		})
	}
}

func TestQueue_keepsTheCapacity(t *testing.T) {
	t.Parallel()
	const s = time.Second
	const seconds = 90
	for name, c := range map[string]crowd{
		"slight":                    {load: 1.2, patience: 3 * s},
		"twice":                     {load: 2, patience: 5 * s},
		"fivefold":                  {load: 5, patience: 5 * s},
		"very impatient":            {load: 3, patience: s / 2},
		"patient":                   {load: 3, patience: 30 * s},
		"clients vanish":            {load: 2, patience: 5 * s, leavesSilently: true},
		"slight and clients vanish": {load: 1.2, patience: 3 * s, leavesSilently: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c.until = seconds * s
				q := &queue{places: 1}
				got, plain := simulate(t, q, c)
				percent := 100 * got[0].served.Load() / (seconds * capacity)
				plainPercent := 100 * plain[0].served.Load() / (seconds * capacity)
				t.Logf("%d %% of the capacity, and %d %% with a plain queue", percent, plainPercent)
				if percent < 80 || plainPercent >= 80 {
					t.Error("want at least 80 %, and less with a plain queue")
				}
				if refused, _ := q.refusals(); refused == 0 {
					t.Error("no refusal was counted")
				}
				if q.waiting.Len() > 0 || q.taken.Load() > 0 {
					t.Errorf("%d handshakes still wait, and %d hold the semaphore", q.waiting.Len(), q.taken.Load())
				}
			})
		})
	}
}

// A waiting client costs memory and CPU time, so a flood must not keep the queue long.
func TestQueue_staysShortInAFlood(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := &queue{places: 1}
		time.AfterFunc(19*time.Second, func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			if n := q.waiting.Len(); n > 2*capacity {
				t.Errorf("%d handshakes wait, want at most %d", n, 2*capacity)
			}
		})
		send(t, q, []crowd{{load: 5, until: 20 * time.Second, patience: 5 * time.Second}})
	})
}

// Refusals raise a critical finding, which probes must not cause.
func TestQueue_probesInARushAreNoRefusals(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := &queue{places: 1}
		send(t, q, []crowd{{load: 2, until: 8 * time.Second, patience: overload.MaxWait}, {load: 0.1, until: 20 * time.Second, patience: time.Second}})
		if refused, _ := q.refusals(); refused > 0 {
			t.Errorf("%d refusals were counted", refused)
		}
	})
}

// The timeout is for slow clients, and not for the time that a client waits for the node.
func TestConn_timeoutExcludesTheQueue(t *testing.T) {
	t.Parallel()
	for wait, want := range map[time.Duration]error{overload.MaxWait - time.Second: nil, overload.MaxWait + time.Second: ErrOverloaded} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(t, 1, func(*tls.ClientHelloInfo) error { return nil })
			s.limiter.entry.join(time.Now())
			result := s.handshake(t.Context(), "a")
			time.Sleep(wait)
			s.limiter.entry.leave()
			if err := <-result; !errors.Is(err, want) {
				t.Errorf("after a wait of %s, Handshake = %v, want %v", wait, err, want)
			}
		})
	}
}

func TestConn_stalledClientTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, 1, func(*tls.ClientHelloInfo) error { return nil })
		start := time.Now()
		c, result := s.accept(t.Context())
		time.Sleep(timeout / 2)
		c.Write([]byte{22}) // the first byte of a ClientHello
		if err := <-result; !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != timeout {
			t.Errorf("Handshake = %v after %s, want a timeout after %s", err, time.Since(start), timeout)
		}
	})
}
