package change

import (
	"context"
	"slices"
	"time"

	"github.com/lbnode/lbnode/change/exposure"
	"github.com/lbnode/lbnode/state"
)

const (
	// maxExposures limits the warnings about requests that a change leaves unprotected. It is less than maxWarnings, to
	// leave room for a notice that the list is incomplete.
	maxExposures = maxWarnings - 2
	// exposureTimeout and exposurePerRoute limit the time spent analyzing a change in which many routes overlap.
	exposureTimeout  = 2 * time.Second
	exposurePerRoute = 40 * time.Microsecond
)

func affectsGuards(k state.Kind) bool {
	return k == state.KindRoute || k == state.KindFrontend || k == state.KindNetwork || k == state.KindStream || k == state.KindPool
}

// adviseExposure warns if a change removes authentication or access restrictions from some requests.
func (a *adviser) adviseExposure() {
	before, after := a.before, a.after
	affected := slices.ContainsFunc(a.refs, func(r Ref) bool { return affectsGuards(r.Kind) })
	if ch, ok := Committed(a.wholeAfter, a.change.Command.RequestID); ok {
		affected = ch.Truncated || slices.ContainsFunc(ch.Objects, func(o state.ObjectChange) bool { return affectsGuards(o.Kind) })
	} else if a.wholeAfter != a.change.next || a.wholeAfter.ConfigGen == a.wholeBefore.ConfigGen {
		return // the command changes nothing
	}
	if !affected {
		return
	}
	ctx, cancel := context.WithTimeout(a.ctx, exposureTimeout+time.Duration(after.Len(state.KindRoute))*exposurePerRoute)
	defer cancel()
	findings, complete := exposure.Compare(ctx, before, after, maxExposures)
	for _, f := range findings {
		a.addFirst(f.String())
	}
	for _, text := range exposure.CompareStreams(before, after, a.sharesHTTPS(after)) {
		a.addFirst(text)
	}
	if !complete {
		a.addFirst("only part of this change was checked for requests that lose their protection; verify the protected URLs with `lbctl explain`")
	}
}

// onlyChange reports whether ch is the only change between two views.
func onlyChange(before, after *state.View, ch *state.Change) bool {
	for other := range after.ChangesAfter(before.Index) {
		if other != ch {
			return false
		}
	}
	return before.Index < ch.Index
}

// Committed returns the change that the request with the given ID has made, if any.
func Committed(v *state.View, requestID string) (*state.Change, bool) {
	res, ok := v.ResultOf(requestID)
	if !ok || res.Refusal != nil {
		return nil, false
	}
	ch, ok := v.Change(res.Index)
	return ch, ok && ch.RequestID == requestID
}
