package verdict

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/visits"
)

const (
	// undoneFor is the time for which an undone change is reported.
	undoneFor = 5 * time.Minute
	// intendedAfter is the time after which requests that are refused, or match no route, count as intended.
	intendedAfter = time.Hour
	// maxFailures limits the open failures. The oldest give way.
	maxFailures = 100
)

// Failure is a change, or several changes in quick succession, after which clients got much worse responses. The leader
// sends its failures to the other nodes as JSON, so that a new leader can continue with them.
type Failure struct {
	Index   uint64    `json:"index"`             // of the first change
	Changes []uint64  `json:"changes,omitempty"` // the changes that are in the history, in log order
	Sources []string  `json:"sources,omitempty"` // the sources that made the other changes
	Undone  bool      `json:"undone,omitempty"`
	Severe  bool      `json:"severe,omitempty"` // most requests fail, and are not merely refused
	Since   time.Time `json:"since"`
	Problem string    `json:"problem"`
	Fix     string    `json:"fix"`

	Hosts   []FailingHost `json:"hosts,omitempty"`  // the hosts that still fail, worst first
	Expires time.Time     `json:"expires,omitzero"` // zero if the failure lasts as long as its hosts fail

	Restored []string `json:"restored,omitempty"` // the hosts that failed until the change was undone

	advisedAt uint64 // the View.ConfigGen for which Fix was written
}

// FailingHost holds what is needed to tell when a host has recovered.
type FailingHost struct {
	Name     string    `json:"name"`
	Regulars uint64    `json:"regulars"`
	Before   float64   `json:"before"` // the share of bad samples
	After    float64   `json:"after"`
	Seen     time.Time `json:"seen"` // when it last had a sample
}

// newFailure describes the effect of the suspects on the hosts, which are sorted worst first.
func newFailure(suspects []*subject, hosts []*comparison, now time.Time) Failure {
	f := Failure{Index: suspects[0].index, Since: suspects[0].since}
	for _, s := range suspects {
		if s.change != nil {
			f.Changes = append(f.Changes, s.index)
		} else if !slices.Contains(f.Sources, s.source) {
			f.Sources = append(f.Sources, s.source)
		}
	}
	for _, c := range hosts {
		f.Hosts = append(f.Hosts, FailingHost{Name: c.host, Regulars: c.regulars, Before: c.was.share(), After: c.is.share(), Seen: now})
	}
	s := hosts[0].after.symptom(hosts[0].regulars)
	f.Severe = hosts[0].is.share() >= 0.5 && !s.isRefusal()
	if s.isRefusal() || s.unrouted {
		f.Expires = now.Add(intendedAfter)
	}
	f.Problem = "since " + f.cause() + ", " + evidence(hosts, "get")
	return f
}

// HostNames returns the hosts whose requests fail, or failed until the change was undone. It returns none if the requests
// are refused or match no route, which may be intended.
func (f *Failure) HostNames() (names []string) {
	if f.Undone {
		return f.Restored
	}
	if !f.Expires.IsZero() {
		return nil
	}
	for _, host := range f.Hosts {
		names = append(names, host.Name)
	}
	return names
}

// cause names the changes.
func (f *Failure) cause() string {
	var parts []string
	if len(f.Changes) > 0 {
		parts = append(parts, nameChanges(f.Changes))
	}
	for _, source := range f.Sources {
		parts = append(parts, fmt.Sprintf("a change by source %s", source))
	}
	return strings.Join(parts, " and ")
}

func nameChanges(indexes []uint64) string {
	const most = 5
	last := len(indexes) - 1
	switch {
	case last == 0:
		return fmt.Sprintf("change %d", indexes[0])
	case last >= most:
		return fmt.Sprintf("%d changes from %d to %d", len(indexes), indexes[0], indexes[last])
	}
	var numbers []string
	for _, index := range indexes[:last] {
		numbers = append(numbers, strconv.FormatUint(index, 10))
	}
	return fmt.Sprintf("changes %s and %d", strings.Join(numbers, ", "), indexes[last])
}

// evidence describes what the clients of the hosts receive. verb is "get" or "got".
func evidence(hosts []*comparison, verb string) string {
	c := hosts[0]
	result := "no complete response"
	if status := c.after.symptom(c.regulars).status; status >= http.StatusBadRequest {
		result = strconv.Itoa(status)
	}
	text := fmt.Sprintf("%.0f%% of the requests to %s %s %s (before: %.0f%% failed)", 100*c.is.share(), c.host, verb, result, 100*c.was.share())
	if len(hosts) > 1 {
		text += fmt.Sprintf("; in all, %d hosts are affected", len(hosts))
	}
	return text
}

// history returns the failure's changes that are still in the history.
func (f *Failure) history(v *state.View) (out []*state.Change) {
	for _, index := range f.Changes {
		if change, ok := v.Change(index); ok {
			out = append(out, change)
		}
	}
	return out
}

// advice returns the commands that undo the changes, newest first.
func (f *Failure) advice(v *state.View) string {
	const most = 5
	changes := f.history(v)
	var steps []string
	for _, change := range slices.Backward(changes) {
		if change.Truncated || len(steps) == most {
			steps = append(steps, "find the earlier settings with `lbctl history`")
			break
		}
		step := fmt.Sprintf("run `lbctl rollback %d`", change.Index)
		if len(state.Undo(v, change, false).Changed) > 0 { // also if a later suspect has written one of its objects
			step = fmt.Sprintf("run `lbctl rollback %d --force`", change.Index)
		}
		steps = append(steps, step)
	}
	for _, source := range f.Sources {
		steps = append(steps, "undo the change where source "+source+" reads it")
	}
	if len(steps) == 0 {
		return "correct the change, which the history no longer has"
	}
	return "if that is not intended, " + strings.Join(steps, ", then ")
}

// update removes the hosts that have recovered or have no traffic, and reports whether the failure lasts.
func (f *Failure) update(v *state.View, traffic map[string]history, now time.Time) bool {
	const period, enough = 5 * time.Second, 30 // enough expected bad samples that their absence is not chance
	if f.expired(now) || f.Undone {
		return !f.expired(now)
	}
	changes := f.history(v)
	if len(f.Sources) == 0 && len(changes) == len(f.Changes) && rolledBack(v, changes...) {
		return false
	}
	var failing []FailingHost
	for _, host := range f.Hosts {
		h := traffic[host.Name].between(f.Index, newest)
		rise := host.After - host.Before
		recent := h.recent(host.Regulars, period, int(enough/max(rise, minRise)))
		if recent.samples() > 0 {
			host.Seen = now.Add(-h[len(h)-1].Age)
		}
		recovered := recent.good > 0 && recent.share() < host.Before+rise/4
		if !recovered && now.Sub(host.Seen) < visits.Retention {
			failing = append(failing, host)
		}
	}
	f.Hosts = failing
	return len(failing) > 0
}

func (f *Failure) expired(now time.Time) bool { return !f.Expires.IsZero() && now.After(f.Expires) }

// explains reports whether the failure accounts for the bad samples of a comparison.
func (f *Failure) explains(c *comparison) bool {
	return slices.ContainsFunc(f.Hosts, func(h FailingHost) bool { return h.Name == c.host && c.is.share() < h.After+minRise })
}
