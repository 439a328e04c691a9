package node

import (
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/ui"
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/status/degraded"
)

func (n *Node) listenAPI() error {
	sockets, err := listen.Config{Given: n.opts.Given}.Listen(n.cfg.APIAddr)
	if err != nil {
		return fmt.Errorf("--api-addr: %w", err)
	}
	n.apiAddr = sockets[0]
	n.cleanup.push(func() error { return ignoreClosed(n.apiAddr.Close()) })
	return nil
}

func (n *Node) buildAPI() (err error) {
	n.buildBackups()
	n.buildStatus()
	cfg := httpapi.DefaultConfig()
	cfg.NodeID, cfg.Version, cfg.Logger = n.ID(), n.opts.Version, n.log
	cfg.Store, cfg.Cluster, cfg.Stats, cfg.Runtime, cfg.Ready = n.apiStore(), apiCluster{n.cluster}, apiStats{n}, apiRuntime{n}, n.readyForTraffic
	cfg.Explain = apiExplain{n}
	cfg.Listeners = n.proxyListeners
	cfg.Reports = n.monitor.Reports
	cfg.Loads, cfg.Callbacks, cfg.Meetings = apiLoads{n.loads}, apiCallbacks{n}, apiMeetings{n}
	cfg.Drain, cfg.Reads, cfg.Keys = apiDrain{n.drains}, apiReads{n.cluster}, apiKeys{n}
	cfg.Probe, cfg.Conditions = n.health.Probe, n.monitor.Conditions
	cfg.JoinFlags, cfg.Inviter, cfg.Kubernetes = n.joinFlags(), inviter{n}, n.opts.Kubernetes
	cfg.TestNotifier = n.monitor.Notifiers.Test
	cfg.Events = n.monitor.Events
	cfg.Debug, cfg.TrustedProxies = n.buildDebug(), slices.Concat(n.cfg.TrustedProxies, n.cfg.ProxyProtocol)
	cfg.FixedPorts = func() []int { return fixedPorts(n.ports) }
	cfg.DefaultCertificate = n.cfg.TLSCertFile != ""
	cfg.Access = n.access(cfg.Access)
	cfg.Backups, cfg.Room = apiBackups{n.backups, n}, n.capacity().CheckSize
	cfg.Nodes, cfg.VIPs = apiNodes{n}, apiVIPs{n.vips}
	cfg.Dashboard, cfg.Ports, cfg.Requests = apiDashboard{n}, n.portReports, apiRequests{n}
	cfg.CheckFiles = apiNodes{n}.checkFiles
	cfg.Top = apiRequests{n}.top
	if cfg.Metrics, cfg.Access.Refused, err = n.buildMetrics(); err != nil {
		return err
	}
	if n.admin, err = httpapi.New(cfg); err != nil {
		return err
	}
	degraded.WatchLogins(&n.conditions, n.proxy.Providers().Failures, n.admin.LoginFailures)
	b3scale, err := n.buildB3API(cfg.Access)
	if err != nil {
		return err
	}
	n.api = &http.Server{
		Handler: n.apiHandler(b3scale, ui.Handler()), ReadHeaderTimeout: 10 * time.Second, ReadTimeout: 30 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		MaxHeaderValueCount: math.MaxInt32, // only their size limits the headers
		ErrorLog:            slog.NewLogLogger(n.log.With("part", "api").Handler(), slog.LevelDebug), TLSConfig: n.apiTLS, ConnContext: httpapi.ConnContext,
	}
	return nil
}
