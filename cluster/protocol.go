package cluster

import (
	"fmt"
	"strings"
)

// A member stops if it has to apply a command that it does not support. So the leader accepts a command only if every
// member, including non-voters, supports the command's protocol version. Each node reports its highest version in its
// status and in its address claim, which is relayed and saved to disk. A dead member is assumed to support the version
// that it last reported, or oldestProtocol if it never reported one. An older leader cannot recognize a newer command,
// so a follower checks the leader's version before forwarding.
//
// The same rule protects snapshots: every member supported each command when it was committed, and a node that is too
// old for the current state cannot join.

// oldestProtocol is the command protocol that every version of lbnode supports.
const oldestProtocol = 1

// protocolOf returns the highest command protocol that a member is known to support, and its lbnode version, or "" if
// the version is unknown.
func (n *Node) protocolOf(id string) (protocol uint8, version string) {
	if id == n.ID() {
		m := n.states.currentMeta()
		return m.Proto[1], m.Version
	}
	if p := n.peers.get(id); !p.lastSeen.IsZero() {
		return max(p.Meta.Proto[1], oldestProtocol), p.Meta.Version
	}
	return max(n.book.protocolOf(id), oldestProtocol), ""
}

// membersBelow returns a description of each member that does not support protocol, in configuration order.
func (n *Node) membersBelow(protocol uint8) (names []string) {
	for _, s := range n.servers() {
		switch has, version := n.protocolOf(string(s.ID)); {
		case has >= protocol:
		case version != "":
			names = append(names, fmt.Sprintf("%s (lbnode %s, protocol %d)", s.ID, version, has))
		default:
			names = append(names, fmt.Sprintf("%s (last known protocol %d)", s.ID, has))
		}
	}
	return names
}

// Understands reports whether every member is known to support the given command protocol.
func (n *Node) Understands(protocol uint8) bool { return len(n.membersBelow(protocol)) == 0 }

// CheckProtocol returns ErrOldMember, listing the members to upgrade, unless every member supports cmd.
func (n *Node) CheckProtocol(cmd []byte) error {
	if n.cfg.CommandProtocol == nil {
		return nil
	}
	needs := n.cfg.CommandProtocol(cmd)
	if needs <= oldestProtocol {
		return nil
	}
	if names := n.membersBelow(needs); len(names) > 0 {
		return fmt.Errorf("%w: the change requires command protocol %d; upgrade these members, or remove them if they are permanently gone: %s", ErrOldMember, needs, strings.Join(names, ", "))
	}
	return nil
}

// checkLeaderProtocol returns an error unless the leader supports cmd. Only such a leader can check whether all other
// members support it.
func (n *Node) checkLeaderProtocol(id string, cmd []byte) error {
	if n.cfg.CommandProtocol == nil {
		return nil
	}
	needs := n.cfg.CommandProtocol(cmd)
	has, version := n.protocolOf(id)
	switch {
	case has >= needs:
		return nil
	case version == "" && n.book.protocolOf(id) == 0:
		return fmt.Errorf("%w: the version of the leader (%s) is not known yet", errNotAccepted, id)
	}
	return fmt.Errorf("%w: the change requires command protocol %d, but the leader supports only %d; upgrade %s", ErrOldMember, needs, has, id)
}
