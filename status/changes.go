package status

import (
	"slices"
	"strconv"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/verdict"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/timeline"
)

// undoLag is how long failures can seem recent after an undo. They are counted in steps, the latest step is not reported
// yet, and requests may have been in flight.
const undoLag = 3 * timeline.Step

// Blame is the part of a [Condition] with which the leader reports a change of the configuration instead of itself.
type Blame struct {
	Index   uint64 `json:"index"` // 0 if the history lacks the change
	Source  string `json:"source,omitempty"`
	Problem string `json:"problem"`
	// Hosts is the result of [verdict.Failure.HostNames].
	Hosts []string `json:"hosts,omitempty"`
	// Affected holds all hosts that still fail, including those whose requests are refused or match no route.
	Affected []string `json:"affected,omitempty"`
}

// WatchChanges adds the changes after which clients got much worse responses. It may only be called while the node is
// being built, and failures must not block.
func (c *Conditions) WatchChanges(failures func() []verdict.Failure) { c.failures = failures }

func (c *Conditions) changes() (out []Condition) {
	if c.failures == nil {
		return nil
	}
	for _, f := range c.failures() {
		blame := &Blame{Problem: f.Problem, Hosts: f.HostNames()}
		for _, host := range f.Hosts {
			blame.Affected = append(blame.Affected, host.Name)
		}
		if len(f.Changes) > 0 {
			blame.Index = f.Changes[0]
		} else {
			blame.Source = f.Sources[0]
		}
		// Older nodes show the text.
		found := Condition{Code: ChangeFailing.Name, Level: api.LevelWarning, Text: "reports that " + f.Problem, Fix: f.Fix, Since: f.Since, Blame: blame}
		if f.Undone {
			found.Code = ChangeUndone.Name
		} else if f.Severe {
			found.Level = api.LevelCritical
		}
		out = append(out, found)
	}
	return out
}

// blameFinding returns the finding of a condition that has a Blame. It names no node, because a new leader continues it.
func (c Condition) blameFinding(routes routesByHost) Finding {
	f := CodeNamed(c.Code).Finding("change", strconv.FormatUint(c.Blame.Index, 10), c.Blame.Problem, c.Fix)
	if c.Blame.Source != "" {
		f.Kind = "source"
		f.ID = c.Blame.Source
	}
	for _, host := range c.Blame.Hosts {
		f.Routes = append(f.Routes, routes.serving(host)...)
	}
	f.Routes = slices.Compact(slices.Sorted(slices.Values(f.Routes)))
	return f.WithLevel(c.Level).WithSince(c.Since)
}

// routesByHost holds the IDs of the routes by their host patterns. Routes without a host have the empty pattern.
type routesByHost map[string][]string

// indexRoutes returns the routes of v, or nil if no condition needs them.
func indexRoutes(v *state.View, conditions map[string][]Condition) routesByHost {
	needed := false
	for _, all := range conditions {
		needed = needed || slices.ContainsFunc(all, func(c Condition) bool { return c.Blame != nil })
	}
	if !needed {
		return nil
	}
	index := routesByHost{}
	for r := range v.Routes() {
		patterns := []string{""}
		if r.Match.Host != "" {
			patterns = r.Match.AllHosts()
		}
		for _, pattern := range patterns {
			index[pattern] = append(index[pattern], r.ID)
		}
	}
	return index
}

// serving returns the routes with the most specific pattern that covers host. Broader routes mostly serve other sites,
// whose failures need their own alarm.
func (x routesByHost) serving(host string) []string {
	if own := x[host]; own != nil {
		return own
	}
	for i, c := range host {
		if c == '.' && x["*"+host[i:]] != nil {
			return x["*"+host[i:]]
		}
	}
	return x[""]
}

// markUndone sets [Finding.Undone] on the symptoms that the undo of a change has ended.
func (d Diagnosis) markUndone(now time.Time) {
	for _, undo := range d.Findings {
		if undo.Code != ChangeUndone.Name || undo.Since == nil {
			continue
		}
		restored := func(e Object) bool { return e.Kind == "route" && slices.Contains(undo.Routes, e.ID) }
		unrelated := func(f Failure) bool { return !restored(f.Entrance) }
		for i, o := range d.Findings {
			entrances := d.Entrances(o.Object(), o.Pool)
			isStray := o.Stray && slices.ContainsFunc(entrances, restored)
			failedSince := !isStray && now.Sub(*undo.Since) > o.Quiet+undoLag
			if CodeNamed(o.Code).Role != Symptom || failedSince {
				continue
			}
			if !slices.ContainsFunc(d.Failures(entrances), unrelated) {
				d.Findings[i].Undone = true
			}
		}
	}
}
