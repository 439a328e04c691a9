package cluster

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
)

// peersFile is the name of the address book in the data directory.
const peersFile = "peers.json"

// addressBook tracks the current cluster address of each member. The addresses in Raft's configuration lag behind when
// nodes move, and are useless if all nodes move at once. So each node announces its own address, the other nodes relay
// it, and the last known addresses are saved to disk.
type addressBook struct {
	path    string
	self    string
	written string // contents of the file as last written; used only by save
	// configured returns a node's address in Raft's configuration. It is used only if no other address is known.
	configured func(id string) string

	mu      sync.Mutex
	entries map[string]addressClaim
	gossip  map[string]string // addresses of live members according to gossip, by node ID
}

// addressClaim is the address that a node has announced for itself. Of two claims by the same node, the one with the
// higher Epoch wins.
type addressClaim struct {
	Addr  string `json:"addr"`
	Epoch uint64 `json:"epoch"`
	// Proto is the highest command protocol that the node supports, or 0 if unknown.
	Proto uint8 `json:"proto,omitempty"`
}

func openAddressBook(path, self string, log *slog.Logger) *addressBook {
	b := &addressBook{path: path, self: self, entries: make(map[string]addressClaim), gossip: make(map[string]string)}
	b.configured = func(string) string { return "" }
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &b.entries)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the saved addresses are only hints
		log.Warn("cannot read the known peers; using the addresses in the Raft configuration", "file", path, "error", err)
	}
	if err != nil || b.entries == nil {
		b.entries = make(map[string]addressClaim)
	}
	return b
}

// merge adds newer claims to the address book and reports whether another node's entry changed.
func (b *addressBook) merge(claims map[string]addressClaim) (updates bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, c := range claims {
		old, known := b.entries[id]
		if id == b.self && c.Epoch >= old.Epoch && c.Addr != old.Addr {
			// Another process has announced a different address under this node's ID. The announcement with the higher
			// epoch (a version counter) wins, so raise this node's epoch to override it.
			b.entries[id] = addressClaim{Addr: old.Addr, Epoch: c.Epoch + 1, Proto: old.Proto}
		}
		if id == "" || id == b.self || c.Addr == "" || known && c.Epoch <= old.Epoch {
			continue
		}
		b.entries[id] = c
		updates = true
	}
	return updates
}

// setOwn sets this node's own address claim.
func (b *addressBook) setOwn(c addressClaim) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.entries[b.self] = c
}

// own returns this node's own address claim.
func (b *addressBook) own() addressClaim {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.entries[b.self]
}

// setGossipAddrs replaces the addresses that were learned from gossip.
func (b *addressBook) setGossipAddrs(addrs map[string]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.gossip = addrs
}

// claimedAddr returns the address that a node has announced for itself.
func (b *addressBook) claimedAddr(id string) (string, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c, ok := b.entries[id]
	return c.Addr, ok
}

// protocolOf returns the highest command protocol that a node has announced, or 0 if unknown.
func (b *addressBook) protocolOf(id string) uint8 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.entries[id].Proto
}

// lookup returns the best known address of a node, or "". It prefers the node's own announcement, then gossip, then
// Raft's configuration.
func (b *addressBook) lookup(id string) string {
	b.mu.Lock()
	c, claimed := b.entries[id]
	heard := b.gossip[id]
	b.mu.Unlock()
	switch {
	case claimed:
		return c.Addr
	case heard != "":
		return heard
	}
	return b.configured(id)
}

// claims returns a copy of all address claims.
func (b *addressBook) claims() map[string]addressClaim {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.entries)
}

// digest returns a nonzero hash of all address claims. Nodes with the same claims have the same digest.
func (b *addressBook) digest() (sum uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var buf []byte
	for id, c := range b.entries {
		buf = binary.BigEndian.AppendUint64(buf[:0], c.Epoch)
		buf = append(append(append(buf, id...), 0), c.Addr...)
		h := fnv.New64a()
		_, _ = h.Write(buf) // writing to a hash never fails
		sum += h.Sum64()
	}
	return max(sum, 1)
}

// otherAddrs returns the sorted addresses of all other nodes.
func (b *addressBook) otherAddrs() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	seen := make(map[string]bool)
	for id, c := range b.entries {
		if id != b.self {
			seen[c.Addr] = true
		}
	}
	for id, a := range b.gossip {
		if id != b.self {
			seen[a] = true
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// prune removes the nodes that are not members.
func (b *addressBook) prune(members []raft.Server) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.entries, func(id string, _ addressClaim) bool {
		return id != b.self && !isMember(members, id)
	})
}

// save writes the address book to disk if it has changed. It must not be called concurrently.
func (b *addressBook) save() error {
	data, err := json.MarshalIndent(b.claims(), "", "  ")
	if err != nil {
		return fmt.Errorf("encode known peers: %w", err)
	}
	if string(data) == b.written {
		return nil
	}
	if err := disk.WriteFile(b.path, append(data, '\n')); err != nil {
		return err
	}
	b.written = string(data)
	return nil
}

// savePeers keeps the address book on disk up to date. It has its own goroutine, so that polls never wait for the disk.
func (n *Node) savePeers() {
	tick := time.NewTicker(n.timing.Poll)
	defer tick.Stop()
	for failed := false; n.ctx.Err() == nil; {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
		}
		if len(n.servers()) == 0 {
			continue
		}
		err := n.book.save()
		if err != nil && !failed {
			n.log.Warn("failed to save the list of known peers", "error", err)
		}
		failed = err != nil
	}
}

// ServerAddr implements raft.ServerAddressProvider.
func (b *addressBook) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	addr := b.lookup(string(id))
	if addr == "" {
		return "", fmt.Errorf("the address of node %s is unknown", id)
	}
	return dialTarget(id, addr), nil
}
