package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/discover"
	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/health"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/ui"
	"github.com/lbnode/lbnode/internal/fdlimit"
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/internal/resolve"
	"github.com/lbnode/lbnode/internal/textfile"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/engine"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

func (n *Node) buildState() error {
	view, err := fsm.ViewFile{Path: n.cfg.ViewFile()}.Load()
	if err != nil {
		return err
	}
	n.fsm = fsm.NewFSM(fsm.Config{Fatal: n.fail, Logger: n.log})
	n.fsm.Seed(view)
	n.localFile = localStateFile{n.cfg.MarksFile()}
	if n.local, err = n.localFile.load(); err != nil {
		return err
	}
	return nil
}

func (n *Node) buildProxy() (err error) {
	if n.requests, err = stats.New(stats.DefaultConfig()); err != nil {
		return err
	}
	pcfg := proxy.DefaultConfig()
	pcfg.NodeID, pcfg.Logger, pcfg.Stats = n.ID(), n.log, n.requests
	pcfg.Observer, pcfg.TrustedProxies, pcfg.RedirectPlain = passiveObserver{n}, n.cfg.TrustedProxies, n.cfg.RedirectPlain
	if pcfg.AccessLog, err = n.buildAccessLog(); err != nil {
		return err
	}
	if err := n.buildTraces(&pcfg); err != nil {
		return err
	}
	pcfg.Requests = n.buildRecent()
	pcfg.BodyTimeout, pcfg.BodyRate = n.cfg.Limits.Body, n.cfg.Limits.BodyRate
	pcfg.Upstream.StickyKeys, pcfg.Upstream.Files = n.stickySecrets(), fdlimit.Current()
	if err := n.buildCertificates(); err != nil {
		return err
	}
	pcfg.Upstream.ClientCertificate = n.certs.ByID
	n.names = resolve.New(resolve.Config{Logger: n.log, Lookup: resolve.System(n.opts.DNS), File: n.cfg.NamesFile()})
	n.dataPath.push(func() error { n.names.Close(); return nil })
	pcfg.Upstream.Names = n.names
	pcfg.IssuerKeysDir = n.cfg.IssuerKeysDir()
	if n.proxy, err = proxy.New(pcfg); err != nil {
		return err
	}
	n.dataPath.push(func() error { n.proxy.Close(); return nil })
	handleJSON(n.cluster, explainMethod, n.explain)
	handleQuery(n.cluster, keyFailuresMethod, n.localKeyFailures)
	handleBroadcast(n.cluster, debitsMethod, n.proxy.ReceiveDebits)
	n.loads = upstream.NewLoadRelay(n.proxy.Set(), n.mergeMeetingCounts)
	handleBroadcast(n.cluster, loadMethod, n.loads.Receive)
	ecfg := engine.Config{
		Proxy: n.proxy, Addrs: n.cfg.ProxyAddrs, TLSAddrs: n.cfg.ProxyTLSAddrs, Limits: engineLimits(n.cfg.Limits, fdlimit.Current()), Logger: n.log,
		ProxyFrom: n.cfg.ProxyProtocol, Virtual: n.isVirtualIP, Given: n.opts.Given,
	}
	if ecfg.Limits.Conns < n.cfg.Limits.Connections {
		n.log.Info("the open file limit reduces the maximum number of client connections", "max_connections", ecfg.Limits.Conns, "open_files", int(fdlimit.Current()))
	}
	ecfg.TLS, ecfg.HTTP3, ecfg.HTTP3Secret, ecfg.NodeID = n.certs.Server(), n.cfg.HTTP3, n.http3Secret, n.ID()
	eng, err := newEngine(n.cfg.Engine, ecfg)
	if err != nil {
		return err
	}
	n.engine = eng
	n.dataPath.push(func() error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := eng.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		return nil // ignore the timeout; Node.drain has already logged the requests that were aborted
	})
	n.buildPorts()
	n.buildDrains()
	n.buildACME()
	n.buildRollouts()
	n.discovery = discover.New(discover.Config{NodeID: n.ID(), Store: n.store, Lookup: discover.Resolver{Config: "/etc/resolv.conf"}.Lookup, Log: n.log})
	return n.proxy.Update(n.fsm.View())
}

// isVirtualIP reports whether address is a virtual IP in the last state that this node knows.
func (n *Node) isVirtualIP(address netip.Addr) bool {
	for o := range n.fsm.View().All(state.KindVIP) {
		if v, ok := o.(*state.VIP); ok && v.IP() == address {
			return true
		}
	}
	return false
}

func (n *Node) listenAPI() error {
	sockets, err := listen.Config{Given: n.opts.Given}.Listen(n.cfg.APIAddr)
	if err != nil {
		return fmt.Errorf("--api-addr: %w", err)
	}
	n.apiAddr = sockets[0]
	n.cleanup.push(func() error { return ignoreClosed(n.apiAddr.Close()) })
	return nil
}

func (n *Node) buildCluster() error {
	keys, err := readKeys(n.cfg.ClusterKeyFile)
	if err != nil {
		return err
	}
	n.cluster, err = cluster.New(cluster.Config{
		NodeID: n.cfg.Name, DataDir: n.cfg.DataDir, Addr: n.cfg.ClusterAddr, Advertise: n.cfg.AdvertiseAddr,
		Join: n.cfg.Join, BootstrapExpect: n.cfg.BootstrapExpect, NonVoter: n.cfg.NonVoter,
		Keys: keys, Meta: n.meta(), FSM: n.fsm, InitCommand: initCommand, Logger: n.log, Timing: n.opts.Timing,
		Reserve: n.cfg.DiskReserve, Essential: isEssential, CommandProtocol: state.Requires, Added: n.recordJoin,
		Sealed:        func(k transport.Key) []string { return fsm.SealedWith(n.fsm.View(), k[:]) },
		StateProtocol: func() uint8 { return n.fsm.View().Protocol() },
	})
	if err != nil {
		return err
	}
	n.cleanup.push(func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		return n.cluster.Stop(ctx)
	})
	n.store = fsm.NewStore(n.fsm, n.cluster, time.Now)
	n.store.Admit = n.capacity().Admit
	n.buildComparison()
	handleQuery(n.cluster, statsMethod, apiStats{n}.Local)
	n.cluster.Handle(nodeCommandMethod, n.serveCommand)
	return nil
}

func (n *Node) capacity() fsm.Capacity {
	return fsm.Capacity{MaxObjects: n.cfg.MaxObjects, Memory: memory.Limit()}
}

// readKeys reads the cluster key file. It returns nil if path is empty, and the cluster then uses the public default
// key.
func readKeys(path string) ([]transport.Key, error) {
	if path == "" {
		return nil, nil
	}
	b, err := textfile.ReadASCII(path)
	if err != nil {
		return nil, fmt.Errorf("--cluster-key-file: %w", err)
	}
	keys, err := transport.ParseKeys(b)
	if err != nil {
		return nil, fmt.Errorf("--cluster-key-file %s: %w", path, err)
	}
	return keys, nil
}

// initCommand returns the first log entry of a new cluster.
func initCommand(clusterID string) []byte {
	b, err := state.Encode(state.Command{Type: state.TypeInit, ClusterID: clusterID, Actor: "lbnode", At: time.Now().UTC()})
	if err != nil { // cannot happen: encoding a command without operations never fails
		panic(err)
	}
	return b
}

// isEssential reports whether an encoded command is needed for the cluster's own operation, and must be accepted even
// when a disk is full.
func isEssential(cmd []byte) bool {
	t := state.TypeOf(cmd)
	return t == state.TypeInit || t == state.TypeStates || t == state.TypeReseal
}

func (n *Node) buildHealth() (err error) {
	cfg := health.DefaultConfig()
	cfg.Concurrency = min(cfg.Concurrency, fdlimit.Current().Probes())
	cfg.NodeID, cfg.Version, cfg.Logger = n.ID(), n.opts.Version, n.log
	cfg.Voter, cfg.Score = n.isVoter, n.cluster.HealthScore
	cfg.Committer, cfg.Electorate, cfg.Overlay = n.store, electorate{n.cluster}, n.proxy.Set()
	cfg.ClientCertificate, cfg.BBB = n.certs.ByID, n.bbb.Check
	cfg.Dial = n.names.Dialer(health.Dialer())
	cfg.InFlight, cfg.Applied = traffic{n}.InFlight, traffic{n}.Applied
	peers := &healthPeers{c: n.cluster}
	cfg.Peers = peers
	if n.health, err = health.New(cfg); err != nil {
		return err
	}
	n.cleanup.push(n.health.Close)
	peers.connect(n.health)
	return nil
}

func (n *Node) isVoter() bool { return slices.Contains(n.cluster.Voters(), n.ID()) }

func (n *Node) buildAPI() (err error) {
	n.buildBackups()
	n.buildHistory()
	cfg := httpapi.DefaultConfig()
	cfg.NodeID, cfg.Version, cfg.Logger = n.ID(), n.opts.Version, n.log
	cfg.Store, cfg.Cluster, cfg.Stats, cfg.Runtime, cfg.Ready = n.apiStore(), apiCluster{n.cluster}, apiStats{n}, apiRuntime{n}, n.ready
	cfg.Explain, cfg.Listeners, cfg.KeyFailures = apiExplain{n}, n.proxyListeners, n.keyFailures
	cfg.Loads, cfg.Callbacks, cfg.Meetings = apiLoads{n.loads}, apiCallbacks{n}, apiMeetings{n}
	cfg.Drain, cfg.Reads, cfg.Keys = apiDrain{n.drains}, apiReads{n.cluster}, apiKeys{n}
	cfg.Probe = n.health.Probe
	cfg.Access = n.access(cfg.Access)
	cfg.Backups, cfg.Room = apiBackups{n.backups, n}, n.capacity().CheckSize
	cfg.Nodes, cfg.VIPs = apiNodes{n}, apiVIPs{n.vips}
	cfg.Dashboard, cfg.Ports, cfg.Requests = apiDashboard{n}, n.portReports, apiRequests{n}
	if cfg.Metrics, cfg.Access.Refused, err = n.buildMetrics(); err != nil {
		return err
	}
	if n.admin, err = httpapi.New(cfg); err != nil {
		return err
	}
	b3scale, err := n.buildB3API(cfg.Access)
	if err != nil {
		return err
	}
	n.api = &http.Server{
		Handler: n.apiHandler(b3scale, ui.Handler()), ReadHeaderTimeout: 10 * time.Second, ReadTimeout: 30 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		ErrorLog: slog.NewLogLogger(n.log.With("part", "api").Handler(), slog.LevelDebug), TLSConfig: n.apiTLS,
	}
	return nil
}
