package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
)

// ErrQuorum means that recovery is unnecessary because a majority of the voters is reachable.
var ErrQuorum = errors.New("the quorum is not lost")

// Recovery configures [Recover], which turns one survivor of a lost quorum into a single-node cluster with the same
// state. The new cluster gets a new ID, and nodes of different clusters reject each other, so the old members cannot
// interfere with it. Recovering two survivors creates two separate clusters.
type Recovery struct {
	DataDir string
	// ClusterID is the ID of the new cluster, from NewClusterID.
	ClusterID string
	// FSM is an empty state machine. Recover applies the log to it, and its snapshot becomes the initial state of the
	// new cluster. That snapshot must contain ClusterID.
	FSM raft.FSM
	// AfterRewrite is called after the Raft store has been rewritten, so that the caller can update its own copies of the
	// state.
	AfterRewrite func() error
	// IgnoreReachable forces the recovery even if a majority of the voters is reachable.
	IgnoreReachable bool
	Now             time.Time // used in the name of the backup directory
	Logger          *slog.Logger
}

// RecoveryResult describes a completed recovery.
type RecoveryResult struct {
	Before Survey
	Copy   string // directory with a copy of the original files
}

// NewClusterID returns a random cluster ID.
func NewClusterID() string { return newUUID() }

// Recover turns the data directory into a single-node cluster; see [Recovery]. The node must be stopped. The directory
// is validated and copied before it is modified. All entries in the log are treated as committed, even those that were
// not.
func Recover(r Recovery) (out RecoveryResult, err error) {
	d, err := disk.OpenExisting(r.DataDir)
	if err != nil {
		return out, err
	}
	defer d.Close()
	if err := disk.CheckUser(d.Path()); err != nil {
		return out, err
	}
	if out.Before, err = survey(d); err != nil {
		return out, err
	}
	if d.Identity().Phase != disk.PhaseMember {
		return out, fmt.Errorf("%w: this node is not a cluster member (phase %s), so there is nothing to recover", ErrForeignStore, d.Identity().Phase)
	}
	self, ok := out.Before.self()
	if !ok {
		return out, fmt.Errorf("%w: this node is not in the cluster's configuration; run the recovery on another surviving node", ErrRemoved)
	}
	if reached, names := out.Before.Quorum(); reached && len(out.Before.Members) > 1 && !r.IgnoreReachable {
		return out, fmt.Errorf("%w: this node and the reachable members (%s) form a majority: start the node normally", ErrQuorum, strings.Join(names, ", "))
	}
	if out.Copy, err = d.CopyAside(r.Now); err != nil {
		return out, fmt.Errorf("back up the data directory: %w", err)
	}
	if err := r.rewrite(d, self); err != nil {
		return out, fmt.Errorf("recover: %w; the original files are in %s", err, out.Copy)
	}
	return out, nil
}

// rewrite converts the Raft store and the identity file to the new single-node cluster.
func (r Recovery) rewrite(d *disk.Dir, self SurveyMember) (err error) {
	var s *disk.Store
	var failed error
	s, err = disk.OpenStore(disk.StoreConfig{Dir: d, RaftLogger: newHCLog(r.Logger), OnFail: func(err error) {
		failed = err
		s.Release() // a failed store blocks its callers until it is released
	}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	conf := raft.DefaultConfig()
	conf.LocalID, conf.ProtocolVersion, conf.Logger = raft.ServerID(self.ID), 3, newHCLog(r.Logger)
	_, trans := raft.NewInmemTransport(raft.ServerAddress(self.Addr)) // only used to encode addresses
	servers := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(self.ID), Address: raft.ServerAddress(self.Addr)}}}
	if err := raft.RecoverCluster(conf, r.FSM, s.Log, s, s.Snapshots, trans, servers); err != nil || failed != nil {
		return firstErr(failed, err)
	}
	next := d.Identity()
	next.ClusterID, next.NonVoter, next.MemberSince, next.Servers, next.Promise, next.NotBefore = r.ClusterID, false, 1, nil, "", 0
	next.QuarantinedAt = 0 // lift the quarantine: the only member's state cannot differ from a majority's
	if err := s.Own(next); err != nil || failed != nil {
		return firstErr(failed, err)
	}
	if err := d.Update(func(id *disk.Identity) { *id = next }); err != nil {
		return err
	}
	// Delete the addresses of the old members, which are not part of the new cluster.
	if err := os.Remove(d.File(peersFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return r.AfterRewrite()
}
