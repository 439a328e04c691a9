// Package hook moves virtual IPs on networks that ignore ARP, such as public clouds. Whenever this node acquires or
// releases an address, it runs an operator's program, which calls the cloud's API:
//
//	PROGRAM take|release ADDRESS EPOCH
//
// EPOCH increases with each new holder, so the program can refuse to undo a later move. Because API calls can get
// lost, take is repeated every minute while the node holds the address, and failed runs are retried. Runs for the
// same address never overlap. A node that shuts down releases its addresses, since no other node may take them over.
//
// [Gate] wraps a gate.Gate for package vip, which decides which node holds each address.
package hook

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
)

// Intervals, timeouts and retry limits for running the hook program.
const (
	refreshInterval = time.Minute      // how often the "take" action is repeated while the address is held
	firstRetry      = time.Second      // initial retry delay; doubles up to refreshInterval
	maxRun          = 30 * time.Second // a run that takes longer is killed and counts as failed
	maxReleases     = 5                // maximum attempts to release an address; the next holder acquires it regardless
	shutdownTimeout = 10 * time.Second // total time allowed for releasing addresses at shutdown
)

// Config configures [New]. All fields are required.
type Config struct {
	Program string
	// Epoch returns the Raft log index at which this node became the holder of an address, or 0 if there is none yet.
	Epoch  func(netip.Addr) uint64
	Logger *slog.Logger
}

// Gate wraps a gate.Gate and runs the hook program when addresses are acquired or released.
type Gate struct {
	*gate.Gate
	hook *hook
}

// New returns a Gate that wraps g.
func New(g *gate.Gate, cfg Config) *Gate {
	return &Gate{g, newHook(cfg, program(cfg.Program), gate.Now)}
}

// Set sets the permit for an address. If the address was just acquired or released, it runs the hook program in the
// background.
func (g *Gate) Set(address netip.Addr, link gate.Link, p gate.Permit) error {
	err := g.Gate.Set(address, link, p)
	if err == nil || p.AnswerUntil == 0 {
		g.hook.set(address, p.AnswerUntil)
	}
	return err
}

// Taken reports the address as unused without probing the network. Some clouds respond to every ARP request, which
// would look like a conflict.
func (*Gate) Taken(context.Context, netip.Addr, gate.Link) (net.HardwareAddr, error) { return nil, nil }

// Close closes the gate and then runs the hook program to release the held addresses. It waits at most shutdownTimeout.
func (g *Gate) Close() error {
	held := g.hook.held()
	err := g.Gate.Close()
	g.hook.close(held)
	return err
}

// Detach leaves the addresses to a new process, without releasing them.
func (g *Gate) Detach() error {
	defer g.hook.close(nil)
	return g.Gate.Detach()
}

// run runs the hook program until it exits or ctx is done.
type run func(ctx context.Context, args ...string) error

// hook schedules the runs of the hook program.
type hook struct {
	cfg Config
	run run
	now func() time.Duration

	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	mu    sync.Mutex
	tasks map[netip.Addr]*task
}

// task is the latest take or release operation for an address.
type task struct {
	verb  string
	epoch uint64
	until time.Duration // when the lease ends; the "take" action is not run after this time

	current context.Context // canceled when a newer task replaces this one
	replace context.CancelFunc
	done    chan struct{} // closed after the task's last run has finished
}

func newHook(cfg Config, r run, now func() time.Duration) *hook {
	h := &hook{cfg: cfg, run: r, now: now, tasks: map[netip.Addr]*task{}}
	h.ctx, h.stop = context.WithCancel(context.Background())
	return h
}

// set records the deadline until which this node holds an address, and starts a take or release task if necessary.
func (h *hook) set(address netip.Addr, until time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	old, now := h.tasks[address], h.now()
	held := old != nil && old.verb == "take"
	if until <= now {
		if held {
			h.start(address, &task{verb: "release", epoch: old.epoch})
		}
		return
	}
	epoch := h.cfg.Epoch(address)
	if held && old.until > now && (epoch == old.epoch || epoch == 0) {
		old.until = until // the lease was only renewed, so keep the current task running
		return
	}
	if epoch != 0 {
		h.start(address, &task{verb: "take", epoch: epoch, until: until})
	}
}

// start starts task t after canceling the address's previous task. The caller must hold h.mu.
func (h *hook) start(address netip.Addr, t *task) {
	if h.ctx.Err() != nil {
		return
	}
	t.current, t.replace = context.WithCancel(h.ctx)
	t.done = make(chan struct{})
	old := h.tasks[address]
	h.tasks[address] = t
	h.running.Go(func() {
		defer close(t.done)
		defer t.replace()
		if old != nil {
			old.replace()
			<-old.done
		}
		h.repeat(address, t)
	})
}

// repeat runs the hook program for a task, retrying failures and periodically repeating take.
func (h *hook) repeat(address netip.Addr, t *task) {
	retry := firstRetry
	for failures := 0; t.current.Err() == nil && h.valid(t); {
		ctx, cancel := context.WithTimeout(t.current, maxRun)
		err := h.run(ctx, t.verb, address.String(), strconv.FormatUint(t.epoch, 10))
		cancel()
		pause := refreshInterval
		switch {
		case t.current.Err() != nil:
			return
		case err != nil:
			failures++
			h.cfg.Logger.Error("the --vip-hook program failed", "verb", t.verb, "address", address.String(), "epoch", t.epoch, "error", err)
			if t.verb == "release" && failures == maxReleases {
				return
			}
			pause, retry = retry, min(2*retry, refreshInterval)
		case t.verb == "release":
			return
		default:
			retry = firstRetry
		}
		select {
		case <-time.After(pause):
		case <-t.current.Done():
		}
	}
}

// valid reports whether a task may still run. A process that was paused must not take an address whose permit has
// expired.
func (h *hook) valid(t *task) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return t.verb != "take" || h.now() < t.until
}

// held returns the addresses that this node currently holds, with their epochs. It omits addresses with an expired
// permit, which may belong to another node by now.
func (h *hook) held() map[netip.Addr]uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := map[netip.Addr]uint64{}
	for address, t := range h.tasks {
		if t.verb == "take" && h.now() < t.until {
			out[address] = t.epoch
		}
	}
	return out
}

// close releases the held addresses, waits up to shutdownTimeout, and then kills any remaining runs.
func (h *hook) close(held map[netip.Addr]uint64) {
	h.mu.Lock()
	for address, t := range h.tasks {
		if epoch, ok := held[address]; ok {
			h.start(address, &task{verb: "release", epoch: epoch})
		} else if t.verb == "take" {
			t.replace()
		}
	}
	h.mu.Unlock()
	end := time.AfterFunc(shutdownTimeout, h.stop)
	h.running.Wait()
	end.Stop()
	h.mu.Lock()
	h.stop()
	h.mu.Unlock()
	h.running.Wait()
}
