package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/node/config"
	"github.com/lbnode/lbnode/node/invite"
	"github.com/lbnode/lbnode/state"
)

// inviteWait limits the wait for a leader, and the attempt to connect to an invited host.
const inviteWait = 4 * time.Second

// inviter implements [httpapi.Inviter] and [invite.Cluster].
type inviter struct{ n *Node }

func (a inviter) KeyRing() []transport.Key { return a.n.cluster.KeyRing() }

// CanInvite also counts the only node of a cluster that was installed from the package, because `lbctl node invite`
// gives it a cluster address.
func (a inviter) CanInvite() bool {
	packaged := a.n.cfg.File == config.PackagedFile && len(a.n.cluster.Members()) == 1
	return a.checkKeys() == nil && (packaged || a.n.cfg.ClusterExposed())
}

func (a inviter) checkKeys() error {
	if slices.Contains(a.KeyRing(), transport.LabKey()) {
		return errors.New("the cluster accepts the public default key; to replace it, see docs/runbooks/rotate-keys.md")
	}
	return nil
}

func (a inviter) Invite(ctx context.Context, by string) (api.Invitation, error) {
	if err := a.checkKeys(); err != nil {
		return api.Invitation{}, fmt.Errorf("%w: %w", httpapi.ErrNotSafe, err)
	}
	if !a.n.cfg.ClusterExposed() {
		return api.Invitation{}, fmt.Errorf("%w: other hosts cannot reach node %s at %s; set its cluster-addr to an address of its host, and reload it", httpapi.ErrNotSafe, a.n.ID(), a.n.cfg.ClusterAddr)
	}
	if err := a.awaitLeader(ctx); err != nil {
		return api.Invitation{}, err
	}
	token, expires := a.n.invitations.Issue(by)
	return api.Invitation{Command: "lbnode join " + shellWord(a.n.cluster.Advertise()) + " " + token, ExpiresAt: expires.UTC().Truncate(time.Second)}, nil
}

func (a inviter) awaitLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, inviteWait)
	defer cancel()
	if err := (apiReads{a.n.cluster}).CatchUp(ctx, api.ReadLinearizable); err != nil {
		return errors.Join(state.ErrNoLeader, err)
	}
	return nil
}

// Offer makes the leader's checks of a join ahead of time, so that a host that would fail them keeps its token.
func (a inviter) Offer(ctx context.Context, h invite.Host) (invite.Offer, error) {
	if a.awaitLeader(ctx) != nil {
		return invite.Offer{}, errors.New("the cluster has no leader; run `lbctl status` on a member, and try again when it has one")
	}
	if needs := a.n.store.View().Protocol(); h.Protocol < needs {
		return invite.Offer{}, fmt.Errorf("this host's lbnode is too old for the cluster's configuration; install version %s", a.n.opts.Version)
	}
	settings, omitted := a.n.cfg.Shared()
	for _, m := range a.n.cluster.Members() {
		switch {
		case m.ID == h.Name:
			return invite.Offer{}, fmt.Errorf("the cluster already has a node named %s; add --name with another name, or run `lbctl node remove %[1]s` if that node is gone", m.ID)
		case m.Addr == h.Addr:
			return invite.Offer{}, fmt.Errorf("the address %s belongs to node %s; if that node is gone, run `lbctl node remove %[2]s`", m.Addr, m.ID)
		}
		settings["join"] = append(settings["join"], m.Addr)
	}
	c, err := (&net.Dialer{Timeout: inviteWait}).DialContext(ctx, "tcp", h.Addr)
	if err != nil {
		return invite.Offer{}, fmt.Errorf("node %s cannot connect to this host: %w; allow TCP and UDP to %s in the firewall, or choose another address with --cluster-addr", a.n.ID(), err, h.Addr)
	}
	_ = c.Close()
	for _, name := range config.PublicPorts() {
		for i, addr := range settings[name] {
			if at, err := netip.ParseAddrPort(addr); err == nil && a.n.isVirtualIP(at.Addr()) {
				settings[name][i] = ":" + portOf(addr) // a new node cannot bind a virtual IP before it has the configuration
			}
		}
	}
	return invite.Offer{Settings: settings, Omitted: omitted}, nil
}
