package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/transport"
)

// The leader changes the key ring and sends it to every member by RPC. Keys are never written to the Raft log and are
// stored only in the data directories. A member that missed a change adopts the new ring from the first node it
// reaches, which works as long as one of its keys is still accepted.

// KeyInfo describes a cluster key without revealing it.
type KeyInfo struct {
	ID     string
	InUse  bool     // this node uses the key for its TLS certificates and for gossip
	Nodes  []string // sorted IDs of the members that accept the key
	UsedBy []string // sorted IDs of the members that use the key
}

// KeyStatus lists the cluster keys and the members that have each key.
type KeyStatus struct {
	Generation uint64 // incremented by each change; 0 if the keys were never rotated
	Keys       []KeyInfo
	Silent     []string // sorted IDs of the unreachable members
}

// KeyChange reports which members have confirmed a key change.
type KeyChange struct {
	ID                     string
	Confirmed, Unconfirmed []string // sorted member IDs
}

type keyOp string

const (
	keyInstall keyOp = "install"
	keyUse     keyOp = "use"
	keyRemove  keyOp = "remove"
)

type keyRequest struct {
	Op    keyOp  `json:"op"`
	ID    string `json:"id,omitempty"`
	Key   string `json:"key,omitempty"` // for keyInstall: the key in key file format, or "" to generate one
	Force bool   `json:"force,omitempty"`
}

// ringMessage is the wire format of a key ring.
type ringMessage struct {
	Generation uint64   `json:"generation"`
	Keys       []string `json:"keys"`
}

func (r keyRing) message() ringMessage {
	m := ringMessage{Generation: r.generation}
	for _, k := range r.keys {
		m.Keys = append(m.Keys, k.String())
	}
	return m
}

func (m ringMessage) ring() (keyRing, error) {
	keys, err := transport.ParseKeys([]byte(strings.Join(m.Keys, "\n")))
	return keyRing{m.Generation, keys}, err
}

// Keys polls the members and returns which cluster keys each of them has.
func (n *Node) Keys(ctx context.Context) KeyStatus {
	n.refreshPeers(ctx)
	ring := n.keys.get()
	s := KeyStatus{Generation: ring.generation}
	held, silent := n.memberKeys()
	s.Silent = silent
	ids := ring.ids()
	for _, m := range held {
		for _, id := range m.IDs {
			if !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	for _, id := range ids {
		k := KeyInfo{ID: id, InUse: id == ring.ids()[0]}
		for _, node := range sortedKeys(held) {
			if slices.Contains(held[node].IDs, id) {
				k.Nodes = append(k.Nodes, node)
			}
			if held[node].IDs[0] == id {
				k.UsedBy = append(k.UsedBy, node)
			}
		}
		s.Keys = append(s.Keys, k)
	}
	return s
}

// memberKeys returns the key ring of each reachable member by node ID, and the IDs of the unreachable members.
func (n *Node) memberKeys() (held map[string]ringSummary, silent []string) {
	held = map[string]ringSummary{n.ID(): n.keys.get().summary()}
	for _, s := range n.servers() {
		id := string(s.ID)
		if id == n.ID() {
			continue
		}
		if p := n.peers.get(id); p.up && len(p.Keys.IDs) > 0 {
			held[id] = p.Keys
		} else {
			silent = append(silent, id)
		}
	}
	slices.Sort(silent)
	return held, silent
}

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// InstallKey makes every member accept an additional key. If key is nil, a key is generated. Installing an existing key
// sends it to the members that lack it. InstallKey can be called on any node. It returns ErrNotSafe, ErrBusy,
// ErrNoLeader, or a disk error from the leader.
func (n *Node) InstallKey(ctx context.Context, key *transport.Key) (KeyChange, error) {
	req := keyRequest{Op: keyInstall}
	if key != nil {
		req.Key = key.String()
	}
	return n.changeKeys(ctx, req)
}

// UseKey makes every member switch to an installed key. It returns ErrUnknownKey if there is no such key. It returns
// ErrNotSafe if a member does not accept the key yet or, unless force is set, if a member is unreachable.
func (n *Node) UseKey(ctx context.Context, id string, force bool) (KeyChange, error) {
	return n.changeKeys(ctx, keyRequest{Op: keyUse, ID: id, Force: force})
}

// RemoveKey makes every member reject a key. It returns ErrNotSafe if the key is in use. Unless force is set, it also
// returns ErrNotSafe if a member may still need the key or if secrets are still encrypted with it. Forcing the removal
// locks out such members and makes such secrets unreadable.
func (n *Node) RemoveKey(ctx context.Context, id string, force bool) (KeyChange, error) {
	return n.changeKeys(ctx, keyRequest{Op: keyRemove, ID: id, Force: force})
}

func (n *Node) changeKeys(ctx context.Context, req keyRequest) (change KeyChange, err error) {
	err = n.onLeader(ctx,
		func(ctx context.Context) (err error) {
			change, err = n.changeKeysAsLeader(ctx, req)
			return err
		},
		func(ctx context.Context, addr string) (err error) {
			change, err = callJSON[KeyChange](ctx, n.mux, addr, methodKeyChange, req)
			return fromRemote(err)
		})
	return change, err
}

func (n *Node) serveKeyChange(ctx context.Context, _ transport.Peer, req keyRequest) (KeyChange, error) {
	return n.changeKeysAsLeader(ctx, req)
}

// changeKeysAsLeader applies one key change and sends the new ring to all members.
func (n *Node) changeKeysAsLeader(ctx context.Context, req keyRequest) (KeyChange, error) {
	if _, ok := n.lead.ready(ctx); !ok {
		return KeyChange{}, fmt.Errorf("%w: %s is not the leader", errNotAccepted, n.ID())
	}
	if err := n.lockMembership(ctx); err != nil {
		return KeyChange{}, err
	}
	defer n.unlockMembership()
	n.refreshPeers(ctx)
	held, silent := n.memberKeys()
	ring := n.keys.get()
	for _, id := range sortedKeys(held) {
		if held[id].supersedes(ring.summary()) {
			return KeyChange{}, fmt.Errorf("%w: %s has newer keys that the leader has not adopted yet", ErrBusy, id)
		}
	}
	next, id, err := nextRing(ring, req, held, silent)
	if err != nil {
		return KeyChange{}, err
	}
	// Confirm leadership first, because a deposed leader would create a conflicting generation.
	if _, err := n.reads.read(ctx, n); err != nil {
		return KeyChange{}, err
	}
	if err := n.checkSealed(ring, req); err != nil {
		return KeyChange{}, err
	}
	if next, err = n.setRing(next); err != nil {
		return KeyChange{}, err
	}
	n.log.Info("changing the cluster keys", "op", string(req.Op), "key", id, "force", req.Force)
	return n.distributeRing(ctx, next, id), nil
}

// checkSealed returns an error if req removes a key that is still needed to decrypt secrets, unless the removal is
// forced. The caller must have confirmed that the state is up to date.
func (n *Node) checkSealed(ring keyRing, req keyRequest) error {
	i := ring.find(req.ID)
	if req.Op != keyRemove || req.Force || n.cfg.Sealed == nil || i < 0 {
		return nil
	}
	const most = 5
	names := n.cfg.Sealed(ring.keys[i])
	if len(names) == 0 {
		return nil
	}
	text := strings.Join(names[:min(len(names), most)], ", ")
	if len(names) > most {
		text += fmt.Sprintf(" and %d more", len(names)-most)
	}
	return fmt.Errorf("%w: key %s is still needed to decrypt %s: wait a moment for the leader to re-encrypt with the current key, or force the change",
		ErrNotSafe, req.ID, text)
}

// KeyAccepted reports whether every member can decrypt data that is encrypted with this node's primary key. Every
// reachable member must have the key. Unreachable members are assumed to have it only if the keys were rotated, because
// such members then fetch the new keys when they return.
func (n *Node) KeyAccepted() bool {
	ring := n.keys.get()
	held, silent := n.memberKeys()
	first := ring.ids()[0]
	lack := membersWithout(held, func(r ringSummary) bool { return slices.Contains(r.IDs, first) })
	return len(lack) == 0 && (len(silent) == 0 || ring.generation > 0)
}

// nextRing validates a key change and returns the resulting ring and the ID of the affected key.
func nextRing(ring keyRing, req keyRequest, held map[string]ringSummary, silent []string) (next keyRing, id string, err error) {
	lack := membersWithout(held, func(r ringSummary) bool { return slices.Contains(r.IDs, req.ID) })
	switch req.Op {
	case keyInstall:
		return installKey(ring, req.Key, held)
	case keyUse:
		if next, err = ring.using(req.ID); err != nil {
			return ring, "", err
		}
		switch {
		case len(lack) > 0:
			return ring, "", fmt.Errorf("%w: %s does not accept key %s yet: wait, or install the key again", ErrNotSafe, strings.Join(lack, ", "), req.ID)
		case len(silent) > 0 && !req.Force:
			return ring, "", fmt.Errorf("%w: %s is unreachable and may not have key %s: restart the node, remove it from the cluster, or force the change",
				ErrNotSafe, strings.Join(silent, ", "), req.ID)
		}
		return next, req.ID, nil
	case keyRemove:
		if next, err = ring.without(req.ID); err != nil {
			return ring, "", err
		}
		others := membersWithout(held, func(r ringSummary) bool { return r.IDs[0] == ring.keys[0].Fingerprint() })
		if others = append(others, silent...); len(others) > 0 && !req.Force {
			return ring, "", fmt.Errorf("%w: cannot confirm that %s uses key %s, so it may still need key %s to connect: restart the node, remove it from the cluster, or force the change",
				ErrNotSafe, strings.Join(others, ", "), ring.keys[0].Fingerprint(), req.ID)
		}
		return next, req.ID, nil
	}
	return ring, "", fmt.Errorf("%w: unknown key operation %q: upgrade the leader", ErrNotSafe, req.Op)
}

// installKey returns the ring with the key in text added, and the key's ID. If text is empty, it generates a key.
func installKey(ring keyRing, text string, held map[string]ringSummary) (keyRing, string, error) {
	key := transport.NewKey()
	if text != "" {
		keys, err := transport.ParseKeys([]byte(text))
		if err != nil || len(keys) != 1 {
			return ring, "", fmt.Errorf("%w: expected 32 bytes in base64, as printed by `lbnode keygen`", ErrBadKey)
		}
		key = keys[0]
	}
	id := key.Fingerprint()
	// Reject the change if a member has a key that the leader lacks, because the member would lose that key when it
	// adopts the leader's key ring.
	for node, r := range held {
		for _, has := range r.IDs {
			if ring.find(has) < 0 {
				return ring, "", fmt.Errorf("%w: %s accepts key %s, but the leader does not: give all nodes the same key file and restart them first", ErrNotSafe, node, has)
			}
		}
	}
	if ring.find(id) >= 0 {
		if ring.generation == 0 {
			return keyRing{1, ring.keys}, id, nil
		}
		return ring, id, nil
	}
	next, err := ring.with(key)
	return next, id, err
}

// membersWithout returns the sorted IDs of the members whose key ring does not satisfy has.
func membersWithout(held map[string]ringSummary, has func(ringSummary) bool) (ids []string) {
	for _, id := range sortedKeys(held) {
		if !has(held[id]) {
			ids = append(ids, id)
		}
	}
	return ids
}

// distributeRing sends the ring to all other members concurrently.
func (n *Node) distributeRing(ctx context.Context, ring keyRing, id string) KeyChange {
	var mu sync.Mutex
	var asked sync.WaitGroup
	c := KeyChange{ID: id, Confirmed: []string{n.ID()}, Unconfirmed: []string{}}
	for _, s := range n.servers() {
		if string(s.ID) == n.ID() {
			continue
		}
		asked.Go(func() {
			err := n.sendRing(ctx, s.ID, ring)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				c.Confirmed = append(c.Confirmed, string(s.ID))
				return
			}
			n.log.Warn("a member did not confirm the cluster key change", "node", string(s.ID), "error", err)
			c.Unconfirmed = append(c.Unconfirmed, string(s.ID))
		})
	}
	asked.Wait()
	slices.Sort(c.Confirmed)
	slices.Sort(c.Unconfirmed)
	return c
}

// sendRing sends the ring to one member. It retries once, because adopting the ring may close the connection that
// carried it.
func (n *Node) sendRing(ctx context.Context, id raft.ServerID, ring keyRing) (err error) {
	for range 2 {
		var has ringSummary
		has, err = func() (ringSummary, error) {
			ctx, cancel := context.WithTimeout(ctx, n.timing.RPC)
			defer cancel()
			return callJSON[ringSummary](ctx, n.mux, n.book.lookup(string(id)), methodKeysSet, ring.message())
		}()
		if err == nil && has.compare(ring.summary()) != 0 {
			return fmt.Errorf("the member has keyring generation %d with keys %s", has.Generation, strings.Join(has.IDs, ", "))
		}
		if err == nil {
			n.peers.setKeys(string(id), has)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
	return err
}

// serveKeysSet adopts a key ring sent by the leader, if it is newer.
func (n *Node) serveKeysSet(_ context.Context, _ transport.Peer, m ringMessage) (ringSummary, error) {
	ring, err := m.ring()
	if err != nil {
		return ringSummary{}, err
	}
	ring, err = n.setRing(ring)
	return ring.summary(), err
}

// serveKeys returns this node's key ring to a member that has an older one.
func (n *Node) serveKeys(context.Context, transport.Peer, empty) (ringMessage, error) {
	return n.keys.get().message(), nil
}

// catchUpKeys fetches and adopts the key ring of the member at addr, if that ring is newer.
func (n *Node) catchUpKeys(ctx context.Context, addr string, theirs ringSummary) {
	if !theirs.supersedes(n.keys.get().summary()) {
		return
	}
	m, err := callJSON[ringMessage](ctx, n.mux, addr, methodKeys, empty{})
	var ring keyRing
	if err == nil {
		ring, err = m.ring()
	}
	if err == nil {
		_, err = n.setRing(ring)
	}
	if err != nil {
		n.log.Warn("failed to adopt newer cluster keys", "from", addr, "error", err)
	}
}
