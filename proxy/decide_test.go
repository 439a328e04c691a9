package proxy

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/internal/overload"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/reply"
)

// busyPool is a pool with a single worker, which stays busy until release is closed.
type busyPool struct {
	*workers
	release chan struct{}
	results chan string // receives the result of each decision
}

func newBusyPool(t *testing.T) *busyPool {
	t.Helper()
	c := &busyPool{newWorkers(computeWorkers(), func(any, []byte) {}), make(chan struct{}), make(chan string, 2*maxUndecided)}
	c.limit = 1
	began := make(chan struct{})
	c.add(&Decision{task: func(context.Context) action.Result { close(began); <-c.release; return action.Respond(nil) }, done: func(*Decision) {}})
	<-began
	return c
}

func (c *busyPool) ask(client string) (*Decision, bool) {
	d := &Decision{client: client, task: func(context.Context) action.Result { return action.Respond(reply.New(401, client, "", 0)) }, done: func(d *Decision) {
		f := d.result(nil)
		c.results <- client + ":" + f.Code
	}}
	return d, c.add(d)
}

func (c *busyPool) heard(n int) string {
	var out []string
	for range n {
		out = append(out, <-c.results)
	}
	return strings.Join(out, " ")
}

// TestWorkers_turns checks that a client with many queued requests does not delay other clients.
func TestWorkers_turns(t *testing.T) {
	t.Parallel()
	c := newBusyPool(t)
	var third *Decision
	for i := range 5 {
		if d, ok := c.ask("a"); !ok {
			t.Fatal("refused")
		} else if i == 2 {
			third = d
		}
	}
	c.ask("b")
	c.drop(third) // the client has disconnected
	c.ask("b")
	c.ask("c")
	close(c.release)
	if got, want := c.heard(7), "a:a b:b c:c a:a b:b a:a a:a"; got != want {
		t.Errorf("decided %s, want %s", got, want)
	}
	if c.close(); len(c.waiting) > 0 || len(c.queue) > 0 {
		t.Errorf("%v still wait", c.waiting)
	}
	if _, ok := c.ask("a"); ok {
		t.Error("a decision was taken after the end")
	}
}

// TestWorkers_lowPriority checks that clients with a recent failed login are served after all others.
func TestWorkers_lowPriority(t *testing.T) {
	t.Parallel()
	c := newBusyPool(t)
	for _, client := range []string{"x", "y", "x", "a", "z", "b"} {
		d := &Decision{client: client, task: func(context.Context) action.Result { return action.Respond(reply.New(401, client, "", 0)) }, done: func(*Decision) { c.results <- client }}
		if client > "w" {
			d.turn = lowPriority
		}
		if !c.add(d) {
			t.Fatal("refused")
		}
	}
	close(c.release)
	if got, want := c.heard(6), "a b x y z x"; got != want {
		t.Errorf("decided %s, want %s", got, want)
	}
	c.close()
}

// TestWorkers_full checks that a full queue makes room for a client with fewer queued requests.
func TestWorkers_full(t *testing.T) {
	t.Parallel()
	c := newBusyPool(t)
	for range maxUndecided {
		c.ask("a")
	}
	if _, ok := c.ask("a"); ok {
		t.Error("a full queue took another one")
	}
	if _, ok := c.ask("b"); !ok {
		t.Error("a full queue of one client has no room for another")
	}
	if got := c.heard(1); got != "a:actions_busy" {
		t.Errorf("whose turn was the last got %s", got)
	}
	close(c.release)
	if got := strings.Fields(c.heard(maxUndecided)); slices.Index(got, "b:b") != 1 {
		t.Errorf("b was number %d", slices.Index(got, "b:b"))
	}
	c.close()
}

func TestWorkers_tooLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newBusyPool(t)
		c.ask("a")
		time.Sleep(overload.MaxWait + time.Second)
		c.ask("b")
		close(c.release)
		if got, want := fmt.Sprint(c.heard(1), c.heard(1)), "a:actions_busyb:b"; got != want {
			t.Errorf("decided %s, want %s", got, want)
		}
		c.close()
	})
}

// checkPasswords sends a number of requests per second, for some seconds, to a worker that runs 20 tasks per second. It
// returns the number of tasks that ended before their client gave up. client names the sender of each request.
func checkPasswords(rate, seconds int, patience time.Duration, client func(int) string) int {
	s := newWorkers(1, func(any, []byte) {})
	defer s.close()
	var served atomic.Int64
	var wg sync.WaitGroup
	for i := range rate * seconds {
		wg.Go(func() {
			done := make(chan *Decision, 1)
			task := func(context.Context) action.Result {
				time.Sleep(50 * time.Millisecond)
				return action.Respond(nil)
			}
			d := &Decision{client: client(i), task: task, done: func(d *Decision) { done <- d }}
			if !s.add(d) {
				return
			}
			select {
			case <-done:
				if d.result(nil) == nil {
					served.Add(1)
				}
			case <-time.After(patience):
				s.drop(d)
			}
		})
		time.Sleep(time.Second / time.Duration(rate))
	}
	wg.Wait()
	return int(served.Load())
}

func TestWorkers_rushAndLastingOverload(t *testing.T) {
	t.Parallel()
	for name, client := range map[string]func(int) string{"many clients": strconv.Itoa, "one client": func(int) string { return "a" }} {
		synctest.Test(t, func(t *testing.T) {
			for _, rate := range []int{40, 80} {
				if got := checkPasswords(rate, 8, 30*time.Second, client); got != rate*8 {
					t.Errorf("%s: %d of %d requests of a rush were served", name, got, rate*8)
				}
			}
			for _, rate := range []int{24, 40, 100} {
				if got, want := checkPasswords(rate, 60, 3*time.Second, client), 20*60*8/10; got < want {
					t.Errorf("%s: %d requests were served at %d per second, want at least %d", name, got, rate, want)
				}
			}
		})
	}
}

// While the newest request goes first, clients with many requests or a failed login still go after the others.
func TestWorkers_newestFirstStaysFair(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newBusyPool(t)
		for range 30 {
			d, _ := c.ask("impatient")
			time.Sleep(100 * time.Millisecond)
			c.drop(d)
		}
		for _, client := range []string{"old", "new", "many", "many"} {
			c.ask(client)
			time.Sleep(time.Millisecond)
		}
		c.add(&Decision{client: "guess", turn: lowPriority, task: func(context.Context) action.Result { return nil }, done: func(*Decision) { c.results <- "guess" }})
		close(c.release)
		if got, want := c.heard(5), "new:new old:old many:many many:many guess"; got != want {
			t.Errorf("decided %s, want %s", got, want)
		}
		c.close()
	})
}
