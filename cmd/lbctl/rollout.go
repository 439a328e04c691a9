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

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func rolloutResource() *resource {
	return &resource{
		name: "rollout", path: "rollouts", ref: "POOL",
		filters:  []field{{flag: "pool", path: "pool", usage: "show only the rollouts of this pool"}},
		find:     findRollout,
		describe: textOf(describeRollout),
		table:    tableOf(rolloutColumns),
	}
}

// findRollout fetches the rollout with the id ref, or else the latest rollout of the pool with that name.
func findRollout(ctx context.Context, a *app, ref string) (*client.Response, error) {
	resp, err := a.get(ctx, client.Path("rollouts", ref), nil)
	if !errors.Is(err, client.ErrNotFound) {
		return resp, err
	}
	pool, hostErr := a.resolveHost(ctx, "pool", ref)
	ofPool, listErr := fetchAll[api.Rollout](ctx, a, "/rollouts", url.Values{"pool": {pool}})
	if len(ofPool) == 0 {
		return nil, cmp.Or(hostErr, listErr, err)
	}
	latest := slices.MaxFunc(ofPool, func(x, y api.Rollout) int { return cmp.Compare(x.CreateIndex, y.CreateIndex) })
	return a.get(ctx, client.Path("rollouts", latest.ID), nil)
}

func (a *app) rolloutCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rollout", Aliases: []string{"rollouts"}, Short: "Follow, pause, resume, promote or abort a deployment", Args: cobra.ArbitraryArgs, RunE: requireSubcommand,
		Long: `Control a rollout that "lbctl deploy" started. A pool's name stands for the latest rollout of that pool.`,
	}
	add := func(name, short string, run func(context.Context, api.Rollout) error) *cobra.Command {
		sub := &cobra.Command{
			Use: name + " ID|POOL", Short: short, Args: wantArgs(1, 1, "ID|POOL"), ValidArgsFunction: a.completeIDs(rolloutResource()),
			RunE: func(cmd *cobra.Command, args []string) error {
				resp, err := findRollout(cmd.Context(), a, args[0])
				if err != nil {
					return err
				}
				r, err := client.Decode[api.Rollout](resp)
				if err != nil {
					return err
				}
				return run(cmd.Context(), r)
			},
		}
		cmd.AddCommand(sub)
		return sub
	}
	follow := func(ctx context.Context, r api.Rollout) error { return a.followRollout(ctx, r, 0) }
	add("follow", "Show a rollout's progress until it has finished", follow).Annotations = map[string]string{noOverallTimeout: "true"}
	add("pause", "Stay at the current share; a worse version is still rolled back", a.controlRollout("pause"))
	add("resume", "Restart the current step of a paused rollout", a.controlRollout("resume"))
	add("promote", "Send all traffic to the new version now", a.controlRollout("promote"))
	var force bool
	add("abort", "Send all traffic back to the old version", func(ctx context.Context, r api.Rollout) error {
		if !force {
			if err := a.checkOldVersionAlive(ctx, r); err != nil {
				return err
			}
		}
		return a.controlRollout("abort")(ctx, r)
	}).Flags().BoolVarP(&force, "force", "f", false, "abort even if all backends of the old version are down")
	return cmd
}

// checkOldVersionAlive rejects aborting a rollout if that would move its traffic from working backends to backends that
// are all down. The API only warns, because its clients have always been able to abort.
func (a *app) checkOldVersionAlive(ctx context.Context, r api.Rollout) error {
	backends, err := fetchAll[api.Backend](ctx, a, "/backends", url.Values{"pool": {r.Pool}})
	var old []string
	serving := false
	for _, b := range backends {
		switch alive := b.Verdict != "down"; {
		case b.Rollout == r.ID:
			serving = serving || alive && r.Share > 0
		case b.AdminState == "ready" && alive:
			return nil
		case b.AdminState == "ready":
			old = append(old, b.Address)
		}
	}
	if err != nil || !serving || len(old) == 0 {
		return err
	}
	return &localProblem{api.Problem{
		Type: "about:blank", Title: http.StatusText(http.StatusConflict), Status: http.StatusConflict, Code: api.CodeInUse, Outcome: api.OutcomeNotApplied,
		Detail: fmt.Sprintf("all old backends of pool %q are down (%s), so its requests would fail; start the old version first, or add --force", a.nameOf(r.Pool), strings.Join(old, ", ")),
	}}
}

// controlRollout returns a function that posts an action, such as pause, to a rollout.
func (a *app) controlRollout(action string) func(context.Context, api.Rollout) error {
	return func(ctx context.Context, before api.Rollout) error {
		resp, err := a.do(ctx, client.Request{Method: http.MethodPost, Path: client.Path("rollouts", before.ID, action)})
		if err != nil {
			return err
		}
		r, err := client.Decode[api.Rollout](resp)
		if err != nil {
			return err
		}
		text := fmt.Sprintf("rollout %s is %s; the new version gets %d%% of pool %s", r.ID, r.State, r.Share, a.nameOf(r.Pool))
		if r.ModifyIndex == before.ModifyIndex {
			return cmp.Or(a.result(rolloutResource(), resp.Body, "no change: "+text), errUnchanged)
		}
		return a.result(rolloutResource(), resp.Body, text)
	}
}

func rolloutColumns(a *app) []column[api.Rollout] {
	return []column[api.Rollout]{
		{head: "ID", cell: func(r api.Rollout) string { return r.ID }},
		{head: "POOL", cell: func(r api.Rollout) string { return r.Pool }},
		{head: "STATE", cell: func(r api.Rollout) string { return r.State }},
		{head: "SHARE", cell: func(r api.Rollout) string { return strconv.Itoa(r.Share) + "%" }},
		{head: "SINCE", cell: func(r api.Rollout) string { return a.ago(r.Since) }},
		{head: "BACKENDS", cell: rolloutAddresses, wide: true},
		{head: "REASON", cell: func(r api.Rollout) string { return r.Reason }},
	}
}

func rolloutAddresses(r api.Rollout) string {
	var addresses []string
	for _, b := range r.Backends {
		addresses = append(addresses, b.Address)
	}
	return strings.Join(addresses, " ")
}

// hasWarmUp reports whether a rollout has a warm-up. Nodes that run 0.4.0 omit the field.
func hasWarmUp(r api.Rollout) bool { return r.WarmUp != "" && r.WarmUp != "0s" }

func describeRollout(a *app, r api.Rollout) {
	var steps, waitingFor, undo string
	if len(r.Steps) > 0 {
		steps = fmt.Sprintf("%s%%, at least %s each", strings.ReplaceAll(strings.Trim(fmt.Sprint(r.Steps), "[]"), " ", "%, "), r.Step)
	}
	if hasWarmUp(r) {
		steps += ", after a warm-up of " + r.WarmUp
	}
	if r.Evidence != nil {
		waitingFor = r.Evidence.WaitingFor
	}
	if r.State == api.RolloutPromoted && !a.hasSiteToken() {
		undo = fmt.Sprintf("lbctl rollback %d", r.ModifyIndex)
	}
	printFacts(a.stdout, []fact{
		{"Rollout", r.ID},
		{"Pool", r.Pool},
		{"New backends", rolloutAddresses(r)},
		{"Steps", steps},
		{"State", fmt.Sprintf("%s (%s)", r.State, a.ago(r.Since))},
		{"Share", strconv.Itoa(r.Share) + "%"},
		{"Reason", r.Reason},
		{"Waiting for", waitingFor},
		{"To undo", undo},
	})
	a.printVersions(r.Evidence)
}

// printVersions prints the measurements of the two versions side by side. It prints nothing if there are none.
func (a *app) printVersions(e *api.RolloutEvidence) {
	if e == nil || e.Old.Requests+e.New.Requests == 0 {
		return
	}
	rows := [][]string{{"", "", "OLD", "NEW"}}
	add := func(name string, cell func(api.RolloutVersion) string) {
		rows = append(rows, []string{"", name, cell(e.Old), cell(e.New)})
	}
	add("healthy", func(v api.RolloutVersion) string { return fmt.Sprintf("%d of %d", v.Healthy, v.Backends) })
	add("requests", func(v api.RolloutVersion) string { return strconv.FormatUint(v.Requests, 10) })
	add("failures", func(v api.RolloutVersion) string {
		return fmt.Sprintf("%d (%.1f%%)", v.Failures, 100*float64(v.Failures)/float64(max(v.Requests, 1)))
	})
	if e.Old.Doubtful+e.New.Doubtful > 0 {
		add("4xx or silent", func(v api.RolloutVersion) string {
			return fmt.Sprintf("%d (%.1f%%)", v.Doubtful, 100*float64(v.Doubtful)/float64(max(v.Requests, 1)))
		})
	}
	add("p50", func(v api.RolloutVersion) string { return milli(v.P50) })
	add("p95", func(v api.RolloutVersion) string { return milli(v.P95) })
	printRows(a.stdout, rows)
	if len(e.Missing) > 0 {
		fmt.Fprintf(a.stdout, "  no measurements from %s\n", sanitize(strings.Join(e.Missing, ", ")))
	}
}

// changedKinds returns the kinds that appear in the history and the watch.
func changedKinds() []string { return append(kindList(), rolloutResource().name, blockResource().name) }

// adminState returns a backend's admin state for display, which is "canary" for the new version of an unfinished rollout.
func adminState(b api.Backend) string {
	if b.Rollout != "" && b.AdminState == "init" {
		return "canary"
	}
	return b.AdminState
}
