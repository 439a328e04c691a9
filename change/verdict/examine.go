package verdict

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/visits"
)

// patience is the additional time for a host that looks neither unchanged nor much worse.
const patience = 30 * time.Second

// examine compares the traffic of a subject's hosts, and concludes the subject if it can. later has the subjects after it.
func (t *trial) examine(ctx context.Context, s *subject, later []*subject) {
	elapsed := t.now.Sub(s.since)
	if elapsed < interval/2 {
		return
	}
	var open []*comparison
	for _, host := range slices.Sorted(maps.Keys(t.traffic)) {
		if !s.affects(host) || s.settled[host] {
			continue
		}
		if c := compare(host, t.traffic[host], s.index, elapsed); c.hasBaseline() {
			open = append(open, c)
		}
	}
	// An undo has inherited the trouble that it ends.
	undone := slices.DeleteFunc(slices.Clone(t.undone), func(e episode) bool { return e.to >= s.index })
	var worse []*comparison
	waiting := false
	for _, c := range open {
		inherited := c.inherited(undone) || slices.ContainsFunc(t.failures, func(f Failure) bool { return c.rise() >= minRise && f.explains(c) })
		switch {
		case !inherited && c.worse(len(open)):
			worse = append(worse, c)
		case elapsed < s.watch:
			waiting = true
		case inherited && c.worse(len(open)):
			s.setAside(c, fmt.Sprintf("requests to %s were already failing before the change", c.host))
		case c.unchanged():
			s.pass(c)
		case c.is.samples() >= minSamples && elapsed >= s.watch+patience:
			s.settleUnclear(c)
		case elapsed >= maxWatch+interval:
			s.setAside(c, fmt.Sprintf("%s had too little traffic after the change", c.host))
		default:
			waiting = true
		}
	}
	switch {
	case len(worse) > 0:
		t.blame(ctx, s, later, worse)
	case waiting:
	case len(t.missing) > 0 && len(s.settled) == 0 && elapsed < minWatch: // the traffic may be on a node that is slow to respond
	default:
		t.acquit(s)
	}
}

func (s *subject) settle(host string) {
	if s.settled == nil {
		s.settled = map[string]bool{}
	}
	s.settled[host] = true
}

func (s *subject) pass(c *comparison) {
	s.settle(c.host)
	s.passed = append(s.passed, &comparison{host: c.host, was: c.was, is: c.is})
}

func (s *subject) setAside(c *comparison, why string) {
	s.settle(c.host)
	s.doubt = cmp.Or(s.doubt, why)
}

// settleUnclear settles a host that has had enough time and traffic, but has never looked unchanged.
func (s *subject) settleUnclear(c *comparison) {
	if c.rise() < minRise {
		s.pass(c)
		return
	}
	s.setAside(c, fmt.Sprintf("%.0f%% of the requests to %s failed (before: %.0f%%), but only briefly, for few clients, or in addition to the usual traffic",
		100*c.is.share(), c.host, 100*c.was.share()))
}

// acquit concludes a subject that has not been blamed.
func (t *trial) acquit(s *subject) {
	result := state.JudgmentUnjudged
	text := cmp.Or(s.doubt, "the affected hosts had too little traffic before the change")
	if len(s.passed) > 0 {
		busiest := slices.MaxFunc(s.passed, func(a, b *comparison) int { return a.is.samples() - b.is.samples() })
		text = fmt.Sprintf("%d of %d sampled requests to %s failed (before: %d of %d)", busiest.is.bad, busiest.is.samples(), busiest.host, busiest.was.bad, busiest.was.samples())
		if len(s.passed) > 1 {
			text += fmt.Sprintf("; in all, %d hosts are served as before", len(s.passed))
		}
		if s.doubt == "" {
			result = state.JudgmentPassed
		} else {
			text = s.doubt + "; " + text
		}
	}
	if len(t.missing) > 0 {
		text += "; not counted, as down or older than 0.5.0: " + strings.Join(t.missing, ", ")
	}
	t.conclude(s, result, text)
}

// blame acts on the hosts that are much worse off since s, unless a later change is the cause.
func (t *trial) blame(ctx context.Context, s *subject, later []*subject, worse []*comparison) {
	slices.SortStableFunc(worse, func(a, b *comparison) int { return b.is.bad - a.is.bad })
	c := worse[0]
	later = slices.DeleteFunc(slices.Clone(later), func(l *subject) bool { return !l.affects(c.host) })
	if n := len(later); n > 0 && t.now.Sub(later[n-1].since) < minTrouble && c.elapsed < s.watch {
		return // the latest change may be the repair
	}
	suspects, cause := suspectsOf(s, later, c)
	switch {
	case cause != nil && c.after.between(s.index, cause.index).count(c.regulars).samples() >= minSamples:
		c.is = c.after.between(s.index, cause.index).count(c.regulars)
		s.pass(c)
	case cause != nil:
		s.setAside(c, fmt.Sprintf("%s was served until another change followed", c.host))
	case slices.ContainsFunc(suspects, func(s *subject) bool { return s.automatic }):
		setAllAside(suspects, c, fmt.Sprintf("requests to %s fail, but a rollout or a change of its backends began at the same time", c.host))
	case slices.ContainsFunc(suspects, func(s *subject) bool { return visits.Matches(s.removed, c.host) }) && c.is4xx():
		setAllAside(suspects, c, fmt.Sprintf("a route of %s was deleted, so its requests are expected to fail", c.host))
	case !slices.ContainsFunc(suspects, (*subject).requested) && t.awaitsRecovery(s, later, c.host):
	default:
		t.convict(ctx, suspects, worse)
	}
}

// awaitsRecovery reports whether a change after s was undone, and the host has yet to show whether that has helped. It
// cannot while a further change, which may repeat the mistake, waits for its own verdict.
func (t *trial) awaitsRecovery(s *subject, later []*subject, host string) bool {
	mayBeRepeated := slices.ContainsFunc(later, func(l *subject) bool { return l.requested() && !l.done })
	return slices.ContainsFunc(t.undone, func(e episode) bool {
		isRecent := t.now.Sub(e.ended) < minTrouble
		return e.host == host && e.to > s.index && (isRecent || mayBeRepeated)
	})
}

func (c *comparison) is4xx() bool { return c.after.symptom(c.regulars).status/100 == 4 }

func setAllAside(list []*subject, c *comparison, why string) {
	for _, s := range list {
		s.setAside(c, why)
	}
}

// suspectsOf returns s, and the later subjects that were in effect before the trouble showed. If the host was served
// until one of the later subjects, it returns only that one, as the cause.
func suspectsOf(s *subject, later []*subject, c *comparison) (suspects []*subject, cause *subject) {
	const expectedBad = 4 // the bad samples that s would have caused in that time, were it the cause
	slowEffect := s.watch > minWatch && c.after.symptom(c.regulars).status == http.StatusServiceUnavailable
	suspects = []*subject{s}
	for _, next := range later {
		until := c.after.between(s.index, next.index)
		had := until.count(c.regulars)
		share := c.after.between(next.index, newest).count(c.regulars).share()
		troubled := until.endsInTrouble(c.regulars, share/2) || had.bad >= 2 && had.share() >= share/2
		if troubled {
			break
		}
		if float64(had.samples())*share >= expectedBad && !slowEffect {
			return nil, next
		}
		if !next.done {
			suspects = append(suspects, next)
		}
	}
	return suspects, nil
}

// convict undoes the suspects that ask for it, or else reports all of them.
func (t *trial) convict(ctx context.Context, suspects []*subject, worse []*comparison) {
	f := newFailure(suspects, worse, t.now)
	requested := slices.DeleteFunc(slices.Clone(suspects), func(s *subject) bool { return !s.requested() })
	text := f.Problem
	if len(requested) > 0 {
		kept, err := t.undo(ctx, requested, affectedBy(requested, worse), f.Sources)
		if err != nil {
			t.Log.Warn("cannot undo a change that made requests fail; retrying", "index", f.Index, "error", err)
		}
		if kept == nil {
			return // the other suspects stay under watch, and are reported if the trouble lasts
		}
		text += "; it was not undone, because " + kept.Error()
	}
	f.Fix = f.advice(t.view)
	for _, s := range suspects {
		t.conclude(s, state.JudgmentFailed, text+"; "+f.Fix)
	}
	t.Log.Warn("a change made requests fail", "index", f.Index, "problem", text)
	t.report(f)
}

// affectedBy returns the comparisons of the hosts that any of the subjects affects.
func affectedBy(subjects []*subject, all []*comparison) (out []*comparison) {
	for _, c := range all {
		if slices.ContainsFunc(subjects, func(s *subject) bool { return s.affects(c.host) }) {
			out = append(out, c)
		}
	}
	return out
}

// undo undoes the suspects. kept is the reason why they must stay. If err is set, the outcome is unknown.
func (t *trial) undo(ctx context.Context, suspects []*subject, worse []*comparison, sources []string) (kept, err error) {
	for _, c := range worse {
		switch s := c.after.symptom(c.regulars); {
		case s.isRefusal():
			return fmt.Errorf("status %d may be its purpose", s.status), nil
		case s.unrouted:
			return errors.New("it stops routing these requests, which may be its purpose"), nil
		}
	}
	if len(sources) > 0 {
		return errors.New("the source may be the cause"), nil
	}
	var changes []*state.Change
	for _, s := range suspects {
		changes = append(changes, s.change)
	}
	cmd, kept := planUndo(t.view, changes)
	if kept != nil {
		return kept, nil
	}
	f := newFailure(suspects, worse, t.now)
	text := evidence(worse, "got")
	cmd.Note = "automatic rollback of " + f.cause()
	for _, s := range suspects {
		cmd.Judgments = append(cmd.Judgments, state.Judgment{Index: s.index, State: state.JudgmentUndone, Text: text})
	}
	index, err := t.commit(ctx, cmd)
	if refusal, refused := errors.AsType[*state.Refusal](err); refused {
		return fmt.Errorf("the rollback was rejected: %s", refusal.Message), nil
	}
	if err != nil {
		return nil, err
	}
	for _, s := range suspects {
		s.done = true
	}
	for _, c := range worse {
		t.undone = append(t.undone, episode{host: c.host, from: f.Index, to: index, ended: t.now})
	}
	t.undone = t.undone[max(len(t.undone)-maxHistories, 0):]
	t.Log.Warn("undid a change that made requests fail", "index", f.Index, "problem", text)
	t.report(Failure{
		Index: f.Index, Changes: f.Changes, Undone: true, Since: t.now, Expires: t.now.Add(undoneFor), Restored: f.HostNames(),
		Problem: fmt.Sprintf("the cluster undid %s, after which %s", f.cause(), text),
		Fix:     fmt.Sprintf("see the change with `lbctl history show %d`, and correct it before you repeat it", f.Index),
	})
	return nil, nil
}

func (t *trial) report(f Failure) {
	t.failures = append(t.failures[max(len(t.failures)+1-maxFailures, 0):], f)
	t.unsent = true
}
