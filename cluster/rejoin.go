package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/cluster/transport"
)

// RejoinConfig configures [Rejoin], which resets a damaged data directory. The node then joins again under a new ID and
// removes its old ID from the cluster. It must not reuse the old ID, because the votes and acknowledged entries of that
// member are lost.
type RejoinConfig struct {
	DataDir string
	Name    string // new node ID; derived from the old ID if empty
	OldName string // old node ID; required only if it cannot be read from the data directory
	Force   bool   // reset the data directory even if it is intact
	Now     time.Time
	// Check, if not nil, is called before any file is moved. If it returns an error, Rejoin changes nothing.
	Check func() error
}

// RejoinResult describes the result of Rejoin.
type RejoinResult struct {
	Old, New string // old and new node ID
	Aside    string // directory that now holds the previous files
	Damage   error  // the damage that was found; nil if Force was used on an intact directory
}

// ErrIntact is returned by Rejoin if the data directory is not damaged.
var ErrIntact = errors.New("the data directory is intact")

// Rejoin moves the contents of the data directory into a subdirectory and writes a new identity. Nothing is deleted.
// The node must be started with Config.Join afterward.
func Rejoin(r RejoinConfig) (out RejoinResult, err error) {
	d, err := disk.Lock(r.DataDir)
	if err != nil {
		return out, err
	}
	defer d.Close()
	if out.Damage = d.Load(); out.Damage == nil {
		_, out.Damage = survey(d)
	}
	if out.Damage == nil && !r.Force {
		return out, fmt.Errorf("%w: start lbnode normally, or use --force", ErrIntact)
	}
	if out.Old = firstOf(d.StoredNodeID(), r.OldName); out.Old == "" {
		return out, fmt.Errorf("the node name cannot be read from %s: specify the name that lbctl show nodes lists for this node", r.DataDir)
	}
	if out.New = r.Name; out.New == "" || out.New == out.Old {
		out.New = nextName(out.Old)
	}
	if !disk.ValidNodeID(out.New) {
		return out, fmt.Errorf("invalid node id %q: use 1 to 63 characters from a-z 0-9 . _ -, starting with a letter or digit", out.New)
	}
	if r.Check != nil {
		if err := r.Check(); err != nil {
			return out, err
		}
	}
	if out.Aside, err = d.MoveAside(r.Now, func(aside string) error { return restoreKeys(d, aside) }); err != nil {
		return out, fmt.Errorf("move the data directory's files aside: %w", err)
	}
	return out, d.Init(disk.Identity{NodeID: out.New, Phase: disk.PhaseNew, Replaces: out.Old})
}

// AwaitLeader waits until a leader responds at one of the join addresses, or at the address that they report for it. Like
// a rejoining node, it prefers the rotated keys in dataDir to keys. If ctx is done first, it returns the reason.
func AwaitLeader(ctx context.Context, dataDir string, join []string, keys []transport.Key) error {
	if b, err := os.ReadFile(filepath.Join(dataDir, keysFile)); err == nil {
		if ring, err := decodeRing(b); err == nil {
			keys = ring.keys
		}
	}
	mux, err := transport.Listen(transport.Config{Addr: "127.0.0.1:0", Keys: keys, Identity: func() transport.Identity { return transport.Identity{NodeID: "rejoin"} }})
	if err != nil {
		return err
	}
	defer mux.Close()
	reason := context.DeadlineExceeded
	for ; ctx.Err() == nil; sleep(ctx, 250*time.Millisecond) {
		for _, addr := range resolveAddrs(ctx, join) {
			call, cancel := context.WithTimeout(ctx, 2*time.Second)
			s, err := callJSON[nodeStatus](call, mux, addr, methodStatus, statusRequest{})
			if err == nil && !s.Leads && s.LeaderAddr != "" {
				s, err = callJSON[nodeStatus](call, mux, s.LeaderAddr, methodStatus, statusRequest{})
			}
			cancel()
			switch {
			case err == nil && s.Leads:
				return nil
			case err == nil:
				reason = fmt.Errorf("node %s has no leader; if the intact voters are not a majority, first run lbnode recover on one of them", s.NodeID)
			case errors.Is(err, transport.ErrWrongKey):
				reason = fmt.Errorf("%w; pass this node's --cluster-key-file and --config", err)
			case ctx.Err() == nil:
				reason = err
			}
		}
	}
	return reason
}

// restoreKeys copies the rotated cluster keys back into the data directory if they are readable, because the other
// nodes use those keys.
func restoreKeys(d *disk.Dir, aside string) error {
	if b, err := os.ReadFile(filepath.Join(aside, keysFile)); err == nil {
		if _, err := decodeRing(b); err == nil {
			return disk.WriteFile(d.File(keysFile), b)
		}
	}
	return nil
}

var rejoinSuffix = regexp.MustCompile(`^(.+)-r([0-9]{1,4})$`)

// nextName returns the node ID to use after a rejoin: n1 becomes n1-r2, and n1-r2 becomes n1-r3.
func nextName(old string) string {
	base, life := old, 1
	if m := rejoinSuffix.FindStringSubmatch(old); m != nil {
		base = m[1]
		life, _ = strconv.Atoi(m[2]) // cannot fail: the regular expression matches only digits
	}
	suffix := "-r" + strconv.Itoa(life+1)
	return base[:min(len(base), 63-len(suffix))] + suffix
}

// removePredecessor removes the member that a rejoining node replaces. This must happen before the join, because the
// old member has the same address, and a two-node cluster could not remove it later.
func (n *Node) removePredecessor(ctx context.Context, req joinRequest) error {
	if _, in := n.server(req.Replaces); !in {
		return nil
	}
	n.refreshPeers(ctx)
	if req.Replaces == req.ID || n.live(req.Replaces) {
		return fmt.Errorf("%w: member %s cannot be replaced by %s because it is still reachable", errNotAccepted, req.Replaces, req.ID)
	}
	if err := n.removeAsLeader(ctx, removeRequest{ID: req.Replaces}); err != nil {
		return fmt.Errorf("%w: cannot remove member %s to replace it with %s: %w", errNotAccepted, req.Replaces, req.ID, err)
	}
	return nil
}

// finishRejoin waits until this node has joined, ensures that its ID from before Rejoin is removed from the cluster,
// and then clears that ID from the data directory.
func (n *Node) finishRejoin() {
	old := n.dir.Identity().Replaces
	if old == "" {
		return
	}
	select {
	case <-n.joined:
	case <-n.ctx.Done():
		return
	}
	wait := n.timing.Retry
	for logged := ""; n.ctx.Err() == nil; wait = min(2*wait, 16*n.timing.Retry) {
		ctx, cancel := context.WithTimeout(n.ctx, n.timing.ApplyTimeout)
		err := n.Remove(ctx, old, false)
		cancel()
		if err == nil || errors.Is(err, ErrUnknownNode) {
			if err := n.store.UpdateIdentity(func(id *disk.Identity) { id.Replaces = "" }); err != nil {
				return // the node is stopping
			}
			n.log.Info("removed this node's previous identity from the cluster", "node", n.ID(), "removed", old)
			return
		}
		if err.Error() != logged {
			n.log.Warn("failed to remove this node's previous identity from the cluster, retrying", "member", old, "error", err)
			logged = err.Error()
		}
		sleep(n.ctx, wait)
	}
}
