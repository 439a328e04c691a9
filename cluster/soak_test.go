package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
	lbfsm "github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/linear"
	"github.com/lbnode/lbnode/test/testenv"
)

// The soak test runs clients on all nodes while the network, disks and members fail, and then checks that the clients'
// history is linearizable. SOAK_SECONDS sets its duration, and SOAK_SEED the order of the faults.

// soakLength returns the duration and the random seed of the soak test.
func soakLength(t *testing.T) (time.Duration, uint64) {
	t.Helper()
	length, seed := 6*time.Second, uint64(1)
	if s := os.Getenv("SOAK_SECONDS"); s != "" {
		n, err := strconv.Atoi(s)
		must(t, err)
		length = time.Duration(n) * time.Second
	}
	if s := os.Getenv("SOAK_SEED"); s != "" {
		n, err := strconv.ParseUint(s, 10, 64)
		must(t, err)
		seed = n
	}
	seed = testenv.Seed(t, seed)
	t.Logf("SOAK_SECONDS=%d SOAK_SEED=%d", int(length.Seconds()), seed)
	return length, seed
}

// soakNode is a node in a soak test, from one start until it stops. It uses the production state machine.
type soakNode struct {
	*Node
	cfg   Config
	store *lbfsm.Store

	machine    *lbfsm.FSM
	comparison *lbfsm.Comparison

	hangUp context.CancelFunc // closes the node's connections immediately, even over cut links
	fault  chan func() error  // the next disk write runs this function
	dead   atomic.Bool        // the node was told to stop
	gone   atomic.Bool        // the node has stopped
}

func (n *soakNode) kill() {
	n.dead.Store(true)
	n.hangUp()
	_ = n.stop(context.Background(), false)
	n.gone.Store(true)
}

// soakCluster tracks the nodes of a soak test by ID.
type soakCluster struct {
	t   *testing.T
	net *faultNet
	log *logBuffer

	disks sync.Map // maps each node ID to its *fakeDisk

	mu    sync.Mutex
	nodes map[string]*soakNode
}

// Propose implements fsm.Proposer. It translates errors to those of package state.
func (n *soakNode) Propose(ctx context.Context, cmd []byte) ([]byte, uint64, error) {
	resp, index, err := n.Node.Propose(ctx, cmd)
	switch {
	case errors.Is(err, ErrNoLeader), errors.Is(err, ErrStoreFull): // the command was not applied
		err = fmt.Errorf("%w: %w", state.ErrNoLeader, err)
	case errors.Is(err, ErrOutcomeUnknown):
		err = fmt.Errorf("%w: %w", state.ErrOutcomeUnknown, err)
	}
	return resp, index, err
}

// start starts a new node. change, if not nil, may modify the configuration.
func (c *soakCluster) start(id string, change func(*Config)) *soakNode {
	c.t.Helper()
	cfg := testConfig(c.t, id)
	cfg.SnapshotThreshold, cfg.TrailingLogs, cfg.Timing.SnapshotInterval = 200, 100, 200*time.Millisecond
	if change != nil {
		change(&cfg)
	}
	return c.run(cfg)
}

func (c *soakCluster) run(cfg Config) *soakNode {
	c.t.Helper()
	c.net.attach(&cfg)
	cfg.Reserve, cfg.freeSpace = testReserve, c.diskOf(cfg.NodeID).free
	log := slog.New(slog.NewTextHandler(c.log, nil)).With("self", cfg.NodeID)
	n := &soakNode{cfg: cfg, fault: make(chan func() error, 1)}
	var life context.Context
	life, n.hangUp = context.WithCancel(context.Background())
	dial := cfg.dial
	cfg.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := dial(ctx, addr)
		if err == nil {
			context.AfterFunc(life, func() { conn.Close() })
		}
		return conn, err
	}
	n.machine = lbfsm.NewFSM(lbfsm.Config{Logger: log, Fatal: func(err error) { c.t.Errorf("%s: %v", cfg.NodeID, err) }})
	n.store = lbfsm.NewStore(n.machine, n, time.Now)
	cfg.FSM, cfg.Logger = n.machine, log
	cfg.InitCommand = func(id string) []byte {
		b, err := state.Encode(state.Command{Type: state.TypeInit, ClusterID: id})
		if err != nil {
			panic(err)
		}
		return b
	}
	node, err := newNode(cfg, func(s disk.Backend) disk.Backend {
		return &changeWatch{faultyStore: faultyStore{s, n.fault}, n: n, t: c.t}
	})
	must(c.t, err)
	n.Node = node
	n.cfg.Addr = node.Addr().String()
	c.net.locate(cfg.NodeID, node.Advertise())
	n.compare(log)
	must(c.t, node.Start(c.t.Context()))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[cfg.NodeID] = n
	return n
}

func (c *soakCluster) diskOf(id string) *fakeDisk {
	roomy := &fakeDisk{}
	roomy.left.Store(100 * testReserve)
	d, _ := c.disks.LoadOrStore(id, roomy)
	return d.(*fakeDisk)
}

// again restarts a node on the same data directory.
func (c *soakCluster) again(n *soakNode) *soakNode { return c.run(n.cfg) }

func (c *soakCluster) drop(n *soakNode) {
	n.kill()
	c.mu.Lock()
	delete(c.nodes, n.cfg.NodeID)
	c.mu.Unlock()
}

// alive returns the running nodes, sorted by ID.
func (c *soakCluster) alive() []*soakNode {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []*soakNode
	for _, id := range sortedKeys(c.nodes) {
		if n := c.nodes[id]; !n.dead.Load() {
			all = append(all, n)
		}
	}
	return all
}

func (c *soakCluster) leader() (leader *soakNode, rest []*soakNode) {
	c.t.Helper()
	eventually(c.t, "there is a leader", func() bool {
		leader = nil
		for _, n := range c.alive() {
			if n.lead.established() {
				leader = n
			}
		}
		return leader != nil
	})
	for _, n := range c.alive() {
		if n != leader {
			rest = append(rest, n)
		}
	}
	return leader, rest
}

func idsOf(nodes []*soakNode) (ids []string) {
	for _, n := range nodes {
		ids = append(ids, n.cfg.NodeID)
	}
	return ids
}

// settled samples the running nodes until stop is closed, and records in h each time at which they are all in the same
// Raft term.
func (c *soakCluster) settled(h *linear.History, stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(2 * time.Millisecond):
		}
		at := h.Now()
		if c.oneTerm() {
			h.Settled(at)
		}
	}
}

func (c *soakCluster) oneTerm() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	var term uint64
	nodes, voters := 0, 0
	for _, n := range c.nodes {
		r := n.raft.Load()
		if n.gone.Load() || r == nil {
			continue
		}
		now := r.CurrentTerm()
		if nodes > 0 && now != term {
			return false
		}
		term, voters = now, max(voters, len(n.Voters()))
		nodes++
	}
	return nodes > voters/2
}

// soakFault is a fault that is injected for a while and then repaired.
type soakFault struct {
	name string
	run  func(c *soakCluster, hold func())
}

func soakFaults() []soakFault {
	cutLeader := func(into bool, out bool) func(*soakCluster, func()) {
		return func(c *soakCluster, hold func()) {
			leader, rest := c.leader()
			var cut [][2]string
			for _, id := range idsOf(rest) {
				if into {
					cut = append(cut, [2]string{id, leader.cfg.NodeID})
				}
				if out {
					cut = append(cut, [2]string{leader.cfg.NodeID, id})
				}
			}
			c.net.set(cut...)
			hold()
			c.net.heal()
		}
	}
	kill := func(pick func(leader *soakNode, rest []*soakNode) *soakNode) func(*soakCluster, func()) {
		return func(c *soakCluster, hold func()) {
			n := pick(c.leader())
			n.kill()
			hold()
			c.again(n)
		}
	}
	return []soakFault{
		{"the leader is cut off", cutLeader(true, true)},
		{"the leader is killed", kill(func(l *soakNode, _ []*soakNode) *soakNode { return l })},
		{"leader and non-voter are cut off", cutOffWithNonVoter},
		{"the leader's disk fails", failDisk},
		{"the leader is not heard", cutLeader(false, true)},
		{"the leader hears nobody", cutLeader(true, false)},
		{"a follower is cut off", func(c *soakCluster, hold func()) {
			leader, rest := c.leader()
			c.net.split(idsOf(rest[:1]), append(idsOf(rest[1:]), leader.cfg.NodeID))
			hold()
			c.net.heal()
		}},
		{"a follower is killed", kill(func(_ *soakNode, rest []*soakNode) *soakNode { return rest[0] })},
		{"every node is alone", func(c *soakCluster, hold func()) {
			var groups [][]string
			for _, id := range idsOf(c.alive()) {
				groups = append(groups, []string{id})
			}
			c.net.split(groups...)
			hold()
			c.net.heal()
		}},
		{"leadership moves", func(c *soakCluster, hold func()) {
			_, rest := c.leader()
			if err := rest[0].Transfer(c.t.Context(), ""); err != nil {
				c.t.Logf("transfer: %v", err)
			}
			hold()
		}},
		{"a voter comes and goes", func(c *soakCluster, hold func()) {
			n := c.start("e", func(cfg *Config) { cfg.Join = c.addrs() })
			eventually(c.t, "it votes", func() bool { return slices.Contains(n.Voters(), "e") })
			hold()
			c.remove(n)
		}},
		{"two voters are replaced at once", replaceTwo},
	}
}

// failDisk fails one of the leader's disk writes. The node repeats the write and resumes.
func failDisk(c *soakCluster, hold func()) {
	leader, _ := c.leader()
	select {
	case leader.fault <- func() error { return errors.New("fdatasync: input/output error") }:
	default:
	}
	eventually(c.t, "a write has failed", func() bool { return len(leader.fault) == 0 })
	hold()
	eventually(c.t, "the node has resumed", func() bool { return !leader.paused() })
}

func TestSoak(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	length, seed := soakLength(t)
	soak(t, length, seed, soakFaults())
}

// soak runs clients against a cluster while it injects the faults in random order, and then checks the history.
func soak(t *testing.T, length time.Duration, seed uint64, faults []soakFault) {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 1))
	c := threeSoakNodes(t)
	h := linear.New()
	var values, epoch atomic.Int64
	stop := make(chan struct{})
	var clients sync.WaitGroup
	for i := range 5 {
		cl := &soakClient{
			c: c, h: h, number: i, rng: rand.New(rand.NewPCG(seed, uint64(i)+2)), values: &values, epoch: &epoch,
			seen: map[string]seenValue{}, patient: slowdown * 2 * time.Second,
		}
		clients.Go(func() { cl.run(stop) })
	}
	var stale int
	clients.Go(func() { stale = c.staleReads(stop) })
	clients.Go(func() { c.settled(h, stop) })

	func() {
		defer clients.Wait()
		defer close(stop)
		c.fail(length, rng, &epoch, faults)
	}()
	c.settle(h, epoch.Load())
	c.sameState()
	all, unknown := h.Count()
	t.Logf("%d calls, %d of unknown outcome; %d stale reads", all, unknown, stale)
	file := filepath.Join(os.TempDir(), fmt.Sprintf("lbnode-soak-%d.html", seed))
	if err := h.Check(time.Minute, file); err != nil {
		t.Error(err)
	}
}

// threeSoakNodes starts three voters.
func threeSoakNodes(t *testing.T) *soakCluster {
	t.Helper()
	c := &soakCluster{t: t, net: newFaultNet(), log: &logBuffer{}, nodes: map[string]*soakNode{}}
	t.Cleanup(func() {
		c.net.heal()
		for _, n := range c.alive() {
			n.kill()
		}
		if t.Failed() && os.Getenv("CLUSTER_TEST_LOG") != "" {
			t.Logf("log:\n%s", c.log)
		}
	})
	a := c.start("a", nil)
	for _, id := range []string{"b", "c"} {
		c.start(id, func(cfg *Config) { cfg.Join = []string{a.Advertise()} })
	}
	eventually(t, "three voters", func() bool { return len(a.Voters()) == 3 && a.Status().Healthy })
	return c
}

// fail injects one fault after another until the time is up. It always injects at least two.
func (c *soakCluster) fail(length time.Duration, rng *rand.Rand, epoch *atomic.Int64, faults []soakFault) {
	c.t.Helper()
	begun := time.Now()
	for i := 0; i < 2 || time.Since(begun) < length; i++ {
		f := faults[rng.IntN(len(faults))]
		hold := time.Duration(500+rng.IntN(1500)) * time.Millisecond
		at := time.Now()
		f.run(c, func() { <-time.After(hold) })
		c.leader()
		c.writable()
		c.t.Logf("%6.1fs %s for %v, mended after %v", at.Sub(begun).Seconds(), f.name, hold, (time.Since(at) - hold).Round(time.Millisecond))
		epoch.Add(1)
	}
}

// writable waits until a write through every node has succeeded.
func (c *soakCluster) writable() {
	c.t.Helper()
	for _, n := range c.alive() {
		eventually(c.t, n.cfg.NodeID+" takes a write", func() bool {
			ctx, cancel := context.WithTimeout(c.t.Context(), testTimeout)
			defer cancel()
			value := json.RawMessage(`{"address":"192.0.2.2:80"}`)
			_, err := n.store.Do(ctx, state.Command{Type: state.TypeTxn, Ops: []state.Op{{Verb: state.VerbPut, Kind: state.KindBackend, ID: "probe", Value: value}}})
			return err == nil
		})
	}
}

// settle waits until all nodes have the same state, reads every register once more, and compares the logs.
func (c *soakCluster) settle(h *linear.History, epochs int64) {
	c.t.Helper()
	c.writable()
	nodes := c.alive()
	eventually(c.t, "all nodes have the same state", func() bool {
		first := nodes[0].store.View()
		for _, n := range nodes[1:] {
			if v := n.store.View(); v.Index != first.Index || state.Hash(v) != state.Hash(first) {
				return false
			}
		}
		return true
	})
	last := &soakClient{c: c, h: h, number: 5, seen: map[string]seenValue{}, patient: testTimeout}
	for e := range epochs + 1 {
		for r := range 3 {
			last.read(nodes[int(e)%len(nodes)], fmt.Sprintf("r%d-%d", r, e), linear.Linearizable)
		}
	}
	compared := 0
	var from, to uint64 = 1, 1 << 62
	for _, n := range nodes {
		first, err := n.Node.store.FirstIndex()
		must(c.t, err)
		from, to = max(from, first), min(to, n.raft.Load().CommitIndex())
	}
	for i := from; i <= to; i++ {
		var first raft.Log
		if nodes[0].Node.store.GetLog(i, &first) != nil {
			continue // the entry was compacted in the meantime
		}
		for _, n := range nodes[1:] {
			var l raft.Log
			if n.Node.store.GetLog(i, &l) != nil {
				continue
			}
			compared++
			if l.Term != first.Term || l.Type != first.Type || string(l.Data) != string(first.Data) {
				c.t.Errorf("entry %d differs between %s and %s", i, nodes[0].cfg.NodeID, n.cfg.NodeID)
			}
		}
	}
	c.t.Logf("%d log entries compared", compared)
}
