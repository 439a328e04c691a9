package disk

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
)

// Phase is a node's stage in the life cycle of cluster membership.
type Phase string

// The phases of a node.
const (
	PhaseNew     Phase = "new"     // not in a cluster yet
	PhaseForming Phase = "forming" // bootstrapping a new cluster; the first log entry may not be written yet
	PhaseJoining Phase = "joining" // accepted by a cluster, but not in a committed Raft configuration yet
	PhaseMember  Phase = "member"  // listed in a committed configuration
	PhaseRemoved Phase = "removed" // removed from the cluster; the node refuses to start
)

// Server is a member of the configuration that a new cluster starts with.
type Server struct {
	ID   string `json:"id"`
	Addr string `json:"addr"`
}

// Identity is the content of identity.json: the node's ID and its cluster membership.
type Identity struct {
	NodeID    string `json:"node_id"`
	ClusterID string `json:"cluster_id,omitempty"`
	Phase     Phase  `json:"phase"`
	// Epoch is a version number for the node's address announcements. It increases with every start and is at least the
	// current Unix time, so a new node that reuses an ID has a higher epoch than the old node.
	Epoch uint64 `json:"epoch"`
	// NonVoter records whether the node joined as a non-voter.
	NonVoter bool `json:"non_voter,omitempty"`
	// MemberSince is the log index of the first Raft configuration that listed this node. The node counts as removed
	// only if it is missing from a configuration with a higher index.
	MemberSince uint64 `json:"member_since,omitempty"`
	// Servers lists the founding members. It is set only on the node that starts a cluster.
	Servers []Server `json:"servers,omitempty"`
	// Promise is the ID of a new cluster that this node has agreed to join as a founding member. If it is set, the data
	// directory is older than that cluster, so the node cannot be a member whose disk was wiped.
	Promise string `json:"promise,omitempty"`
	// NotBefore is the log index of the Raft configuration that was current when the leader confirmed that this node's
	// ID was unused. Earlier configurations that list the ID refer to a previous node with the same name.
	NotBefore uint64 `json:"not_before,omitempty"`
	// Replaces is the ID that this node had before its data directory was damaged. That member is removed when this
	// node joins. While Replaces is set, the node does not start a cluster of its own.
	Replaces string `json:"replaces,omitempty"`
	// QuarantinedAt is the log index at which this node's state differed from the
	// majority's, or 0. See cluster.Node.Quarantine.
	QuarantinedAt uint64 `json:"quarantined_at,omitempty"`
	// Members is a copy of the latest Raft configuration, for a node whose log is damaged. Versions up to 0.3.0 would
	// not update the copy, but they drop it when they start.
	Members *Membership `json:"members,omitempty"`
}

// nodeIDPattern matches a valid node ID. All IDs in the admin API have this syntax.
var nodeIDPattern = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,62}$`)

// ValidNodeID reports whether id is a well-formed node ID.
func ValidNodeID(id string) bool { return nodeIDPattern.MatchString(id) }

// load reads identity.json, or creates it if the directory has no Raft log.
func (d *Dir) load(want string) error {
	path := d.File(identityFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(d.File(raftDir, boltFile)); err == nil {
			return fmt.Errorf("%w: %s is missing, but %s exists: restore it from a copy, or %s",
				ErrForeign, path, d.File(raftDir, boltFile), d.rejoinAdvice())
		}
		if want == "" {
			if want, err = HostID(); err != nil {
				return err
			}
		}
		return d.save(Identity{NodeID: want, Phase: PhaseNew})
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	var id Identity
	if err := json.Unmarshal(b, &id); err != nil {
		return fmt.Errorf("%w: %s: %w: restore it from a copy, or %s", ErrDamaged, path, err, d.rejoinAdvice())
	}
	switch id.Phase {
	case PhaseNew, PhaseForming, PhaseJoining, PhaseMember, PhaseRemoved:
	default:
		return fmt.Errorf("%w: %s has an unknown phase %q: restore it from a copy, or %s", ErrDamaged, path, id.Phase, d.rejoinAdvice())
	}
	if !nodeIDPattern.MatchString(id.NodeID) || (id.Phase != PhaseNew && id.ClusterID == "") {
		return fmt.Errorf("%w: %s is incomplete: restore it from a copy, or %s", ErrDamaged, path, d.rejoinAdvice())
	}
	if want != "" && want != id.NodeID {
		return fmt.Errorf("%w: %s belongs to node %q, not to %q: start with --name %s, or give this node its own --data-dir", ErrForeign, path, id.NodeID, want, id.NodeID)
	}
	if id.Phase == PhaseRemoved {
		return fmt.Errorf("%w: according to %s, node %q was removed from cluster %s: to join again, move %s aside and start with --join", ErrRemoved, path, id.NodeID, id.ClusterID, d.path)
	}
	d.id.Store(&id)
	return nil
}

// Identity returns the current identity. It does not block.
func (d *Dir) Identity() Identity {
	if id := d.id.Load(); id != nil {
		return *id
	}
	return Identity{}
}

// Update changes the identity durably. On error, the identity in memory is unchanged.
func (d *Dir) Update(change func(*Identity)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := d.Identity()
	change(&next)
	return d.save(next)
}

func (d *Dir) save(id Identity) error {
	b, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return fmt.Errorf("encode identity: %w", err)
	}
	if err := WriteFile(d.File(identityFile), append(b, '\n')); err != nil {
		return err
	}
	d.id.Store(&id)
	return nil
}

// HostID derives a node ID from the host name.
func HostID() (string, error) {
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("derive the node id from the host name: %w", err)
	}
	id := strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9', r == '.', r == '_', r == '-':
			return r
		case r >= 'A' && r <= 'Z':
			return r - 'A' + 'a'
		}
		return '-'
	}, host)
	id = strings.TrimLeft(id, "._-")
	if len(id) > 63 {
		id = id[:63]
	}
	if !nodeIDPattern.MatchString(id) {
		return "", fmt.Errorf("cannot derive a node id from the host name %q: set one with --name", host)
	}
	return id, nil
}

// StoredNodeID returns the node ID in identity.json, or "" if it cannot be read. It also works on a damaged directory.
func (d *Dir) StoredNodeID() string {
	var id Identity
	b, err := os.ReadFile(d.File(identityFile))
	if err == nil && json.Unmarshal(b, &id) == nil && ValidNodeID(id.NodeID) {
		return id.NodeID
	}
	return ""
}
