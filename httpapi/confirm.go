package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
)

const paramConfirmWithin = "confirm_within"

// confirmWithin parses the confirm_within parameter. It returns 0 if the change needs no confirmation.
func (c *call) confirmWithin() (time.Duration, error) {
	if !url.Values(c.params).Has(paramConfirmWithin) {
		return 0, nil
	}
	d, err := time.ParseDuration(c.params.get(paramConfirmWithin))
	if err != nil || d < api.MinConfirm || d > api.MaxConfirm {
		return 0, badParam(paramConfirmWithin, "must be a duration from %s to %s, such as 5m, got %q", api.MinConfirm, api.MaxConfirm, c.params.get(paramConfirmWithin))
	}
	return d, nil
}

// confirmBy returns the confirmation deadline of the change at index, or nil if the change needs no confirmation.
func (c *call) confirmBy(index uint64) *time.Time {
	p, ok := c.s.cfg.Store.View().Pending(index)
	if !ok {
		return nil
	}
	return timeOrNil(p.Deadline)
}

// priorChange returns the change that an earlier attempt of this request made, if any.
func (c *call) priorChange(v *state.View) (*state.Change, bool) {
	ch, ok := change.Committed(v, c.requestID())
	if !ok {
		return nil, false
	}
	return c.caller.redactChange(ch), true
}

// listPending handles GET /apply/pending.
func listPending(c *call) (response, error) {
	v := c.s.cfg.Store.View()
	return response{body: c.s.pendingResponse(v), view: v}, nil
}

func (s *Server) pendingResponse(v *state.View) []api.Pending {
	out := []api.Pending{}
	for p := range v.Pendings() {
		ch := changeWithObjects(p.Change, len(p.Change.Objects), naming.Names{v})
		out = append(out, api.Pending{
			Index: p.Index, Time: ch.Time, Actor: ch.Actor, Summary: ch.Summary, NamedSummary: ch.NamedSummary, ConfirmBy: p.Deadline.UTC(),
			Remaining: max(p.Deadline.Sub(s.cfg.Now()), 0).Round(time.Millisecond).String(), Objects: ch.Objects,
		})
	}
	return out
}

// confirm handles POST /apply/confirm, which makes a pending change permanent.
func confirm(c *call) (response, error) {
	index, given, err := c.params.number(paramIndex, 1, 1<<63-1)
	if err != nil {
		return response{}, err
	}
	if err := c.noBody(); err != nil {
		return response{}, err
	}
	if !given {
		if index, err = c.onlyPending(); err != nil {
			return response{}, err
		}
	}
	res, err := c.propose(change.Txn, &document.Batch{Confirm: &state.Confirmation{Index: index}}, fmt.Sprintf("confirmed change %d", index))
	if err != nil {
		return response{}, err
	}
	return response{body: api.ConfirmResult{Index: res.Index, Confirmed: index}}, nil
}

// onlyPending returns the log index of the change that is awaiting confirmation, and fails unless there is exactly one.
// It catches up with the leader first, because this node may not have applied the change yet.
func (c *call) onlyPending() (uint64, error) {
	ctx, cancel := context.WithTimeout(c.r.Context(), c.s.cfg.WriteTimeout)
	defer cancel()
	if err := c.s.cfg.Reads.CatchUp(ctx, api.ReadLinearizable); err != nil {
		return 0, c.waitError(ctx, err, "this node did not catch up with the leader within %s; specify the index of the change", c.s.cfg.WriteTimeout)
	}
	v := c.s.cfg.Store.View()
	if ch, ok := c.priorChange(v); ok { // this request is a retry of a confirmation that already succeeded
		if text, found := strings.CutPrefix(changeContext(ch), "confirmed change "); found {
			if index, err := strconv.ParseUint(text, 10, 64); err == nil {
				return index, nil
			}
		}
	}
	var waiting []string
	var index uint64
	for p := range v.Pendings() {
		index = p.Index
		waiting = append(waiting, strconv.FormatUint(p.Index, 10))
	}
	switch len(waiting) {
	case 0:
		return 0, &failure{status: http.StatusNotFound, code: api.CodeNotFound, detail: "no change is waiting for confirmation"}
	case 1:
		return index, nil
	}
	return 0, &failure{
		status: http.StatusConflict, code: api.CodeAmbiguous,
		detail: fmt.Sprintf("%d changes are waiting for confirmation; specify one of these indexes: %s", len(waiting), strings.Join(waiting, ", ")),
	}
}
