package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

// rolloutPollFactor stretches the pause between polls, because a rollout's measurements change only once per second.
const rolloutPollFactor = 2

// switchTimeout limits the wait for all nodes to stop using the backends that a rollout has replaced.
const switchTimeout = 5 * time.Second

// followRollout prints a rollout's progress until the rollout has finished. It returns an error unless the new version
// was promoted. It stops early if the rollout stays paused, or no node responds, for longer than the rollout's timeout.
// deadline limits the wait for the replaced backends to drain; 0 means the rollout's timeout.
func (a *app) followRollout(ctx context.Context, r api.Rollout, deadline time.Duration) error {
	patience, err := time.ParseDuration(r.Timeout)
	if err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	deadline, patience = cmp.Or(deadline, patience), max(patience, a.timeout)
	printed, activeAt := uint64(0), a.now()
	for {
		resp, err := a.doWithin(ctx, client.Request{Method: http.MethodGet, Path: client.Path("rollouts", r.ID), Query: minIndex(r.ModifyIndex)})
		if err == nil {
			if r, err = client.Decode[api.Rollout](resp); err != nil {
				return err
			}
			a.printRolloutProgress(r, r.ModifyIndex != printed)
			if printed = r.ModifyIndex; r.Finished() {
				return a.finishRollout(ctx, r, resp.Body, deadline)
			}
			if r.State != api.RolloutPaused {
				activeAt = a.now()
			}
		} else if errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrUnauthorized) {
			return err
		}
		if a.now().Sub(activeAt) > patience || !sleep(ctx, rolloutPollFactor*a.pollPause) {
			a.progress(nil, nil, 0)
			if ctx.Err() == nil {
				a.report(err)
			}
			a.notef("rollout %s is still %s; `lbctl rollout follow %[1]s` shows its progress, and `lbctl rollout abort %[1]s` ends it", sanitize(r.ID), sanitize(r.State))
			return errIncomplete
		}
	}
}

func minIndex(index uint64) url.Values {
	return url.Values{"min_index": {strconv.FormatUint(index, 10)}}
}

// doWithin is like do, but limits the request to the default timeout. It is for commands that run indefinitely.
func (a *app) doWithin(ctx context.Context, r client.Request) (*client.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	return a.do(ctx, r)
}

// printRolloutProgress prints a rollout's state if it has changed, and updates the progress line on a terminal.
func (a *app) printRolloutProgress(r api.Rollout, changed bool) {
	a.progress(nil, nil, 0)
	if changed && a.output == "" {
		if r.CurrentStep > 1 || r.CurrentStep > 0 && r.Finished() {
			a.printVersions(r.Evidence)
		}
		fmt.Fprintln(a.stdout, sanitize(rolloutHeadline(r)))
	}
	if e := r.Evidence; e != nil && !r.Finished() {
		text := fmt.Sprintf("failures: old %d/%d, new %d/%d; p95: old %s, new %s; %s left",
			e.Old.Failures, e.Old.Requests, e.New.Failures, e.New.Requests, milli(e.Old.P95), milli(e.New.P95), e.Remaining)
		share := strconv.Itoa(r.Share) + "%"
		a.progress([]target{{id: share}}, map[string]string{share: firstOf(e.WaitingFor, text)}, 0)
	}
}

func rolloutHeadline(r api.Rollout) string {
	switch r.State {
	case api.RolloutWaiting:
		return "waiting for the new backends to become healthy"
	case api.RolloutRunning:
		length := r.Step
		if r.CurrentStep == 1 && hasWarmUp(r) {
			length = fmt.Sprintf("a warm-up of %s, and then for %s", r.WarmUp, r.Step)
		}
		return fmt.Sprintf("step %d of %d: %d%% of the traffic goes to the new version for %s", r.CurrentStep, len(r.Steps), r.Share, length)
	case api.RolloutPaused:
		return fmt.Sprintf("paused at %d%%: %s; continue with `lbctl rollout resume|promote|abort %s`", r.Share, r.Reason, r.ID)
	case api.RolloutAborted:
		return "rolled back: " + r.Reason
	}
	return r.State + ": " + r.Reason
}

// finishRollout waits for the backends that a finished rollout took out of service, and reports the outcome.
func (a *app) finishRollout(ctx context.Context, r api.Rollout, body []byte, deadline time.Duration) error {
	const grace = 5 * time.Second
	if r.State == api.RolloutAborted { // the outcome matters more than the drain of a broken version
		deadline = min(deadline, grace)
	} else if after, err := time.ParseDuration(r.CloseAfter); err == nil && after > 0 { // 0.3.0 omits the field
		deadline = after + grace // the nodes need time to close the connections and confirm it
	}
	draining, err := a.awaitDrains(ctx, r, deadline)
	if len(draining) > 0 && ctx.Err() == nil {
		if err := a.awaitSwitch(ctx, r, draining[0].ID); err != nil {
			a.notef("warning: cannot confirm that all nodes have switched: %s", sanitize(err.Error()))
		}
	}
	a.progress(nil, nil, 0)
	if err != nil {
		a.notef("cannot confirm that the replaced backends have drained: %s", sanitize(err.Error()))
	}
	for _, b := range draining {
		a.notef("%s gets no new requests, but has not drained, and stopping it would cut its open connections; wait for them with `lbctl disable backend %s --wait`, or add `--deadline 1s --on-deadline close` to close them",
			sanitize(b.Address), sanitize(b.ID))
	}
	switch {
	case a.output != "":
		if err := a.emit(rolloutResource(), body); err != nil {
			return err
		}
	case r.State == api.RolloutPromoted && err == nil && len(draining) == 0:
		fmt.Fprintf(a.stdout, "the old backends have drained%s; %s switches back\n", a.shutdownAdvice(ctx, r), a.wayBack(r))
	case r.State == api.RolloutPromoted && err == nil:
		fmt.Fprintf(a.stdout, "the new version gets all new requests, and the old version keeps its open connections; %s switches back\n", a.wayBack(r))
	}
	switch {
	case r.State == api.RolloutAborted:
		return fmt.Errorf("rollout %s was aborted, and pool %s still uses the old version", r.ID, a.nameOf(r.Pool))
	case err != nil, len(draining) > 0 && (ctx.Err() != nil || draining[0].Drain.OnDeadline == api.DrainClose):
		return errIncomplete
	}
	return nil
}

// awaitSwitch waits until no node starts requests to a replaced backend. The wait also makes the processes from before a
// reload close their idle connections, which still lead to that backend.
func (a *app) awaitSwitch(ctx context.Context, r api.Rollout, backend string) error {
	query := url.Values{"wait": {api.WaitApplied}, "index": {strconv.FormatUint(r.ModifyIndex, 10)}, "timeout": {switchTimeout.String()}}
	resp, err := a.doWithin(ctx, client.Request{Method: http.MethodGet, Path: client.Path("backends", backend, "wait"), Query: query})
	if err != nil {
		return err
	}
	w, err := client.Decode[api.WaitResult](resp)
	if err == nil && !w.Reached {
		a.notef("warning: these nodes have not confirmed the switch, and may still send requests to the old backends: %s", sanitize(strings.Join(w.Unconfirmed, ", ")))
	}
	return err
}

// shutdownAdvice returns a clause that says whether the servers that a rollout replaced can be shut down.
func (a *app) shutdownAdvice(ctx context.Context, r api.Rollout) string {
	backends, err := fetchAll[api.Backend](ctx, a, "/backends", minIndex(r.ModifyIndex))
	if err != nil {
		return ", but the check for other pools that use them failed: " + sanitize(err.Error())
	}
	replaced := map[string]bool{}
	for _, b := range backends {
		if b.Pool == r.Pool && b.ModifyIndex == r.ModifyIndex && b.AdminState != "ready" {
			replaced[b.Address] = true
		}
	}
	for _, b := range backends {
		if replaced[b.Address] && b.AdminState == "ready" {
			return sanitize(fmt.Sprintf(", but %s still serves pool %s", b.Address, a.nameOf(b.Pool)))
		}
	}
	return " and can be shut down"
}

// awaitDrains waits until the backends that a rollout took out of service are idle on every node. It returns the
// backends that are still draining when limit has passed or ctx ends.
func (a *app) awaitDrains(ctx context.Context, r api.Rollout, limit time.Duration) (draining []api.Backend, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	query := minIndex(r.ModifyIndex)
	query.Set("pool", r.Pool)
	for {
		backends, fetchErr := fetchAll[api.Backend](ctx, a, "/backends", query)
		if fetchErr == nil {
			draining = slices.DeleteFunc(backends, func(b api.Backend) bool { return !b.Draining || b.ModifyIndex != r.ModifyIndex })
			if len(draining) == 0 {
				return nil, nil
			}
			a.progress([]target{{id: "drain"}}, map[string]string{"drain": count(len(draining), "backend") + " with requests in flight"}, 0)
		}
		if !sleep(ctx, rolloutPollFactor*a.pollPause) {
			if len(draining) > 0 {
				return draining, nil
			}
			return nil, fetchErr
		}
	}
}

// wayBack returns the step with which the caller can undo a promoted rollout.
func (a *app) wayBack(r api.Rollout) string {
	if a.hasSiteToken() {
		return "deploying the old addresses"
	}
	return fmt.Sprintf("`lbctl rollback %d`", r.ModifyIndex)
}
