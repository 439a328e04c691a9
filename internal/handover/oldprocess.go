package handover

import (
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// MaxOldProcesses limits the number of replaced processes that may still serve connections. When another process is
// replaced, the oldest is ended.
const MaxOldProcesses = 10

// abortGrace is how long an old process has to close its connections and exit before it is killed.
const abortGrace = 2 * time.Second

// Process describes a replaced process. PID and Version are unknown if it runs version 0.3.0 or earlier.
type Process struct {
	PID      int       `json:"pid"`
	Version  string    `json:"version"`
	Replaced time.Time `json:"replaced,omitzero"`
	// ObeysOrders is false for version 0.4.0 and earlier; see [Order].
	ObeysOrders bool `json:"obeys_orders,omitempty"`
}

// oldProcess is the connection to a replaced process. Predecessor.mu guards the fields that change.
type oldProcess struct {
	Process
	link *link
	gone chan struct{} // closed when the connection has closed

	running Running
	quiet   bool
	hurried bool
	aborted bool

	replacements Replacements
}

// mayUse reports whether the process has requests to a backend, or can still start some.
func (o *oldProcess) mayUse(backend string) bool { return o.running[backend] > 0 || !o.quiet }

// follow adds o to the old processes, and receives its messages until the connection closes. p.mu must be held.
func (p *Predecessor) follow(o *oldProcess) {
	o.gone = make(chan struct{})
	p.old = append(p.old, o)
	go func() {
		defer close(o.gone)
		o.link.receive(func(m message) { p.handleMessage(o, m) })
		o.link.conn.Close()
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.old = slices.DeleteFunc(p.old, func(other *oldProcess) bool { return other == o }); len(p.old) == 0 {
			p.finish()
		}
	}()
}

// adopt follows an earlier process that [Predecessor.PassOn] has introduced, and enforces MaxOldProcesses.
func (p *Predecessor) adopt(l *link, m message) {
	adopted := &oldProcess{Process: *m.Earlier, link: l, running: m.Running, quiet: m.Quiet, replacements: m.Replacements}
	p.mu.Lock()
	p.follow(adopted)
	slices.SortStableFunc(p.old, func(a, b *oldProcess) int { return a.Replaced.Compare(b.Replaced) })
	serving := slices.DeleteFunc(slices.Clone(p.old), func(o *oldProcess) bool { return o.aborted })
	if len(serving) > MaxOldProcesses && serving[0].PID != 0 {
		oldest := serving[0]
		oldest.aborted = true
		p.ended = &Ended{Process: oldest.Process, At: time.Now(), InFlight: oldest.running.total()}
		go oldest.abort()
	}
	p.mu.Unlock()
	p.sendStanding(adopted)
	if len(serving) > MaxOldProcesses/2 { // processes that have only idle connections must not displace one with active ones
		p.hurry(func(o *oldProcess) bool { return o.link != p.link })
	}
}

// abort makes the process close its connections and exit, and kills it if it does not.
func (o *oldProcess) abort() {
	o.link.command(message{Abort: true})
	select {
	case <-o.gone:
	case <-time.After(abortGrace):
		signal(o.PID, syscall.SIGKILL)
	}
}

// signal sends s to a process. It does nothing if the PID is unknown.
func signal(pid int, s os.Signal) {
	if pid <= 0 {
		return
	}
	if process, err := os.FindProcess(pid); err == nil {
		_ = process.Signal(s) // fails only if the process has exited
		_ = process.Release()
	}
}

// each calls f for each old process, oldest first, with p.mu held.
func (p *Predecessor) each(f func(*oldProcess)) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, o := range p.old {
		f(o)
	}
}

// selectOld returns the old processes for which selected returns true. It calls selected with p.mu held.
func (p *Predecessor) selectOld(selected func(*oldProcess) bool) (out []*oldProcess) {
	p.each(func(o *oldProcess) {
		if selected(o) {
			out = append(out, o)
		}
	})
	return out
}

// PassOn connects each old process directly to next, so that this process can exit before they do. A process that
// cannot be passed on stays with p, and the caller must relay its counts and orders. PassOn must be called between
// [Successor.Take] and [Successor.SendSessions].
func (p *Predecessor) PassOn(next *Successor) error {
	if !next.AdoptsProcesses {
		return nil
	}
	for _, o := range p.selectOld(func(o *oldProcess) bool { return o.PID != 0 && !o.aborted }) {
		p.mu.Lock()
		introduction := message{Earlier: new(o.Process), Running: o.running, Quiet: o.quiet, Replacements: o.replacements}
		p.mu.Unlock()
		if err := connect(next.link.Load(), introduction, o.link); err != nil {
			return err
		}
		o.link.conn.Close()
	}
	return nil
}

// Processes returns the old processes that are still running, oldest first.
func (p *Predecessor) Processes() (out []Process) {
	p.each(func(o *oldProcess) {
		if !o.aborted {
			out = append(out, o.Process)
		}
	})
	return out
}

// Outdated returns the old processes that have connections, but run a version that does not obey every [Order].
func (p *Predecessor) Outdated() (out []Process) {
	p.each(func(o *oldProcess) {
		serves := o.running.total() > 0 || !o.quiet
		if serves && !o.ObeysOrders && !o.aborted {
			out = append(out, o.Process)
		}
	})
	return out
}

// Ended describes an old process that was ended because of [MaxOldProcesses].
type Ended struct {
	Process
	At       time.Time
	InFlight int64
}

// LastEnded returns the last process that was ended because of [MaxOldProcesses], or nil.
func (p *Predecessor) LastEnded() *Ended {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ended
}

// Running returns the in-flight requests of all old processes. The caller may modify the result.
func (p *Predecessor) Running() Running {
	sum := Running{}
	p.each(func(o *oldProcess) {
		for backend, n := range o.running {
			sum[backend] += n
		}
	})
	return sum
}

// InFlight returns the number of requests that the old processes still have in flight to a backend. It includes
// requests to the backends listed by [Predecessor.ReplacedBy].
func (p *Predecessor) InFlight(backend string) (n int64) {
	p.each(func(o *oldProcess) {
		n += o.running[backend]
		for _, removed := range o.replacements[backend] {
			n += o.running[removed]
		}
	})
	return n
}

// Quiet reports whether all old processes have stopped starting new requests.
func (p *Predecessor) Quiet() bool {
	return len(p.selectOld(func(o *oldProcess) bool { return !o.quiet })) == 0
}

// Hurry asks the old processes to close their idle client connections, so that they stop starting new requests sooner;
// see [Predecessor.Quiet].
func (p *Predecessor) Hurry() { p.hurry(func(*oldProcess) bool { return true }) }

func (p *Predecessor) hurry(selected func(*oldProcess) bool) {
	for _, o := range p.selectOld(func(o *oldProcess) bool {
		needed := selected(o) && !o.quiet && !o.hurried
		o.hurried = o.hurried || needed
		return needed
	}) {
		o.link.command(message{Hurry: true})
	}
}

// Abort makes the old processes close their connections, and waits until they have exited or have been killed. Version
// 0.3.0 and earlier cannot be aborted, and exit after their own drain timeout.
func (p *Predecessor) Abort() {
	var all sync.WaitGroup
	defer all.Wait()
	p.each(func(o *oldProcess) {
		if o.PID != 0 {
			o.aborted = true
			all.Go(o.abort)
		}
	})
}

// Hangup sends SIGHUP to the old processes.
func (p *Predecessor) Hangup() {
	for _, process := range p.Processes() {
		signal(process.PID, syscall.SIGHUP)
	}
}

// Finished returns a channel that is closed when all old processes have finished their requests, have exited or have
// been passed on.
func (p *Predecessor) Finished() <-chan struct{} { return p.finished }
