package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func (a *app) deployCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "deploy HOST[/PATH]|POOL [ADDRESS...]",
		Short: "Replace the backends of a site, a path or a pool without downtime",
		Long: `Deploy waits until the new backends are healthy, switches the pool to them in one change, and drains the old backends.
If the new backends do not become healthy, the traffic stays where it is.

With --canary, the new version's share of the traffic rises step by step. The cluster compares the failures, the
redirects and the latency of the two versions, and rolls back if the new version is worse. Use --warm-up for a
version that starts slowly.

Connections that outlast --deadline, such as WebSockets, stay open unless you pass --on-deadline close. Repeating a
finished deployment changes nothing.

The cluster runs the rollout, so it continues if you interrupt this command; see "lbctl rollout". The exit code is 0 if
the new version was promoted, 1 if it was rolled back, and 7 if the rollout is unfinished.`,
		Args:        wantArgs(1, -1, "HOST or POOL"),
		Annotations: map[string]string{noOverallTimeout: "true"},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return a.listed("/pools", "id", "%v")(cmd, args, typed)
		},
	}
	var in api.RolloutInput
	f := cmd.Flags()
	f.StringVar(&in.ID, "id", "", "name of the rollout (default: derived from the pool's name)")
	f.StringVar(&in.Tag, "tag", "", "deploy the pool's registered backends that have this tag, instead of addresses")
	f.IntSliceVar(&in.Steps, "canary", nil, "the new version's share of the traffic in each step, in percent, such as 5,25,50")
	step := f.Duration("step", 2*time.Minute, "minimum duration of each canary step")
	warmUp := f.Duration("warm-up", 0, "how long the new version gets the first canary share before the versions are compared")
	minRequests := f.Int("min-requests", 20, "number of requests that the new version must serve in each canary step")
	timeout := f.Duration("timeout", 5*time.Minute, "how long to wait for healthy backends, and for enough requests in a step")
	deadline := f.Duration("deadline", 0, "how long the old backends may drain after the switch (default: --timeout)")
	onDeadline := f.String("on-deadline", api.DrainKeep, "what to do with the old backends' connections at the deadline: keep or close")
	wait := f.Bool("wait", true, "follow the rollout until it has finished and the replaced backends have drained")
	for flag, pointer := range map[string]string{"id": "/id", "tag": "/tag", "canary": "/steps", "step": "/step", "warm-up": "/warm_up", "min-requests": "/min_requests", "timeout": "/timeout", "deadline": "/close_after"} {
		f.Lookup(flag).Annotations = map[string][]string{setsField: {pointer}}
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case (in.Tag == "") == (len(args) == 1):
			return usagef("%s: give either the addresses of the new backends or --tag", cmd.CommandPath())
		case len(in.Steps) == 0 && (f.Changed("step") || f.Changed("min-requests")):
			return usagef("%s: --step and --min-requests apply to canary steps; add --canary 5,25,50", cmd.CommandPath())
		case len(in.Steps) == 0 && *warmUp != 0:
			return usagef("%s: --warm-up applies to canary steps; add --canary 5,25,50", cmd.CommandPath())
		case *warmUp < 0:
			return usagef("%s: --warm-up must be positive, such as 1m", cmd.CommandPath())
		case *step <= 0 || *timeout <= 0:
			return usagef("%s: --step and --timeout must be at least 1s", cmd.CommandPath())
		case f.Changed("deadline") && *deadline <= 0:
			return usagef("%s: --deadline must be positive, such as 30s", cmd.CommandPath())
		case *onDeadline == api.DrainClose:
			in.CloseAfter = cmp.Or(*deadline, *timeout).String()
		case *onDeadline != api.DrainKeep:
			return usagef("%s: --on-deadline must be keep or close, got %q", cmd.CommandPath(), *onDeadline)
		}
		pool, err := a.resolveHost(cmd.Context(), "pool", args[0])
		if err != nil {
			return err
		}
		in.Pool, in.Step, in.Timeout, in.MinRequests = pool, step.String(), timeout.String(), minRequests
		if *warmUp > 0 { // nodes that run 0.4.0 reject the field
			in.WarmUp = warmUp.String()
		}
		if in.Tag == "" {
			for _, address := range splitCommas(args[1:]) {
				in.Backends = append(in.Backends, api.RolloutBackend{Address: address})
			}
		}
		return a.deploy(cmd, in, *wait, cmp.Or(*deadline, *timeout))
	}
	return cmd
}

func (a *app) deploy(cmd *cobra.Command, in api.RolloutInput, wait bool, deadline time.Duration) error {
	body, err := json.Marshal(in)
	if err != nil {
		return fmt.Errorf("encode the request: %w", err)
	}
	ctx := cmd.Root().Context() // --timeout applies to the rollout, so it must not end the command
	resp, err := a.doWithin(ctx, client.Request{Method: http.MethodPost, Path: "/rollouts", Body: body})
	if p, ok := problemOf(err); ok && p.Code == api.CodeExists {
		return &hintedError{err, "`lbctl show rollouts` lists the ids in use"}
	} else if err != nil {
		return err
	}
	r, err := client.Decode[api.Rollout](resp)
	if err != nil {
		return err
	}
	started := fmt.Sprintf("started rollout %s: %s for pool %s", r.ID, count(len(r.Backends), "new backend"), a.nameOf(r.Pool))
	if resp.Status == http.StatusOK && r.Finished() {
		started = fmt.Sprintf("nothing to do: rollout %s has already deployed these backends to pool %s", r.ID, a.nameOf(r.Pool))
	}
	if !wait {
		return a.result(rolloutResource(), resp.Body, started)
	}
	if a.output == "" {
		fmt.Fprintln(a.stdout, sanitize(started))
	}
	return a.followRollout(ctx, r, deadline)
}
