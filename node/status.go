package node

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/timeline"
	"github.com/lbnode/lbnode/status"
	"github.com/lbnode/lbnode/status/degraded"
	"github.com/lbnode/lbnode/status/history"
	"github.com/lbnode/lbnode/status/monitor"
)

// buildStatus creates the components that report the cluster's problems and keep their history.
func (n *Node) buildStatus() {
	n.history = timeline.NewHistory(n.requests, n.fsm.View, n.queued)
	directories := degraded.WatchFiles(&n.conditions, n.proxy.Files(), n.fsm.View, filepath.Join(n.cfg.DataDir, "missing-files.json"), n.log)
	n.monitor = monitor.New(monitor.Config{
		Cluster: n.cluster, View: n.fsm.View, History: n.history, Requests: n.requests, Signs: n.statusSigns,
		UnsentFile: filepath.Join(n.cfg.DataDir, history.Dir, "unsent"), Started: n.startedAt, Stopping: n.drainer.Stopping, Log: n.log,
		Leader: func() string { return apiCluster{n.cluster}.Status().LeaderID },
		Facts:  func(ctx context.Context, v *state.View) status.Facts { return n.admin.Facts(ctx, v) },
		Save:   func() { n.journals.Save() },
		Local: func() status.Report {
			agreed := n.cfg.MustAgree(n.fsm.View().TrustedProxies)
			return status.Report{
				Conditions: n.conditions.Current(), KeyFailures: keyFailures(n.proxy, n.fsm.View()), Backup: n.backups.Status(), Settings: agreed,
				Overloads: degraded.Overloads(n.proxy), CookieChecks: degraded.CookieChecks(n.proxy), Releases: directories.Releases(),
			}
		},
		NotifierURL: func(to *state.Notifier) (string, error) {
			url, err := n.keyring().Open(seal.NotifierURL(to.ID), to.URL)
			return string(url), err
		},
	})
	n.journals = history.New(history.Config{
		DataDir: n.cfg.DataDir, Events: &n.monitor.Log, Requests: n.recent, Traffic: n.history, Stopping: n.drainer.Stopping, Log: n.log,
		DiskFull: func() bool {
			return slices.ContainsFunc(n.cluster.Members(), func(m cluster.Member) bool { return m.Self && m.StoreFull })
		},
		Unclosed: func() {
			if n.opts.Before == nil {
				n.monitor.NoteCrash()
			}
		},
	})
	degraded.WatchSourcePorts(&n.conditions, n.proxy.Set().LastPortShortage)
	degraded.WatchRateLimits(&n.conditions, n.proxy, n.fsm.View)
	degraded.WatchNotifiers(&n.conditions, n.monitor.Notifiers)
	degraded.Certificates{Store: n.certs, View: n.fsm.View, Sockets: n.ports.Sockets, Requests: n.recent, BehindProxy: len(n.cfg.TrustedProxies) > 0}.Watch(&n.conditions)
}

// keyFailures returns the JWT issuers whose keys p failed to fetch.
func keyFailures(p *proxy.Proxy, v *state.View) (out []status.KeyFailure) {
	for _, f := range p.KeyFailures(v) {
		out = append(out, status.KeyFailure{Kind: string(f.Kind), ID: f.ID, URL: f.URL, Error: proxy.ErrorText(f.Err), HasKeys: f.HasKeys})
	}
	return out
}

// statusSigns implements [monitor.Config.Signs] for the facts that other components exchange between the nodes.
func (n *Node) statusSigns() string {
	var b strings.Builder
	fmt.Fprintln(&b, n.vips.Impaired(), n.ports.Report().Seq)
	if check := (apiNodes{n}).StateCheck(); check != nil {
		fmt.Fprintln(&b, len(check.Different))
	}
	for address := range n.fsm.View().VIPs() {
		for _, s := range n.vips.Status(address) {
			fmt.Fprint(&b, s.Holds, s.Elsewhere)
		}
	}
	return b.String()
}
