package status

import (
	"slices"
	"time"

	"github.com/lbnode/lbnode/stats/timeline"
)

const (
	// staleSteps is the number of steps after which a failure is no longer recent.
	staleSteps = int(30 * time.Second / timeline.Step)
	// freshSteps is the length of the period that Course.Fresh covers.
	freshSteps = int(15 * time.Second / timeline.Step)
	// latestSteps is the length of the period that Course.Latest covers.
	latestSteps = int(10 * time.Second / timeline.Step)
	// patternSteps is the length of the period from which the frequency of failures is estimated.
	patternSteps = int(time.Minute / timeline.Step)
	// missedFailures is the number of failures that must have failed to occur to show a recovery. By chance, that
	// happens less than once in a hundred times.
	missedFailures = 5
)

// Course describes what has happened to an object on one node since its requests last went wrong. The counts of the last
// minute cannot tell a present outage from one that has just ended. The zero value means that requests still go wrong.
type Course struct {
	Quiet  int    `json:"quiet,omitempty"`  // the number of steps since the last bad one
	Pause  int    `json:"pause,omitempty"`  // the longest run of good steps between the bad ones of the minute before that
	Served uint64 `json:"served,omitempty"` // the conclusive requests of the quiet steps
	Needed uint64 `json:"needed,omitempty"` // the number of requests that would have had missedFailures in that minute
	Fresh  uint64 `json:"fresh,omitempty"`  // the requests that went wrong in the last freshSteps
	// Latest is the number of requests in the last latestSteps, and LatestFailed is how many of them failed.
	Latest       uint64 `json:"latest,omitempty"`
	LatestFailed uint64 `json:"latest_failed,omitempty"`
	// Suspect is the key of the only client whose requests have failed, or 0; see [stats.Handle.Streak].
	Suspect uint64 `json:"suspect,omitempty"`
}

// courseOf returns the course of the given steps, which are ordered from the newest. It reports false if none is bad.
func courseOf(steps []timeline.Packed) (Course, bool) {
	var c Course
	var bad, requests uint64 // from the oldest bad step of the pattern to the newest
	var good int             // the current run of good steps
	var served uint64        // in that run
	for age, p := range steps {
		if bad > 0 && age >= c.Quiet+patternSteps {
			break
		}
		var s timeline.Sample
		s.Add(p)
		n := countOf(&s)
		if age < latestSteps {
			c.Latest += n.Requests
			c.LatestFailed += less(n.Failed, n.Excused)
		}
		wrong := n.wrong(s[timeline.Overdue])
		switch {
		case wrong == 0:
			good++
			served += n.conclusive()
			continue
		case bad == 0:
			c.Quiet = good
			c.Served = served
		default:
			c.Pause = max(c.Pause, good)
			requests += served
		}
		if age < freshSteps {
			c.Fresh += wrong
		}
		bad += wrong
		requests += max(n.conclusive(), wrong)
		good = 0
		served = 0
	}
	if bad == 0 {
		return Course{}, false
	}
	c.Needed = missedFailures * requests / bad
	return c, true
}

// wrong returns how many requests of one step went wrong. It returns 0 if their share could not cause a finding.
func (c Count) wrong(overdue uint64) (n uint64) {
	if c.Failed*100 >= c.Requests*warningPercent {
		n += less(c.Failed, c.Excused)
	}
	if c.Unanswered*100 >= c.conclusive()*unansweredPercent {
		n += c.Unanswered
	}
	if overdue >= minFailures && overdue > c.conclusive() {
		n += overdue
	}
	return n
}

// Phase says whether the failures in an object's [Traffic] continue.
type Phase uint8

// Values of Phase.
const (
	Ongoing   Phase = iota
	Dormant         // no request has gone wrong lately, but too few were served to show a recovery
	Recovered       // the clients are served again
)

// setPhase combines the courses of all nodes on which the object had failures.
func (t *Traffic) setPhase(courses []Course) {
	if len(courses) == 0 {
		return
	}
	var needed, fresh uint64
	settled := true
	t.quiet = courses[0].Quiet
	for _, c := range courses {
		t.servedSince += c.Served
		t.quiet = min(t.quiet, c.Quiet)
		fresh += c.Fresh
		needed = max(needed, c.Needed)
		settled = settled && c.Quiet > 2*c.Pause // failures that come in bursts have not ended with one burst
	}
	t.sparse = fresh < minFailures
	t.stray = t.sparse && 2*fresh < latestOf(courses).Requests
	switch {
	case settled && t.servedSince >= needed:
		t.Phase = Recovered
	case t.quiet >= staleSteps:
		t.Phase = Dormant
	}
}

// within returns the traffic of a backend of pool. A backend needs longer than its pool to show a recovery, and must
// raise no alarm meanwhile. A backend that has served nothing since its failures is only being avoided.
func (t Traffic) within(pool Traffic) Traffic {
	// The step in which an outage ends can be bad for the backend and good for the pool.
	followsPool := pool.Phase == Recovered && t.quiet+1 >= pool.quiet && t.servedSince > 0
	if followsPool && t.Phase == Ongoing {
		t.Phase = Dormant
	}
	return t
}

// oneClient reports whether all nodes have the same suspect.
func oneClient(courses []Course) bool {
	other := func(c Course) bool { return c.Suspect == 0 || c.Suspect != courses[0].Suspect }
	return len(courses) > 0 && !slices.ContainsFunc(courses, other)
}

// latestOf returns the sum of the latest requests.
func latestOf(courses []Course) (sum Count) {
	for _, c := range courses {
		sum.Requests += c.Latest
		sum.Failed += c.LatestFailed
	}
	return sum
}

// hasDeepened reports whether nearly all of the latest requests failed, after the earlier ones deserved a warning.
func (t Traffic) hasDeepened() bool {
	earlier := Count{
		Requests: less(t.Minute.Requests, t.latest.Requests), Failed: less(t.Minute.Failed, t.latest.Failed), Excused: t.Minute.Excused,
	}
	return t.latest.Failed >= minDeepFailures && t.latest.exceeds(deepPercent) && earlier.exceeds(warningPercent)
}

// present returns t without its failures if it has recovered, and notes whether they have deepened.
func (t Traffic) present() Traffic {
	if t.Phase != Recovered {
		t.deepened = t.hasDeepened()
		return t
	}
	served := func(c Count) Count {
		return Count{Requests: less(c.Requests, c.Failed+c.Unanswered), Doubtful: c.Doubtful}
	}
	t.Minute = served(t.Minute)
	t.FiveMinutes = served(t.FiveMinutes)
	return t
}
