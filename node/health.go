package node

import (
	"slices"

	"github.com/lbnode/lbnode/health"
	"github.com/lbnode/lbnode/internal/fdlimit"
	"github.com/lbnode/lbnode/status"
)

// healthConfig returns the settings of this node's health checks, without the Peers.
func (n *Node) healthConfig() health.Config {
	cfg := health.DefaultConfig()
	cfg.Concurrency = min(cfg.Concurrency, fdlimit.Current().Probes())
	cfg.NodeID, cfg.Version, cfg.Logger = n.ID(), n.opts.Version, n.log
	cfg.Voter, cfg.Score = n.isVoter, n.cluster.HealthScore
	cfg.Committer, cfg.Electorate, cfg.Overlay = n.store, electorate{n.cluster}, n.proxy.Set()
	cfg.ClientCertificate, cfg.BBB = n.certs.ByID, n.bbb.Check
	cfg.NoPort = n.proxy.Set().ReportNoPort
	cfg.Dial = n.names.Dialer(health.Dialer())
	cfg.InFlight, cfg.Applied = traffic{n}.InFlight, traffic{n}.Applied
	return cfg
}

func (n *Node) buildHealth() (err error) {
	n.conditions.Watch(status.ActingAlone, n.checkLeaderless)
	cfg, peers := n.healthConfig(), &healthPeers{c: n.cluster}
	cfg.Peers = peers
	if n.health, err = health.New(cfg); err != nil {
		return err
	}
	n.cleanup.push(n.health.Close)
	peers.connect(n.health)
	return nil
}

func (n *Node) isVoter() bool { return slices.Contains(n.cluster.Voters(), n.ID()) }
