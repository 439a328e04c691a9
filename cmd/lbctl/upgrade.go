package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func (a *app) upgradeCmd() *cobra.Command {
	return &cobra.Command{
		Use: "upgrade NODE", Short: "Restart a node with the installed binary, without refusing connections",
		Long: `Restart a node with the binary that is now installed on its host. The new process inherits the listening sockets, and the old
one keeps its active connections for up to the node's --upgrade-timeout. Install the new version first. If it fails to start, the
old version keeps running. Unless you set --timeout, lbctl waits for up to 2 minutes.`,
		Example: "  lbctl node upgrade n1", Args: wantArgs(1, 1, "NODE"), Annotations: map[string]string{noOverallTimeout: "true"},
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.restartNode(cmd.Context(), args[0], func(up api.NodeUpgrade) string {
				return fmt.Sprintf("upgraded node: %s (from %s to %s)", up.ID, up.From, up.To)
			})
		},
	}
}

func (a *app) reloadCmd() *cobra.Command {
	return &cobra.Command{
		Use: "reload [NODE]", Short: "Apply changes to a node's configuration file, without refusing connections",
		Long: `Restart a node so that it reads its configuration file again. The default is the node that lbctl is connected to. The new
process inherits the listening sockets, and the old one keeps its active connections for up to the node's --upgrade-timeout. If a
setting is wrong, the node keeps its current settings, and lbctl prints the reason. Like lbctl node upgrade, this command starts the
binary that is now installed on the node's host.`,
		Example: "  lbctl node reload\n  lbctl node reload n2", Args: wantArgs(0, 1, "[NODE]"), Annotations: map[string]string{noOverallTimeout: "true"},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				c, err := fetch[api.Cluster](cmd.Context(), a, "/cluster", nil)
				if err != nil {
					return err
				}
				args = []string{c.Node}
			}
			return a.restartNode(cmd.Context(), args[0], func(up api.NodeUpgrade) string {
				if up.From != up.To {
					return fmt.Sprintf("reloaded node: %s (upgraded from %s to %s)", up.ID, up.From, up.To)
				}
				return "reloaded node: " + up.ID
			})
		},
	}
}

// restartWait is the time limit of a restart without --timeout. It exceeds the default drain timeout, for which a node may
// serve the clients of its virtual IPs before it restarts.
const restartWait = 2 * time.Minute

// losesFenceLease matches the versions that do not pass the lease of fence_after on to the next process.
var losesFenceLease = regexp.MustCompile(`^0\.[0-5]\.`)

// restartNode replaces a node's process, waits for the new process, and prints the line that summary returns.
func (a *app) restartNode(ctx context.Context, id string, summary func(api.NodeUpgrade) string) error {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, restartWait)
		defer cancel()
	}
	before, err := a.node(ctx, id)
	if err != nil {
		return err
	}
	if err := a.warnOfLeases(ctx, before); err != nil {
		a.notef("cannot check whether a virtual IP needs the vote of node %s: %s", sanitize(id), sanitize(err.Error()))
	}
	if before.Fences && losesFenceLease.MatchString(before.Version) {
		a.notef("warning: node %s runs %s, so fence_after makes it return 503 for about a second now; to avoid that on other nodes, run `lbctl set settings --fence-after 0s` until all are upgraded",
			sanitize(id), sanitize(before.Version))
	}
	resp, err := a.do(ctx, client.Request{Method: http.MethodPost, Path: client.Path("nodes", id, "upgrade")})
	if err != nil {
		return err
	}
	up, err := client.Decode[api.NodeUpgrade](resp)
	if err != nil {
		return err
	}
	now, err := a.waitForRestart(ctx, before)
	if err != nil {
		return err
	}
	a.waitForLeader(ctx)
	if err := a.reportRestart(ctx, id); err != nil {
		return err
	}
	if a.output == formatJSON || a.output == formatYAML {
		return a.emitDocument(resp.Body)
	}
	if now.Version != up.To {
		return fmt.Errorf("version %s failed to start on node %s, which is still running %s; see the node's log", sanitize(up.To), sanitize(up.ID), sanitize(now.Version))
	}
	fmt.Fprintln(a.stdout, sanitize(summary(up)))
	return nil
}

// warnOfLeases names the virtual IPs that other nodes cannot keep without the vote of n, which pauses during a restart.
func (a *app) warnOfLeases(ctx context.Context, n api.Node) error {
	if !n.Voter || n.Status != "alive" {
		return nil
	}
	vips, err := fetchAll[api.VIP](ctx, a, "/vips", url.Values{})
	if err != nil {
		return err
	}
	vips = slices.DeleteFunc(vips, func(v api.VIP) bool {
		return v.Holder == "" || v.Holder == n.ID || v.WithoutQuorum != api.QuorumRelease
	})
	if len(vips) == 0 {
		return nil
	}
	c, err := fetch[api.Cluster](ctx, a, "/cluster", nil)
	if err != nil || c.FailureTolerance > 0 {
		return err
	}
	for _, v := range vips {
		a.notef("warning: the cluster has no spare voter, so node %s drops %s and its connections if this restart outlasts the lease; to avoid that, restore or add a voter first",
			sanitize(v.Holder), sanitize(v.Address))
	}
	return nil
}

// outcomeWait limits how long lbctl waits for a restarted node to report its findings.
const outcomeWait = 5 * time.Second

// reportRestart prints a restarted node's findings about its old processes. It returns an error if the node has gone back
// to its previous version and settings.
func (a *app) reportRestart(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, outcomeWait)
	defer cancel()
	health, _, err := invoke(ctx, a, (*client.Client).ServiceHealth)
	pending := func() bool {
		if err != nil {
			return a.temporary(err)
		}
		return !hasReported(health, id)
	}
	for pending() {
		if !sleep(ctx, a.pollPause) {
			err = cmp.Or(err, errors.New("it has not reported its status"))
			break
		}
		health, _, err = invoke(ctx, a, (*client.Client).ServiceHealth)
	}
	if err != nil {
		a.notef("cannot confirm that node %s has applied its settings: %s; run `lbctl status`", sanitize(id), sanitize(err.Error()))
	}
	for _, f := range health.Findings {
		switch {
		case f.ID != id:
		case f.Code == "reload_failed":
			return errors.New(sanitize(f.Text))
		case f.Code == "old_processes", f.Code == "old_process_ended":
			a.notef("%s", sanitize(f.Text))
		}
	}
	return nil
}

// hasReported reports whether health includes the traffic and the findings of a node.
func hasReported(health api.ServiceHealth, id string) bool {
	unchecked := slices.ContainsFunc(health.Unchecked, func(m api.MissingNode) bool { return m.Node == id })
	return !unchecked && !slices.Contains(health.Missing, id)
}

// node returns the cluster member with the given id, or the zero value if the responding node does not know it.
func (a *app) node(ctx context.Context, id string) (api.Node, error) {
	resp, err := a.get(ctx, "/nodes", nil)
	if err != nil {
		return api.Node{}, err
	}
	nodes, err := client.Decode[[]api.Node](resp)
	for _, n := range nodes {
		if n.ID == id {
			return n, err
		}
	}
	return api.Node{}, err
}

// waitForRestart waits until the node is alive with a different start time than before.
func (a *app) waitForRestart(ctx context.Context, before api.Node) (api.Node, error) {
	for {
		n, err := a.node(ctx, before.ID)
		switch {
		case err == nil && n.Started != "" && n.Started != before.Started && n.Status == "alive":
			return n, nil
		case err != nil && !a.temporary(err) && ctx.Err() == nil:
			return n, err
		}
		if !sleep(ctx, a.pollPause) {
			a.notef("the new process of node %s has not taken over yet; see the node's log", sanitize(before.ID))
			return n, errIncomplete
		}
	}
}

// electionWait limits how long a restart waits for the cluster to elect a leader.
const electionWait = 10 * time.Second

// waitForLeader waits until the cluster accepts changes again. A restarted leader responds before the next election has
// finished. If no leader is elected, waitForLeader only prints a note, because the restart itself has succeeded.
func (a *app) waitForLeader(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, electionWait)
	defer cancel()
	for {
		if c, err := fetch[api.Cluster](ctx, a, "/cluster", nil); err == nil && c.Healthy && !c.Stale {
			return
		}
		if !sleep(ctx, a.pollPause) {
			a.notef("the node has restarted, but the cluster has no leader yet; run `lbctl status` for details")
			return
		}
	}
}
