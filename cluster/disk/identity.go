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

// Phase is how far a node has come on its way into a cluster.
type Phase string

// The phases of a node.
const (
	PhaseNew     Phase = "new"     // no cluster yet
	PhaseForming Phase = "forming" // decided to start ClusterID with Servers; the first log entry may be missing
	PhaseJoining Phase = "joining" // may take part in ClusterID, is not in a committed configuration yet
	PhaseMember  Phase = "member"  // was in a committed configuration
	PhaseRemoved Phase = "removed" // was removed; never starts again
)

// Server is a member of the configuration that a new cluster starts with.
type Server struct {
	ID   string `json:"id"`
	Addr string `json:"addr"`
}

// Identity is the content of identity.json: the node's id and its place in a cluster.
type Identity struct {
	NodeID    string `json:"node_id"`
	ClusterID string `json:"cluster_id,omitempty"`
	Phase     Phase  `json:"phase"`
	// Epoch rises with every start and orders what the node says about its own
	// address. It begins at the clock's seconds, so that an id that comes back with
	// an empty directory outranks its former life.
	Epoch uint64 `json:"epoch"`
	// NonVoter is what the node asked for when it joined.
	NonVoter bool `json:"non_voter,omitempty"`
	// MemberSince is the index of the first configuration that held this node; a
	// later one without it means removal, an earlier one means nothing.
	MemberSince uint64 `json:"member_since,omitempty"`
	// Servers is set by the node that starts a cluster.
	Servers []Server `json:"servers,omitempty"`
	// Promise is the id of a cluster that another node said it would start with
	// this one in it. It proves that this directory was empty before that cluster
	// existed.
	Promise string `json:"promise,omitempty"`
	// NotBefore is the index of the configuration as of which the leader said that
	// no member has this id. Members of this id in earlier ones were another life of
	// it; one added later, with this address, is this node.
	NotBefore uint64 `json:"not_before,omitempty"`
	// Replaces is the member that this node was before its directory was damaged; it
	// is removed once this node is in. Until it has joined, this node starts no
	// cluster of its own.
	Replaces string `json:"replaces,omitempty"`
	// QuarantinedAt is the log index at which this node's state differed from the
	// majority's, or 0. See cluster.Node.Quarantine.
	QuarantinedAt uint64 `json:"quarantined_at,omitempty"`
}

// nodeIDPattern is the form of a node id, that of every id of the admin API.
var nodeIDPattern = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,62}$`)

// ValidNodeID reports whether id is a well-formed node id.
func ValidNodeID(id string) bool { return nodeIDPattern.MatchString(id) }

// load reads identity.json, or makes it when nothing else is there.
func (d *Dir) load(want string) error {
	path := d.File(identityFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(d.File(raftDir, boltFile)); err == nil {
			return fmt.Errorf("%w: %s is missing beside %s: put it back from a copy, or %s",
				ErrForeign, path, d.File(raftDir, boltFile), d.cure())
		}
		if want == "" {
			if want, err = hostID(); err != nil {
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
		return fmt.Errorf("%w: %s: %w: put it back from a copy, or %s", ErrDamaged, path, err, d.cure())
	}
	switch id.Phase {
	case PhaseNew, PhaseForming, PhaseJoining, PhaseMember, PhaseRemoved:
	default:
		return fmt.Errorf("%w: %s has the unknown phase %q: put it back from a copy, or %s", ErrDamaged, path, id.Phase, d.cure())
	}
	if !nodeIDPattern.MatchString(id.NodeID) || (id.Phase != PhaseNew && id.ClusterID == "") {
		return fmt.Errorf("%w: %s is incomplete: put it back from a copy, or %s", ErrDamaged, path, d.cure())
	}
	if want != "" && want != id.NodeID {
		return fmt.Errorf("%w: %s belongs to node %q, not to %q: start with --name %s, or give this node its own --data-dir", ErrForeign, path, id.NodeID, want, id.NodeID)
	}
	if id.Phase == PhaseRemoved {
		return fmt.Errorf("%w: %s says that node %q was removed from cluster %s: to join again, move %s aside and start with --join", ErrRemoved, path, id.NodeID, id.ClusterID, d.path)
	}
	d.id = id
	return nil
}

// Identity returns the current identity.
func (d *Dir) Identity() Identity {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.id
}

// Update changes the identity durably. On error, the identity in memory is unchanged.
func (d *Dir) Update(change func(*Identity)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := d.id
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
	d.id = id
	return nil
}

// hostID makes a node id of the host name.
func hostID() (string, error) {
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("node id from the host name: %w", err)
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
		return "", fmt.Errorf("the host name %q makes no node id: give one with --name", host)
	}
	return id, nil
}

// StoredNodeID returns the node id in identity.json, or "" if it cannot be read. It also works on a damaged directory.
func (d *Dir) StoredNodeID() string {
	var id Identity
	b, err := os.ReadFile(d.File(identityFile))
	if err == nil && json.Unmarshal(b, &id) == nil && ValidNodeID(id.NodeID) {
		return id.NodeID
	}
	return ""
}
