package httpapi

import (
	"context"
	"slices"
	"time"

	"github.com/lbnode/lbnode/proxy/exposure"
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

// adviseExposure warns if a change removes authentication or access restrictions from some requests. before and after
// are the states before and after the change.
func (c *call) adviseExposure(before, after *state.View) {
	ctx, cancel := context.WithTimeout(c.r.Context(), exposureTimeout+time.Duration(after.Len(state.KindRoute))*exposurePerRoute)
	defer cancel()
	findings, complete := exposure.Compare(ctx, before, after, maxExposures)
	for _, f := range findings {
		c.warnings.addFirst(f.String())
	}
	for _, text := range exposure.CompareStreams(before, after, c.sharesHTTPS(after)) {
		c.warnings.addFirst(text)
	}
	if !complete {
		c.warnings.addFirst("only part of this change was checked for requests that lose their protection; verify the protected URLs with `lbctl explain`")
	}
}

// adviseOwnExposure warns if the change that this request committed leaves requests unprotected. The view passed as
// before may lag behind the leader or, for a retry, already contain the change. The earlier state is then rebuilt from
// the history, so that the warnings cover only this change.
func (c *call) adviseOwnExposure(before, after *state.View) {
	ch, ok := c.priorChange(after)
	if !ok {
		return
	}
	if !ch.Truncated && !slices.ContainsFunc(ch.Objects, func(o state.ObjectChange) bool { return affectsGuards(o.Kind) }) {
		return
	}
	if !ch.Truncated && !onlyChange(before, after, ch) {
		before = after.Without(ch)
	}
	c.adviseExposure(before, after)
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
