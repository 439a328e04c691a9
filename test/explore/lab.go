//go:build linux

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// The directories of the two sets of binaries.
const (
	current  = "current"
	previous = "previous"
)

// A lab runs one plan. It is the first process of its namespaces, and plays all clients, backends and operators.
type lab struct {
	*report
	ctx      context.Context
	clients  context.Context // ends when the clients leave
	plan     plan.Plan
	dir      string // the working directory
	troubles troubles
	secrets  *secrets
	nodes    []*node
	lanes    []*lane
	vips     *vipWatch
	backends *backends
	events   eventLog
	history  history
	visits   sync.Map // the requests in flight, by ID
	serial   atomic.Int64
	udpPorts atomic.Int64
	// mixed is set while a node runs the previous release. Its own faults are not this version's.
	mixed atomic.Bool
	// upgraded is when the last node was upgraded, or nil.
	upgraded atomic.Pointer[time.Time]

	mu         sync.Mutex
	watchUntil time.Time // when the last timer that a step has started runs out

	rotating sync.Mutex // held while the cluster key changes

	// Only the steps that run alone use these.
	backup         map[plan.Lane]plan.Site
	backupBackends []api.Backend
}

// runLab runs the plan in dir, and returns the exit code.
func runLab(dir string) int {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	l := &lab{ctx: ctx, dir: dir, report: &report{began: time.Now()}}
	l.history.byNote = map[string]api.Change{}
	// Spare threads would only spin. All plans together must fit a small machine.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
	until := os.Getenv(untilVariable)
	l.stalled = func(v violation) bool { return !v.since.IsZero() && l.troubles.any(span{v.since, v.when}, stalled) }
	l.found = func(v violation) {
		isFirst := until == anyFault && !v.known()
		if v.Kind == until || isFirst {
			time.AfterFunc(time.Second, cancel) // a stall is recorded when it ends
		}
	}
	done := make(chan error, 1)
	go func() { done <- l.run() }()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
	case <-time.After(planTimeout):
		err = errors.New("the plan has not ended in time")
	}
	if err = errors.Join(err, l.writeResult()); err != nil {
		l.logf("", "ERROR %v", err)
		return 1
	}
	return 0
}

func (l *lab) run() error {
	text, err := os.ReadFile(filepath.Join(l.dir, "plan"))
	if err != nil {
		return err
	}
	if l.plan, err = plan.Parse(string(text)); err != nil {
		return err
	}
	clients, stopClients := context.WithCancel(l.ctx)
	defer stopClients()
	l.clients = clients
	go l.watchMachine()
	if err := l.setUp(); err != nil {
		return err
	}
	var running sync.WaitGroup
	for _, lane := range l.lanes {
		running.Go(func() { lane.runClients(clients) })
	}
	go l.watchStatus(clients)
	go l.scan(clients)

	l.runSteps()
	l.awaitTimers()
	l.onAllLanes((*lane).check)
	l.checkEventsEnded()
	stopClients()
	running.Wait()
	l.checkLeaks()
	return nil
}

func (l *lab) setUp() (err error) {
	if err := os.Chdir(l.dir); err != nil {
		return err
	}
	l.mixed.Store(l.plan.Upgrade)
	if l.secrets, err = newSecrets(); err != nil {
		return err
	}
	if err := l.buildNetwork(); err != nil {
		return err
	}
	l.backends = &backends{lab: l, byAddress: map[string]*backend{}}
	if err := l.startServices(); err != nil {
		return err
	}
	if err := l.startCluster(); err != nil {
		return err
	}
	lines := slices.Clone(plan.Setup)
	for i := range l.plan.VIPs {
		lines = append(lines, fmt.Sprintf("add vip %s --id %s", vipAddress(i), vipName(i)))
	}
	for _, name := range l.plan.Lanes() {
		if name.IsSite() {
			lines = append(lines, fmt.Sprintf("add network %s-partners", name))
			l.lanes = append(l.lanes, newLane(l, name))
		}
	}
	lines = append(lines, "snapshot save empty.backup")
	l.must(run("", "cp", "cluster.key", "empty.key"))
	for _, line := range lines {
		// An old release lacks some commands.
		if r := l.operator("", plan.Step{}).line(line); !r.accepted() && r.code != exitUsage {
			return fmt.Errorf("lbctl %s: %s", line, r.text)
		}
	}
	if !l.secrets.roots.AppendCertsFromPEM([]byte(l.operator("", plan.Step{}).read("show", "root").stdout)) {
		return errors.New("lbctl show root printed no certificate")
	}
	for _, lane := range l.lanes {
		if err := lane.writeFiles(); err != nil {
			return err
		}
	}
	l.vips, err = l.watchVIPs()
	return err
}

// runSteps runs the lanes side by side, up to each step that runs alone.
func (l *lab) runSteps() {
	queues := map[plan.Lane][]plan.Step{}
	flush := func() {
		var wg sync.WaitGroup
		for name, steps := range queues {
			wg.Go(func() {
				if name.IsSite() {
					l.lane(name).busy.Store(true)
					defer l.lane(name).busy.Store(false)
				}
				for _, s := range steps {
					l.runStep(s)
				}
			})
		}
		wg.Wait()
		clear(queues)
	}
	for _, s := range l.plan.Steps {
		if s.Lane == plan.Everyone {
			flush()
			l.onAllLanes((*lane).applyFileIfNeeded)
			l.runStep(s)
		} else {
			queues[s.Lane] = append(queues[s.Lane], s)
		}
	}
	flush()
	l.onAllLanes((*lane).applyFileIfNeeded)
}

// stepGap returns the time that the clients get between the steps of a lane.
func (l *lab) stepGap() time.Duration {
	if slices.Contains(l.plan.Options, plan.OptionHurry) {
		return 400 * time.Millisecond
	}
	return 1200 * time.Millisecond
}

func (l *lab) runStep(s plan.Step) {
	l.logf(s.Lane, "STEP %s", s)
	var ran bool
	if s.Lane.IsSite() {
		ran = l.lane(s.Lane).run(s)
	} else {
		ran = plan.FindOp(s.Op).Nodes <= len(l.nodes) && clusterOps[s.Op](l, s)
	}
	l.count(func(c *counts) { c.Steps++ })
	if !ran {
		l.logf(s.Lane, "skipped")
		l.count(func(c *counts) { c.Skipped++ })
		return
	}
	l.keepWatching(5 * time.Second)
	l.sleep(l.stepGap())
}

func (l *lab) lane(name plan.Lane) *lane {
	return l.lanes[slices.IndexFunc(l.lanes, func(lane *lane) bool { return lane.name == name })]
}

func (l *lab) onAllLanes(f func(*lane)) {
	var wg sync.WaitGroup
	for _, lane := range l.lanes {
		wg.Go(func() { f(lane) })
	}
	wg.Wait()
}

// keepWatching makes the clients go on for some time, because lbnode has started a timer.
func (l *lab) keepWatching(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if until := time.Now().Add(d); until.After(l.watchUntil) {
		l.watchUntil = until
	}
}

func (l *lab) awaitTimers() {
	l.logf("", "all steps are done")
	poll(l.ctx, planTimeout, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return time.Now().After(l.watchUntil)
	})
}

// watchMachine records the moments at which this machine did not run the test. They are longer than half of the
// shortest timer that lbnode's protections rely on, the lease of a virtual IP.
func (l *lab) watchMachine() {
	const tick, longest = 50 * time.Millisecond, 400 * time.Millisecond
	for l.ctx.Err() == nil {
		before := time.Now()
		time.Sleep(tick)
		if took := time.Since(before); took > longest {
			l.troubles.beginAt(stalled, "", before)(10 * time.Second)
			l.count(func(c *counts) { c.Stalls++ })
			l.logf("", "this machine stalled for %s", took)
		}
	}
}

// ranPrevious reports whether a node still ran the previous release at a time.
func (l *lab) ranPrevious(at time.Time) bool {
	upgraded := l.upgraded.Load()
	return l.plan.Upgrade && (upgraded == nil || at.Before(*upgraded))
}

// violate records a violation, unless it may be the previous release's own fault.
func (l *lab) violate(v violation, format string, args ...any) {
	if l.ctx.Err() != nil { // the plan was ended early, and so is each wait
		return
	}
	v.Text = fmt.Sprintf(format, args...)
	if l.ranPrevious(cmp.Or(v.origin, time.Now())) && v.Rule != undisturbed && v.Rule != recovered {
		l.logf(v.Lane, "ignored while the previous release runs: %s", v)
		return
	}
	l.add(v)
}

// must ends the plan if the test itself cannot go on.
func (l *lab) must(err error) {
	if err != nil {
		l.logf("", "ERROR %v", err)
		os.Exit(1)
	}
}

func (l *lab) writeResult() error {
	l.report.mu.Lock() // never unlocked, because the process ends
	r := l.result
	r.Violations = slices.DeleteFunc(r.Violations, l.stalled)
	r.Counts.Took = time.Since(l.began)
	r.Counts.CPU = cpuTime()
	for _, n := range l.nodes {
		n.printLog()
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(l.dir, "result"), text, 0o644)
}

// newID returns a name that the plan has not used.
func (l *lab) newID(lane plan.Lane) string {
	return fmt.Sprintf("%s-n%d", cmp.Or(lane, "x"), l.serial.Add(1))
}

func (l *lab) sleep(d time.Duration) { pause(l.ctx, d) }

func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}

// poll reports whether done returns true within some time.
func poll(ctx context.Context, within time.Duration, done func() bool) bool {
	deadline := time.Now().Add(within)
	for gap := 20 * time.Millisecond; !done(); gap = min(2*gap, 500*time.Millisecond) {
		if time.Now().After(deadline) || ctx.Err() != nil {
			return false
		}
		pause(ctx, gap)
	}
	return true
}

// run runs a program with some input.
func run(input string, args ...string) error {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}
