package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

const (
	paramTypes = "types"
	paramKinds = "kinds"
)

// maxFromAhead is how far the from parameter may be past the end of the log. A larger gap is treated as a client error
// rather than as replication lag.
const maxFromAhead = 1_000_000

// watchFilter selects the events that a watch receives.
type watchFilter struct {
	config, state bool
	kinds         []string // the object kinds to report; empty means all
	caller        principal
}

// event is one server-sent event. An event without a name is a heartbeat, which only updates the client's last event
// ID.
type event struct {
	name  string
	index uint64
	data  any
}

// eventsAfter returns the events after a log index, in log order: every configuration change, each changed backend's
// current state, and each virtual address's last move. ok is false if the history no longer goes back that far.
//
// The result depends only on v, so all nodes return the same events and a slow client blocks nothing. Among events with
// the same index, the configuration change comes last and carries the event ID. After a reconnect, a state event may
// therefore be repeated, but a configuration change is not.
func eventsAfter(v *state.View, from uint64, f watchFilter) (events []event, ok bool) {
	if f.config && from < v.HistoryBase() {
		return nil, false
	}
	if f.state && (v.StateGen > from || v.ConfigGen > from) && f.wants(state.KindBackend) {
		for b := range v.Backends() {
			if s := backendState(b); s.Index > from {
				events = append(events, event{api.EventState, s.Index, s})
			}
		}
	}
	if f.state && v.StateGen > from && f.wants(state.KindVIP) {
		for vip := range v.VIPs() {
			if n := len(vip.Moves); n > 0 && vip.Moves[n-1].Index > from {
				events = append(events, event{api.EventVIP, vip.Moves[n-1].Index, api.VIPState{ID: vip.ID, Address: vip.Address, VIPMove: moveResponse(vip.Moves[n-1])}})
			}
		}
	}
	if f.config {
		for ch := range v.ChangesAfter(from) {
			if out, about := f.change(ch); about {
				events = append(events, event{api.EventChange, ch.Index, out})
			}
		}
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.index, b.index) })
	return events, true
}

func (f watchFilter) wants(k state.Kind) bool {
	return len(f.kinds) == 0 || slices.Contains(f.kinds, string(k))
}

// change converts a history entry, keeping only the objects that the filter selects. It reports whether any remain.
func (f watchFilter) change(ch *state.Change) (api.Change, bool) {
	ch = f.caller.redactChange(ch.Brief())
	if len(f.kinds) == 0 {
		return changeResponse(ch), true
	}
	out := changeResponse(ch) // build the summary before filtering, so that it covers the whole change
	out.Objects = slices.DeleteFunc(out.Objects, func(o api.ObjectChange) bool { return !f.wants(state.Kind(o.Kind)) })
	return out, len(out.Objects) > 0
}

// backendState returns b's state for a watch event. Its index is that of the last log entry that changed b's health
// verdict, drain status or admin_state.
func backendState(b *state.Backend) api.BackendState {
	s := api.BackendState{
		Index: b.StateIndex, ID: b.ID, Pool: b.Pool, Address: b.Address, AdminState: string(b.AdminState), NodeState: string(b.NodeState()),
		Draining: b.Draining(), Drained: b.Drained, Verdict: string(b.Verdict), VerdictText: b.VerdictText, Since: b.StateSince.UTC(),
	}
	if b.AdminIndex > s.Index {
		s.Index, s.Since = b.AdminIndex, b.AdminSince.UTC()
	}
	return s
}

// watch handles GET /watch.
func watch(c *call) (response, error) {
	f, err := c.watchFilter()
	if err != nil {
		return response{}, err
	}
	from, given, err := c.watchFrom()
	if err != nil {
		return response{}, err
	}
	v := c.s.cfg.Store.View()
	if !given {
		from = v.Index
	}
	if v, err = c.waitForFrom(v, from); err != nil {
		return response{}, err
	}
	if f.config && from < v.HistoryBase() {
		return response{}, compacted(v, from)
	}
	if c.r.Method == http.MethodHead {
		return response{view: v, header: http.Header{"Content-Type": {api.ContentEvents}}}, nil
	}
	if !c.s.streams.enter() {
		return response{}, &failure{status: http.StatusServiceUnavailable, code: api.CodeBusy, detail: c.s.streams.rejectionReason()}
	}
	return response{view: v, stream: func() {
		defer c.s.streams.leave()
		c.streamEvents(f, from)
	}}, nil
}

func (c *call) watchFilter() (watchFilter, error) {
	f := watchFilter{caller: c.caller}
	types, err := c.listParam(paramTypes, api.WatchConfig, api.WatchState)
	if err != nil {
		return f, err
	}
	f.config = len(types) == 0 || slices.Contains(types, api.WatchConfig)
	f.state = len(types) == 0 || slices.Contains(types, api.WatchState)
	var kinds []string
	for _, k := range state.AllKinds() {
		kinds = append(kinds, string(k))
	}
	f.kinds, err = c.listParam(paramKinds, kinds...)
	return f, err
}

// listParam parses a comma-separated parameter whose items must be among allowed.
func (c *call) listParam(name string, allowed ...string) ([]string, error) {
	if !url.Values(c.params).Has(name) {
		return nil, nil
	}
	list := strings.Split(c.params.get(name), ",")
	for _, w := range list {
		if !slices.Contains(allowed, w) {
			return nil, badParam(name, "must be a comma-separated list of %s, got %q", strings.Join(allowed, ", "), c.params.get(name))
		}
	}
	return list, nil
}

// watchFrom returns the log index after which a watch starts. Last-Event-ID, which browsers send when they reconnect,
// takes precedence over the from parameter.
func (c *call) watchFrom() (from uint64, given bool, err error) {
	if from, given, err = c.params.number(paramFrom, 0, 1<<63-1); err != nil {
		return 0, false, err
	}
	last := c.r.Header.Get(api.HeaderLastEventID)
	if last == "" {
		return from, given, nil
	}
	if from, err = strconv.ParseUint(last, 10, 63); err != nil {
		return 0, false, invalid(fmt.Sprintf("the %s header must be an event ID (a log index), got %q", api.HeaderLastEventID, last))
	}
	return from, true, nil
}

// waitForFrom waits until this node has applied the log index at which a watch starts. The client may have obtained
// that index from a node that is further ahead.
func (c *call) waitForFrom(v *state.View, from uint64) (*state.View, error) {
	if from <= v.Index {
		return v, nil
	}
	st := c.s.cfg.Cluster.Status()
	if end := max(v.Index, st.LastIndex, st.CommitIndex); from > end+maxFromAhead {
		return nil, badParam(paramFrom, "%d is past the end of the log (%d); the index may come from another cluster", from, end)
	}
	limit, err := c.readTimeout(endpoint{})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), limit)
	defer cancel()
	c.setReadDeadline(time.Time{})
	if err := c.waitFor(ctx, limit, from); err != nil {
		return nil, err
	}
	return c.s.cfg.Store.View(), nil
}
