// Package hook tells networks that take no ARP where a virtual address is: it runs an operator's program, which calls
// the API of a cloud, whenever this node begins or ceases to hold one.
//
// Gate wraps the gate of package gate for package vip, and decides nothing about who holds what. The program is
//
//	PROGRAM take|release ADDRESS EPOCH
//
// EPOCH is larger for each new holder, so that a program can refuse to undo what a later one did. Clouds forget and calls get
// lost: take is run again every minute for as long as the node holds the address, and both are tried again when they
// fail. For one address there is never more than one run at a time. A node that stops releases what it still holds, as there
// may be nobody to take it.
package hook

import (
	"context"
	"log/slog"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
)

// Times of the program's runs.
const (
	again       = time.Minute      // take, while the address is held
	firstRetry  = time.Second      // after a failure; then twice as long each time, up to again
	maxRun      = 30 * time.Second // then it is killed, and has failed
	maxReleases = 5                // the next holder takes the address anyway
	lastRelease = 10 * time.Second // for all that is still to be released when the node stops
)

// Config is what a Gate needs. All fields are.
type Config struct {
	Program string
	// Epoch gives the number of the decision by which this node is to hold an address; 0: another one is.
	Epoch  func(netip.Addr) uint64
	Logger *slog.Logger
}

// Gate is a gate.Gate that runs the program too.
type Gate struct {
	*gate.Gate
	hook *hook
}

// New wraps a gate.
func New(g *gate.Gate, cfg Config) *Gate {
	return &Gate{g, newHook(cfg, program(cfg.Program), gate.Now)}
}

// Set sets the permit, and runs the program if the address is new here or given up. It does not wait for that.
func (g *Gate) Set(address netip.Addr, link gate.Link, p gate.Permit) error {
	err := g.Gate.Set(address, link, p)
	if err == nil || p.Ask == 0 {
		g.hook.set(address, p.Ask)
	}
	return err
}

// Close closes the gate, and then has the program release what was held. It waits for that, but not for long.
func (g *Gate) Close() error {
	held := g.hook.held()
	err := g.Gate.Close()
	g.hook.close(held)
	return err
}

// run runs the program, until it has ended or ctx has.
type run func(ctx context.Context, args ...string) error

// hook keeps the program informed.
type hook struct {
	cfg Config
	run run
	now func() time.Duration

	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	mu   sync.Mutex
	told map[netip.Addr]*told
}

// told is what the program is to know of an address.
type told struct {
	verb  string
	epoch uint64
	until time.Duration // of the permit; nothing is taken after that

	current context.Context // ends when there is something newer
	replace context.CancelFunc
	done    chan struct{} // closed when no run is left
}

func newHook(cfg Config, r run, now func() time.Duration) *hook {
	h := &hook{cfg: cfg, run: r, now: now, told: map[netip.Addr]*told{}}
	h.ctx, h.stop = context.WithCancel(context.Background())
	return h
}

// set is told until when this node answers for an address.
func (h *hook) set(address netip.Addr, until time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	old, now := h.told[address], h.now()
	held := old != nil && old.verb == "take"
	if until <= now {
		if held {
			h.tell(address, &told{verb: "release", epoch: old.epoch})
		}
		return
	}
	epoch := h.cfg.Epoch(address)
	if held && old.until > now && (epoch == old.epoch || epoch == 0) {
		old.until = until // it goes on
		return
	}
	if epoch != 0 {
		h.tell(address, &told{verb: "take", epoch: epoch, until: until})
	}
}

// tell begins to run the program for something new. h.mu is held.
func (h *hook) tell(address netip.Addr, t *told) {
	if h.ctx.Err() != nil {
		return
	}
	t.current, t.replace = context.WithCancel(h.ctx)
	t.done = make(chan struct{})
	old := h.told[address]
	h.told[address] = t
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

// repeat runs the program as often as it takes.
func (h *hook) repeat(address netip.Addr, t *told) {
	retry := firstRetry
	for failures := 0; t.current.Err() == nil && h.valid(t); {
		ctx, cancel := context.WithTimeout(t.current, maxRun)
		err := h.run(ctx, t.verb, address.String(), strconv.FormatUint(t.epoch, 10))
		cancel()
		pause := again
		switch {
		case t.current.Err() != nil:
			return
		case err != nil:
			failures++
			h.cfg.Logger.Error("the program of --vip-hook has failed", "verb", t.verb, "address", address.String(), "epoch", t.epoch, "error", err)
			if t.verb == "release" && failures == maxReleases {
				return
			}
			pause, retry = retry, min(2*retry, again)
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

// valid says whether the program may still be run: a process that stood still must not take what it has lost.
func (h *hook) valid(t *told) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return t.verb != "take" || h.now() < t.until
}

// held lists the addresses that this node has now, with their epochs. What it took and has lost since may be another node's.
func (h *hook) held() map[netip.Addr]uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := map[netip.Addr]uint64{}
	for address, t := range h.told {
		if t.verb == "take" && h.now() < t.until {
			out[address] = t.epoch
		}
	}
	return out
}

// close releases what was held, gives that some time, and ends what runs.
func (h *hook) close(held map[netip.Addr]uint64) {
	h.mu.Lock()
	for address, t := range h.told {
		if epoch, ok := held[address]; ok {
			h.tell(address, &told{verb: "release", epoch: epoch})
		} else if t.verb == "take" {
			t.replace()
		}
	}
	h.mu.Unlock()
	end := time.AfterFunc(lastRelease, h.stop)
	h.running.Wait()
	end.Stop()
	h.mu.Lock()
	h.stop()
	h.mu.Unlock()
	h.running.Wait()
}
