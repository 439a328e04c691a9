//go:build linux

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/test/explore/plan"
)

const (
	// labVariable makes this program run one plan. Its value is the plan's directory.
	labVariable = "EXPLORE_LAB"
	// untilVariable names a kind of fault, or anyFault, at which that plan ends early.
	untilVariable = "EXPLORE_UNTIL"
	anyFault      = "*"

	planTimeout = 7 * time.Minute
)

// A driver runs plans, each in a process of its own.
type driver struct {
	options
	work string // holds a copy of the binaries, and a directory for each running plan

	mu       sync.Mutex
	total    counts
	plans    int
	findings map[string]*finding // by the kind of fault
	broken   []error             // plans that could not be run
}

// A finding is a kind of fault, with the first plan that showed it.
type finding struct {
	violation
	job   job
	plans int
}

func newDriver(o options) (*driver, error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("the plans run in network namespaces; run this as root")
	}
	for _, program := range []string{"ip", "nft", "nsenter"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, fmt.Errorf("%w; install iproute2, nftables and util-linux", err)
		}
	}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return nil, err
	}
	work, err := os.MkdirTemp("", "explore-")
	if err != nil {
		return nil, err
	}
	for release, dir := range map[string]string{current: o.bin, previous: cmp.Or(o.previous, o.bin)} {
		for _, program := range []string{"lbnode", "lbctl"} {
			if err := run("", "install", "-D", filepath.Join(dir, program), filepath.Join(work, release, program)); err != nil {
				return nil, errors.Join(err, os.RemoveAll(work))
			}
		}
	}
	return &driver{options: o, work: work, findings: map[string]*finding{}}, nil
}

// explore runs the jobs, and returns an error if one has shown a fault that is not known.
func (d *driver) explore(ctx context.Context, jobs iter.Seq[job]) error {
	began := time.Now()
	running, stop := context.WithCancel(ctx)
	defer stop()
	until := ""
	if d.first {
		until = anyFault
	}
	var wg sync.WaitGroup
	slots := make(chan struct{}, d.parallel)
	for j := range jobs {
		slots <- struct{}{}
		if running.Err() != nil {
			break
		}
		if d.manyLoops {
			j.plan.Options = append(slices.Clone(j.plan.Options), plan.OptionManyLoops)
		}
		wg.Go(func() {
			defer func() { <-slots }()
			r, err := d.runPlan(running, j.plan, until)
			if d.fixed {
				r, err = d.confirm(running, j, r, err)
			}
			if running.Err() == nil && d.record(j, r, err) && d.first {
				stop()
			}
		})
		awaitIdleCPU(running, func() bool { return len(slots) == 0 })
	}
	wg.Wait()
	fmt.Printf("\n%d plans in %s: %s\n", d.plans, time.Since(began).Round(time.Second), d.total)
	return errors.Join(append(d.broken, d.summarize(ctx), ctx.Err())...)
}

// confirm runs a failing job again, and keeps the faults that both runs show. The clients and the timing differ from run
// to run, so a rare fault would otherwise fail an unrelated change. Runs with new seeds report those.
func (d *driver) confirm(ctx context.Context, j job, first result, err error) (result, error) {
	if err == nil && !slices.ContainsFunc(first.Violations, func(v violation) bool { return !v.known() }) {
		return first, nil
	}
	fmt.Printf("%s: runs again, after %v\n", j.name, cmp.Or(err, errors.New(fmt.Sprint(first.Violations))))
	second, secondErr := d.runPlan(ctx, j.plan, "")
	if err == nil {
		second.Violations = slices.DeleteFunc(second.Violations, func(v violation) bool {
			return !slices.ContainsFunc(first.Violations, func(earlier violation) bool { return earlier.Kind == v.Kind && earlier.Lane == v.Lane })
		})
	}
	return second, secondErr
}

// runPlan runs a plan in new namespaces. All of its processes end with it.
func (d *driver) runPlan(ctx context.Context, p plan.Plan, until string) (r result, err error) {
	dir, err := os.MkdirTemp(d.work, "lab-")
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, removeCgroups(filepath.Base(dir)), os.RemoveAll(dir)) }()
	if err := os.WriteFile(filepath.Join(dir, "plan"), []byte(p.String()), 0o644); err != nil {
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, planTimeout+time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/proc/self/exe")
	cmd.Env = append(os.Environ(), labVariable+"="+dir, untilVariable+"="+until)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	r.log, err = cmd.CombinedOutput()
	if err != nil {
		return r, fmt.Errorf("the test failed: %w", err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "result"))
	if err != nil {
		return r, err
	}
	return r, json.Unmarshal(text, &r)
}

// record prints and saves the result of a job. It reports whether the job has shown a fault that is not known.
func (d *driver) record(j job, r result, err error) (failed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.plans++
	d.total.add(r.Counts)
	fmt.Printf("%s: %s\n", j.name, r.Counts)
	seen := map[string]bool{}
	for _, v := range r.Violations {
		if d.findings[v.Kind] == nil {
			d.findings[v.Kind] = &finding{violation: v, job: j}
		}
		if !seen[v.Kind] {
			d.findings[v.Kind].plans++
		}
		seen[v.Kind] = true
		if !v.known() {
			failed = true
			fmt.Printf("%s: %s\n", j.name, v)
		}
	}
	if failed || err != nil || d.keep {
		base := filepath.Join(d.out, j.name)
		err = errors.Join(err, os.WriteFile(base+".plan", []byte(j.plan.String()), 0o644), os.WriteFile(base+".log", r.log, 0o644))
	}
	if err != nil {
		fmt.Printf("%s: %v\n", j.name, err)
		d.broken = append(d.broken, fmt.Errorf("%s: %w; see %s.log", j.name, err, filepath.Join(d.out, j.name)))
	}
	return failed
}

// summarize prints each kind of fault, and shrinks the plans of the new ones.
func (d *driver) summarize(ctx context.Context) error {
	var unknown []*finding
	for _, kind := range slices.Sorted(maps.Keys(d.findings)) {
		f := d.findings[kind]
		if f.known() {
			fmt.Printf("known in %d plans: %s: %s\n", f.plans, kind, knownFaults[kind])
			continue
		}
		fmt.Printf("FAULT in %d plans, first in %s.plan: %s\n", f.plans, filepath.Join(d.out, f.job.name), f.violation)
		unknown = append(unknown, f)
	}
	if len(unknown) == 0 {
		return nil
	}
	var errs []error
	for _, f := range unknown {
		if f.job.generated && d.shrink > 0 && !d.fixed {
			errs = append(errs, d.saveShrunk(ctx, f, d.shrink/time.Duration(len(unknown))))
		}
	}
	return errors.Join(append(errs, fmt.Errorf("found %d kinds of faults", len(unknown)))...)
}

func (d *driver) saveShrunk(ctx context.Context, f *finding, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	small := plan.Shrink(ctx, f.job.plan, f.Lane, d.parallel, func(ctx context.Context, p plan.Plan) bool {
		r, err := d.runPlan(ctx, p, f.Kind)
		return err == nil && slices.ContainsFunc(r.Violations, func(v violation) bool { return v.Kind == f.Kind })
	})
	file := filepath.Join(d.out, f.Kind+".plan")
	fmt.Printf("shrunk from %d to %d steps: %s\n", len(f.job.plan.Steps), len(small.Steps), file)
	return os.WriteFile(file, fmt.Appendf(nil, "# %s\n%s", f.violation, small), 0o644)
}
