//go:build linux

package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/test/explore/plan"
)

// A rule is one of the statements in DESIGN.md by which a plan is judged.
type rule int

const (
	undisturbed rule = iota + 1
	warned
	effective
	truthful
	reported
	foretold
	equivalent
	recovered
)

// A violation is evidence that a rule does not hold.
type violation struct {
	Rule  rule
	Kind  string // names the fault, so that it is recognized in other plans
	Lane  plan.Lane
	Text  string
	At    time.Duration // since the plan began
	since time.Time     // the start of what it is about, if a stall of this machine could explain it
	when  time.Time
	// origin is when its step or its connection began, which decides the release that it is about.
	origin time.Time
}

func (v violation) String() string {
	return fmt.Sprintf("rule %d, %s, %s at %.1f s: %s", v.Rule, v.Kind, v.Lane, v.At.Seconds(), v.Text)
}

func (v violation) known() bool { return knownFaults[v.Kind] != "" }

// knownFaults lists the kinds of violations that the product still has. They do not fail the test.
var knownFaults = map[string]string{}

// counts says how much a plan has done.
type counts struct {
	Steps, Skipped, Rejected int
	Requests, Excused        int
	Stalls                   int
	Took, CPU                time.Duration
}

func (c *counts) add(other counts) {
	c.Steps += other.Steps
	c.Skipped += other.Skipped
	c.Rejected += other.Rejected
	c.Requests += other.Requests
	c.Excused += other.Excused
	c.Stalls += other.Stalls
	c.Took += other.Took
	c.CPU += other.CPU
}

func (c counts) String() string {
	return fmt.Sprintf("%d steps (%d skipped, %d rejected), %d requests (%d excused), %d stalls, %.0f s, %.0f s of CPU time",
		c.Steps, c.Skipped, c.Rejected, c.Requests, c.Excused, c.Stalls, c.Took.Seconds(), c.CPU.Seconds())
}

// A result is what the process of a plan passes to the driver.
type result struct {
	Counts     counts
	Violations []violation
	log        []byte
}

// A report collects the result of a running plan, and writes its log.
type report struct {
	began time.Time
	found func(violation)
	// stalled reports whether a stall of this machine can explain a violation.
	stalled func(violation) bool

	mu     sync.Mutex
	result result
}

func (r *report) logf(lane plan.Lane, format string, args ...any) {
	text := strings.TrimRight(fmt.Sprintf(format, args...), "\n")
	prefix := fmt.Sprintf("%7.3f %-3s ", time.Since(r.began).Seconds(), lane)
	fmt.Fprintln(os.Stdout, prefix+strings.ReplaceAll(text, "\n", "\n"+prefix+"    "))
}

func (r *report) count(edit func(*counts)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	edit(&r.result.Counts)
}

// add records a violation, unless its lane already has one of that kind.
func (r *report) add(v violation) {
	v.when = time.Now()
	v.At = v.when.Sub(r.began)
	r.mu.Lock()
	r.result.Violations = slices.DeleteFunc(r.result.Violations, r.stalled)
	repeated := slices.ContainsFunc(r.result.Violations, func(other violation) bool { return other.Kind == v.Kind && other.Lane == v.Lane })
	if !repeated {
		r.result.Violations = append(r.result.Violations, v)
	}
	r.mu.Unlock()
	if !repeated {
		r.logf(v.Lane, "VIOLATION %s", v)
		r.found(v)
	}
}
