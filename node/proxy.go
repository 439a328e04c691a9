package node

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/lbnode/lbnode/discover"
	"github.com/lbnode/lbnode/internal/fault"
	"github.com/lbnode/lbnode/internal/fdlimit"
	"github.com/lbnode/lbnode/internal/resolve"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/engine"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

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
	pcfg.Requests, pcfg.RawLogPaths = n.buildRecent(), n.cfg.AccessLogRawPaths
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
	pcfg.Keyring = n.keyring
	pcfg.FilesDirs = n.cfg.ServedDirs()
	pcfg.PrivatePaths = n.cfg.PrivatePaths()
	pcfg.LeadsToAPI = n.apiRoutes()
	if fault.Enabled {
		pcfg.Actions = faultyActions
	}
	if n.proxy, err = proxy.New(pcfg); err != nil {
		return err
	}
	n.dataPath.push(func() error { n.proxy.Close(); return nil })
	handleRequest(n.cluster, filesMethod, n.proxy.CheckFiles)
	handleRequest(n.cluster, topMethod, n.proxy.Top)
	handleBroadcast(n.cluster, debitsMethod, n.proxy.ReceiveDebits)
	handleBroadcast(n.cluster, guardsMethod, n.proxy.Set().ReceiveReports)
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
	ecfg.HTTP3InboxDir = n.cfg.DataDir
	eng, err := newEngine(n.cfg.Engine, ecfg)
	if err != nil {
		return err
	}
	n.engine = eng
	n.dataPath.push(func() error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := eng.Shutdown(ctx); !errors.Is(err, engine.ErrCutOff) {
			return err
		}
		return nil // ignore the timeout; Node.drain has already logged the requests that were aborted
	})
	n.buildPorts()
	n.buildDrains()
	n.buildACME()
	n.buildRollouts()
	n.judge = newJudge(n)
	n.discovery = discover.New(discover.Config{NodeID: n.ID(), Store: n.unattendedStore(), Lookup: discover.Resolver{Config: "/etc/resolv.conf"}.Lookup, Log: n.log})
	return n.compileSavedView()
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
