package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// Reads brings this node's view up to date before a read. It is safe for concurrent use.
type Reads interface {
	// CatchUp blocks until Store.View satisfies the consistency level, which is api.ReadLeader or api.ReadLinearizable.
	// The error wraps state.ErrNoLeader or the context's error.
	CatchUp(ctx context.Context, level string) error
}

const paramConsistency = "consistency"

// readParams returns the query parameters that every read accepts.
func readParams() []string { return []string{paramConsistency, paramMinIndex, paramTimeout} }

// isRead reports whether endpoint e reads this node's state and therefore supports the consistency parameters.
func (e endpoint) isRead() bool { return e.method == http.MethodGet && !e.lenient }

// withReadParams returns e with the common read parameters added, if e is a read.
func (e endpoint) withReadParams() endpoint {
	if !e.isRead() {
		return e
	}
	e.ownTimeout = slices.Contains(e.params, paramTimeout)
	e.params = slices.Clone(e.params)
	for _, p := range readParams() {
		if !slices.Contains(e.params, p) {
			e.params = append(e.params, p)
		}
	}
	return e
}

// catchUp implements the consistency and min_index parameters: it waits, with a timeout, until this node's state is
// recent enough. It fails immediately if this node's state has diverged from the majority's.
func (c *call) catchUp(e endpoint) error {
	if err := c.checkQuarantine(e); err != nil {
		return err
	}
	if err := c.checkDisk(e); err != nil {
		return err
	}
	if !e.isRead() {
		return nil
	}
	if err := oneOf(c.params, paramConsistency, api.ReadStale, api.ReadLeader, api.ReadLinearizable); err != nil {
		return err
	}
	index, wantsIndex, err := c.params.number(paramMinIndex, 0, 1<<63-1)
	if err != nil {
		return err
	}
	limit, err := c.readTimeout(e)
	if err != nil {
		return err
	}
	level := c.params.get(paramConsistency)
	wantsLevel := level != "" && level != api.ReadStale
	if !wantsIndex && !wantsLevel {
		return nil
	}
	c.setReadDeadline(time.Time{})
	ctx, cancel := context.WithTimeout(c.r.Context(), limit)
	defer cancel()
	if wantsLevel {
		if err := c.s.cfg.Reads.CatchUp(ctx, level); err != nil {
			return c.waitError(ctx, err, "this node did not catch up with the leader within %s and is at index %d", limit, c.s.cfg.Store.View().Index)
		}
	}
	if wantsIndex {
		return c.waitFor(ctx, limit, index)
	}
	return nil
}

// latestView catches up with the leader and returns the current view. If that fails, it returns the local view, which
// is the best available.
func (c *call) latestView() *state.View {
	ctx, cancel := context.WithTimeout(c.r.Context(), c.s.cfg.WriteTimeout)
	defer cancel()
	_ = c.s.cfg.Reads.CatchUp(ctx, api.ReadLeader)
	return c.s.cfg.Store.View()
}

// lookUp calls found with the current view and, if found returns false, again after catching up with the leader. This
// keeps a write from failing on an object that was just created through another node.
func (c *call) lookUp(found func(*state.View) bool) {
	if !found(c.s.cfg.Store.View()) {
		found(c.latestView())
	}
}

// requireCluster rejects a read until the node has joined a cluster, because clients would mistake its empty lists for
// an empty configuration. It waits up to JoinWait for a node that has just started.
func (c *call) requireCluster() error {
	ctx, cancel := context.WithTimeout(c.r.Context(), c.s.cfg.JoinWait)
	defer cancel()
	for v := c.s.cfg.Store.View(); v.ClusterID == ""; v = c.s.cfg.Store.View() {
		if err := c.s.cfg.Store.Wait(ctx, v.Index+1); err != nil {
			return &failure{
				status: http.StatusServiceUnavailable, code: api.CodeNotReady,
				detail: "this node has not joined a cluster yet; try again or use another node",
			}
		}
	}
	return nil
}

// waitFor waits until this node has applied index. limit is the timeout of ctx, and is used only in the error message.
func (c *call) waitFor(ctx context.Context, limit time.Duration, index uint64) error {
	if err := c.s.cfg.Store.Wait(ctx, index); err != nil {
		return c.waitError(ctx, err, "timed out after %s: this node is at index %d and has not reached index %d", limit, c.s.cfg.Store.View().Index, index)
	}
	return nil
}

// waitError converts the error of a failed wait for consistency to an API error.
func (c *call) waitError(ctx context.Context, err error, format string, args ...any) error {
	switch {
	case errors.Is(err, state.ErrNoLeader):
		return &failure{
			status: http.StatusServiceUnavailable, code: api.CodeNoLeader,
			detail: "the cluster has no leader, so a consistent read is not possible; try again, or read this node's local state with consistency=stale",
		}
	case ctx.Err() != nil:
		return &failure{
			status: http.StatusGatewayTimeout, code: api.CodeIndexNotReached,
			detail: fmt.Sprintf(format, args...) + "; try again or use another node",
		}
	}
	return err
}

// readTimeout returns how long a read may wait for this node to catch up. It uses the "timeout" query parameter, unless
// the endpoint gives that parameter another meaning.
func (c *call) readTimeout(e endpoint) (time.Duration, error) {
	if e.ownTimeout || !url.Values(c.params).Has(paramTimeout) {
		return c.s.cfg.IndexTimeout, nil
	}
	d, err := time.ParseDuration(c.params.get(paramTimeout))
	if err != nil || d < 0 || d > api.MaxReadWait {
		return 0, badParam(paramTimeout, "must be a duration from 0s to %s, such as 5s, got %q", api.MaxReadWait, c.params.get(paramTimeout))
	}
	return d, nil
}
