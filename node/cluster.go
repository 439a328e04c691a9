package node

import (
	"context"
	"fmt"
	"time"

	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/internal/textfile"
	"github.com/lbnode/lbnode/node/invite"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/status/degraded"
)

func (n *Node) buildCluster() error {
	keys, err := readKeys(n.opts.Files, n.cfg.ClusterKeyFile)
	if err != nil {
		return err
	}
	if n.invitations, err = invite.NewServer(inviter{n}, n.log); err != nil {
		return err
	}
	n.cluster, err = cluster.New(cluster.Config{
		NodeID: n.cfg.Name, DataDir: n.cfg.DataDir, Addr: n.cfg.ClusterAddr, Advertise: n.cfg.AdvertiseAddr,
		Join: n.cfg.Join, BootstrapExpect: n.cfg.BootstrapExpect, NonVoter: n.cfg.NonVoter,
		Keys: keys, Meta: n.meta(), FSM: n.fsm, InitCommand: initCommand, Logger: n.log, Timing: n.opts.Timing,
		Reserve: n.cfg.DiskReserve, Essential: isEssential, CommandProtocol: state.Requires, Added: n.recordJoin, Guests: n.invitations,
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
	if err := n.diskFault(); err != nil && n.fsm.View().ClusterID == "" { // no intact copy of the state is left to serve
		return err
	}
	degraded.WatchDisk(&n.conditions, n.cfg, n.cluster.DiskFault, n.cluster.Members)
	n.store = fsm.NewStore(n.fsm, n.cluster, time.Now)
	n.store.Admit = n.capacity().Admit
	n.buildComparison()
	handleQuery(n.cluster, invitationsMethod, inviter{n}.own)
	handleRequest(n.cluster, revokeMethod, n.invitations.Revoke)
	return nil
}

func (n *Node) capacity() fsm.Capacity {
	return fsm.Capacity{MaxObjects: n.cfg.MaxObjects, Memory: memory.ReadLimits().Max}
}

// readKeys reads the cluster key file. It returns nil if path is empty, and the cluster then uses the public default
// key.
func readKeys(files *textfile.Copies, path string) ([]transport.Key, error) {
	if path == "" {
		return nil, nil
	}
	b, err := files.ReadASCII(path)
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
