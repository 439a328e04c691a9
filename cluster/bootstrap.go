package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/cluster/transport"
)

// With --bootstrap-expect N, the node with the lowest ID founds the cluster. It waits until it sees N-1 other empty
// nodes with the same N, gets a promise to join from each, and then writes the first log entry. The other nodes join
// once they see that the promised cluster exists. No node starts a cluster with fewer than N nodes, so a network
// partition cannot produce two clusters.

const (
	// promiseTTL is how long a node that has promised to join one node's new cluster rejects such requests from other
	// nodes.
	promiseTTL = 10 * time.Second
	// decideTimeout is how long the node that starts a cluster may take to collect the other nodes' promises to join.
	// It is well below promiseTTL, so that no promise expires in the meantime.
	decideTimeout = promiseTTL / 3
)

// formCluster records the new cluster in the data directory, bootstraps Raft and starts it.
func (n *Node) formCluster(servers []disk.Server, clusterID string) error {
	var taken error
	err := n.dir.Update(func(id *disk.Identity) {
		if id.Phase != disk.PhaseNew {
			taken = fmt.Errorf("start a cluster: this node already belongs to cluster %s", id.ClusterID)
			return
		}
		id.ClusterID, id.Phase, id.Servers = clusterID, disk.PhaseForming, servers
	})
	if err != nil || taken != nil {
		return firstErr(taken, err)
	}
	n.log.Info("starting a new cluster", "cluster", clusterID, "nodes", len(servers))
	if err := n.bootstrap(n.dir.Identity()); err != nil {
		return err
	}
	return n.runOrFail()
}

func firstErr(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

// bootstrap writes the first log entry, unless the log already has entries.
func (n *Node) bootstrap(id disk.Identity) error {
	if err := n.store.Own(id); err != nil {
		return err
	}
	last, err := n.store.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	if err := n.store.UndoPartialBootstrap(); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	var conf raft.Configuration
	for _, s := range id.Servers {
		conf.Servers = append(conf.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Addr)})
	}
	if err := raft.BootstrapCluster(n.raftConfig(), n.store.Log, n.store, n.store.Snapshots, nil, conf); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	return nil
}

// tryFormCluster starts the cluster if all expected nodes are present and this node has the lowest ID.
func (n *Node) tryFormCluster(ctx context.Context, all []discoveredPeer, discoverErr error) error {
	want := n.cfg.BootstrapExpect
	servers := []disk.Server{{ID: n.ID(), Addr: n.Advertise()}}
	for _, f := range all {
		if f.Phase != disk.PhaseNew {
			continue
		}
		if f.Expect != want {
			discoverErr = errors.Join(discoverErr, fmt.Errorf("the nodes disagree on the cluster size: %s at %s has --bootstrap-expect %d", f.NodeID, f.addr, f.Expect))
			continue
		}
		servers = append(servers, disk.Server{ID: f.NodeID, Addr: f.Claim.Addr})
	}
	slices.SortFunc(servers, func(a, b disk.Server) int { return strings.Compare(a.ID, b.ID) })
	servers = slices.CompactFunc(servers, func(a, b disk.Server) bool { return a.ID == b.ID })
	if len(servers) < want {
		names := make([]string, len(servers))
		for i, s := range servers {
			names[i] = s.ID
		}
		err := fmt.Errorf("waiting for %d nodes to start a cluster, found %d: %s", want, len(servers), strings.Join(names, ", "))
		if discoverErr != nil {
			err = fmt.Errorf("%w (%w)", err, discoverErr)
		}
		return err
	}
	servers = servers[:want]
	if servers[0].ID != n.ID() {
		return fmt.Errorf("waiting for node %s to start the cluster", servers[0].ID)
	}
	clusterID := newUUID()
	begun := time.Now()
	if err := n.collectPromises(ctx, clusterID, servers); err != nil {
		return err
	}
	if time.Since(begun) > decideTimeout {
		return fmt.Errorf("the other nodes took too long (%v) to agree to the new cluster", time.Since(begun))
	}
	return n.formCluster(servers, clusterID)
}

type prepareRequest struct {
	ClusterID string        `json:"cluster_id"`
	Servers   []disk.Server `json:"servers"`
}

// collectPromises concurrently asks the other nodes to promise to join the new cluster. It fails if any node declines.
func (n *Node) collectPromises(ctx context.Context, clusterID string, servers []disk.Server) error {
	ctx, cancel := context.WithTimeout(ctx, decideTimeout)
	defer cancel()
	errs := make(chan error, len(servers))
	for _, s := range servers[1:] {
		if !n.spawn(func() {
			_, err := callJSON[empty](ctx, n.mux, s.Addr, methodPrepare, prepareRequest{ClusterID: clusterID, Servers: servers})
			if err != nil {
				err = fmt.Errorf("node %s did not agree to join the new cluster: %w", s.ID, err)
			}
			errs <- err
		}) {
			errs <- ErrStopped
		}
	}
	var first error
	for range servers[1:] {
		first = firstErr(first, <-errs)
	}
	return first
}

// servePrepare handles the RPC in which a node that is starting a cluster asks this node to promise to join it.
func (n *Node) servePrepare(_ context.Context, p transport.Peer, req prepareRequest) (empty, error) {
	no := func(format string, args ...any) (empty, error) {
		return empty{}, fmt.Errorf("%w: %s", errNotAccepted, fmt.Sprintf(format, args...))
	}
	in := slices.ContainsFunc(req.Servers, func(s disk.Server) bool { return s.ID == n.ID() && s.Addr == n.Advertise() })
	switch {
	case len(req.Servers) != n.cfg.BootstrapExpect || len(req.Servers) == 0:
		return no("%s expects %d nodes, not %d", n.ID(), n.cfg.BootstrapExpect, len(req.Servers))
	case !in || req.Servers[0].ID != p.NodeID || p.NodeID >= n.ID() || req.ClusterID == "":
		return no("the proposed member list is not valid for %s", n.ID())
	case n.stopping.Load() || n.halted():
		return no("%s is stopping", n.ID())
	}
	if other := n.promises.promise(p.NodeID, time.Now()); other != "" {
		return no("%s has already agreed to join the cluster that %s is starting", n.ID(), other)
	}
	n.promises.addAddr(p.NodeID, req.Servers[0].Addr)
	in = false
	err := n.dir.Update(func(id *disk.Identity) {
		if id.Phase == disk.PhaseNew {
			id.Promise, in = req.ClusterID, true
		}
	})
	if err != nil {
		return empty{}, err
	}
	if !in {
		return no("%s already belongs to a cluster", n.ID())
	}
	return empty{}, nil
}

// promiseTable records which node's new cluster this node has promised to join, and the addresses of other nodes that
// are waiting to form a cluster.
type promiseTable struct {
	mu      sync.Mutex
	founder string
	at      time.Time
	addrs   map[string]string // addresses of waiting nodes, keyed by node ID, or by address if the ID is unknown
}

// promise records that this node has promised to join the cluster that founder is starting. If an unexpired promise to
// a different node exists, it records nothing and returns that node's ID. A repeated request from the same founder is
// granted, because it means that the founder has abandoned its earlier attempt.
func (t *promiseTable) promise(founder string, now time.Time) (other string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.founder != "" && t.founder != founder && now.Sub(t.at) < promiseTTL {
		return t.founder
	}
	t.founder, t.at = founder, now
	return ""
}

// addAddr records the address of a node that is waiting to form a cluster.
func (t *promiseTable) addAddr(id, addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.addrs == nil {
		t.addrs = make(map[string]string)
	}
	if _, known := t.addrs[id]; known || len(t.addrs) < 100 {
		t.addrs[id] = addr
	}
}

func (t *promiseTable) knownAddrs() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]string, 0, len(t.addrs))
	for _, a := range t.addrs {
		all = append(all, a)
	}
	return all
}

// newUUID returns a random (version 4) UUID.
func newUUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // rand.Read never returns an error
	b[6] = b[6]&0x0f | 0x40
	b[8] = b[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
