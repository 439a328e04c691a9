package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

const (
	waitStep     = 2 * time.Second // the duration of one wait call, which must stay below the client's timeout
	pollPause    = 50 * time.Millisecond
	releaseLimit = 10 * time.Second // how long Stop waits for the agent to remove a stopped container's backend
)

// ErrNotIdle is returned if a container still has requests in flight when the drain times out.
var ErrNotIdle = errors.New("the drain timed out")

// Drainer takes containers out of service. It works alongside the host's [Agent] and needs no lease.
type Drainer struct {
	Config
	Timeout time.Duration // the maximum duration of one container's drain
	Out     io.Writer     // receives a line for each completed step
}

// target is a container and its objects in the cluster.
type target struct {
	container
	source, group string
	backend       string // empty if the container has no backend
	disabled      bool   // this process has disabled the backend
}

// Drain disables a container's backend and waits until no node has a request in flight to it. The container returns to
// service when it is restarted.
func (d Drainer) Drain(ctx context.Context, name string) error {
	e, err := connect(ctx, d.Socket)
	if err != nil {
		return err
	}
	defer e.close()
	_, err = d.drain(ctx, e, name)
	return err
}

// Stop drains a container and then stops it. If the drain fails, the container keeps running.
func (d Drainer) Stop(ctx context.Context, name string) error {
	e, err := connect(ctx, d.Socket)
	if err != nil {
		return err
	}
	defer e.close()
	t, err := d.drain(ctx, e, name)
	if err != nil {
		return err
	}
	if err := e.stop(ctx, t.ID); err != nil {
		return fmt.Errorf("the container is drained, but stopping it failed: %w", err)
	}
	fmt.Fprintf(d.Out, "%s is stopped\n", t.Name)
	if !t.disabled {
		return nil
	}
	if err := d.release(ctx, t); err != nil {
		d.Logger.Warn("the backend may stay disabled when the container starts again; check that `lbagent docker` is running, and use `lbctl enable`", "backend", t.backend, "error", err)
	}
	return nil
}

func (d Drainer) drain(ctx context.Context, e *engine, name string) (target, error) {
	t, err := d.find(ctx, e, name)
	if err != nil {
		return t, err
	}
	if t.backend == "" {
		fmt.Fprintf(d.Out, "%s has no backend in source %s, so there is nothing to drain\n", t.Name, t.source)
		return t, nil
	}
	b, err := d.Client.Backends().Get(ctx, t.backend)
	if err == nil && b.AdminState == "ready" {
		b, err = d.Client.Disable(ctx, t.backend, client.Write{})
		t.disabled = true
	}
	for deadline := time.Now().Add(d.Timeout); err == nil; sleep(ctx, pollPause) {
		var res api.WaitResult
		res, err = d.Client.Wait(ctx, t.backend, api.WaitIdle, b.ModifyIndex, min(waitStep, max(time.Until(deadline), pollPause)))
		if res.Reached {
			break
		}
		if err == nil && time.Now().After(deadline) {
			return t, fmt.Errorf("%w with %d requests in flight and %d nodes unconfirmed; the container is still running but gets no new requests, so repeat the command or run `lbctl enable %s`",
				ErrNotIdle, res.InFlight, len(res.Unconfirmed), t.backend)
		}
	}
	if err != nil && !errors.Is(err, client.ErrNotFound) { // the cluster removes a backend only after it has drained
		return t, fmt.Errorf("drain backend %s: %w", t.backend, err)
	}
	fmt.Fprintf(d.Out, "%s is drained (backend %s)\n", t.Name, t.backend)
	return t, nil
}

// find looks up a container by its name or ID, and then its group and backend.
func (d Drainer) find(ctx context.Context, e *engine, name string) (t target, err error) {
	if t.container, err = e.inspect(ctx, name); err != nil {
		return t, err
	}
	if !optsIn(t.Config.Labels) {
		return t, errors.New("the container has no lbnode labels; if it serves a backend that was added by hand, use `lbctl drain`")
	}
	if t.source, err = d.sourceID(ctx); err != nil {
		return t, err
	}
	groups, err := d.Client.Groups(ctx, t.source, "")
	if err != nil {
		return t, fmt.Errorf("source %q: %w", t.source, err)
	}
	for _, g := range groups {
		for _, ref := range g.Objects {
			if id, ok := strings.CutPrefix(ref, "backend/"); ok && strings.HasSuffix(g.Name, ":"+t.shortID()) {
				t.group, t.backend = g.Name, id
			}
		}
	}
	return t, nil
}

// release waits until the agent has removed a stopped container's backend, so that the next start gets an enabled
// backend. A backend that was disabled with an operator's token outlives its group until it is enabled.
func (d Drainer) release(ctx context.Context, t target) error {
	ctx, cancel := context.WithTimeout(ctx, releaseLimit)
	defer cancel()
	for {
		g, err := d.Client.Group(ctx, t.source, t.group)
		if err != nil && !errors.Is(err, client.ErrNotFound) {
			return err
		}
		if !slices.Contains(g.Objects, "backend/"+t.backend) {
			break
		}
		sleep(ctx, pollPause)
	}
	b, err := d.Client.Backends().Get(ctx, t.backend)
	if err == nil && b.AdminState == "stopped" {
		_, err = d.Client.Enable(ctx, t.backend, client.Write{})
	}
	if errors.Is(err, client.ErrNotFound) {
		return nil
	}
	return err
}
