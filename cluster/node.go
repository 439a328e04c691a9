package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/cluster/gossip"
	"github.com/lbnode/lbnode/cluster/transport"
)

// Node is the local cluster member, or a process that is trying to become one. Its methods are safe for concurrent use,
// and those that may block take a context.
type Node struct {
	cfg    Config
	timing Timing
	log    *slog.Logger

	dir   *disk.Dir
	store *disk.Store
	space *disk.Space
	keys  keyStore
	mux   *transport.Mux
	layer atomic.Pointer[streamLayer]
	book  *addressBook
	fsm   *fsm

	notices     *notifier
	elections   electionTimer
	diskChanged changeSignal // notified when the disk's fault begins, changes or ends

	spaceKick chan struct{} // makes watchSpace check the disk immediately

	raft     atomic.Pointer[raft.Raft] // nil until the node has a cluster ID and a writable log
	gossip   atomic.Pointer[gossip.Gossip]
	beats    atomic.Pointer[Beats]
	joined   chan struct{} // closed once the node is in Raft's configuration
	isJoined atomic.Bool   // set when joined is closed

	quarantinedAt atomic.Uint64 // log index at which the state diverged, or 0; see Quarantine

	committedVoters atomic.Pointer[[]string] // voters in the latest configuration known to be committed
	learned         atomic.Pointer[leaderMembership]
	joinMu          sync.Mutex // held during a join attempt, which may start Raft and gossip
	lastListed      sync.Map   // maps a node ID to the index of the newest committed configuration that lists it

	ctx      context.Context // canceled when Stop begins closing resources
	cancel   context.CancelFunc
	started  atomic.Bool
	stopping atomic.Bool // set when the node stops accepting new work
	leaving  atomic.Bool // set while Leave is in progress
	stopOnce sync.Once
	stopDone chan struct{}
	stopErr  error
	failed   chan error
	failOnce sync.Once
	isFailed chan struct{}  // closed after a fatal error
	wg       sync.WaitGroup // goroutines started by spawn
	calls    callCount      // in-flight calls into Raft
	lifeMu   sync.Mutex     // guards closed
	closed   bool           // set once no more goroutines or Raft calls may start

	lead         leadership
	leaderClosed chan string // receives the leader's ID when a connection to it closes
	reads        readBatcher
	peers        peerTable
	raftChanged  changeSignal // notified when the leader or Raft's configuration changes
	changes      subscribers
	handlers     handlerTable
	promises     promiseTable
	states       gossipStates

	memberMu  chan struct{} // semaphore held during a membership change or leadership transfer
	joinErrMu sync.Mutex
	joinErr   error

	batches batcher
	watches leaderWatches
}

// changeSignal wakes all goroutines that are waiting for a change.
type changeSignal struct {
	mu sync.Mutex
	ch chan struct{}
}

// wait returns a channel that is closed by the next notify. Call it before checking the condition, so that no change is
// missed.
func (b *changeSignal) wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch == nil {
		b.ch = make(chan struct{})
	}
	return b.ch
}

func (b *changeSignal) notify() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}

// subscribers holds the channels returned by Changes.
type subscribers struct {
	mu  sync.Mutex
	chs []chan struct{}
}

func (s *subscribers) add() <-chan struct{} {
	ch := make(chan struct{}, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.chs = append(s.chs, ch)
	return ch
}

func (s *subscribers) notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ch := range s.chs {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
}

// New locks and validates the data directory and listens on the cluster port. It writes only to a new data directory,
// and a member's damaged log is not an error; see DiskFault. The node does not contact other nodes until Start is
// called. If New fails, it releases everything it opened.
func New(cfg Config) (_ *Node, err error) {
	return newNode(cfg, nil)
}

func newNode(cfg Config, wrap func(disk.Backend) disk.Backend) (_ *Node, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	cfg.Join = slices.Clone(cfg.Join)
	if err := cfg.Meta.Validate(); err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, timing: cfg.Timing.withDefaults(), log: cfg.Logger,
		joined: make(chan struct{}), stopDone: make(chan struct{}), failed: make(chan error, 1), isFailed: make(chan struct{}),
		memberMu: make(chan struct{}, 1), leaderClosed: make(chan string, 1), spaceKick: make(chan struct{}, 1),
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.lead.init(n)
	n.elections = electionTimer{base: n.timing.Election, raft: n.raft.Load, log: n.log}
	n.notices = &notifier{committed: n.committedIn, followers: map[raft.ServerID]*replica{}}
	n.states = gossipStates{meta: cfg.Meta, states: make(map[string]gossip.State), send: make(map[string]func([]byte))}
	n.states.meta.Voter = false // the Voter flag is set later, from Raft's configuration
	n.fsm = &fsm{FSM: cfg.FSM, onConf: func(index uint64, conf raft.Configuration) {
		n.recordMembers(index, conf)
		n.onConfiguration(index, conf)
	}}
	defer func() {
		if err != nil {
			n.cancel()
			n.closeStore()
			n.closeDir()
		}
	}()
	if n.dir, err = disk.Open(cfg.DataDir, cfg.NodeID); err != nil {
		return nil, err
	}
	n.cfg.NodeID = n.dir.Identity().NodeID
	n.quarantinedAt.Store(n.dir.Identity().QuarantinedAt)
	if err := n.loadKeys(); err != nil {
		return nil, err
	}
	n.space = disk.NewSpace(n.dir, disk.SpaceConfig{Reserve: n.cfg.Reserve, Free: n.cfg.freeSpace, Logger: n.log, OnChange: n.changes.notify})
	n.store, err = disk.LoadStore(disk.StoreConfig{
		Dir: n.dir, Stall: n.timing.StoreStall, Retry: 3 * n.timing.Heartbeat, OnFault: n.diskChanged.notify, Space: n.space,
		RaftLogger: newHCLog(n.log), Wrap: wrap,
	})
	if err != nil {
		return nil, err
	}
	n.book = openAddressBook(n.dir.File(peersFile), n.cfg.NodeID, n.log)
	n.book.configured = n.configuredAddr
	if err := n.listen(); err != nil {
		return nil, err
	}
	n.handleRPC()
	epoch := max(n.dir.Identity().Epoch+1, uint64(max(time.Now().Unix(), 0)))
	n.book.setOwn(addressClaim{Addr: n.mux.Advertise(), Epoch: epoch, Proto: n.cfg.Meta.Proto[1]})
	return n, nil
}

// listen binds the cluster port for TCP. Gossip binds the UDP port later, so listen only checks that it is free, to
// report a conflict at startup.
func (n *Node) listen() error {
	const tries = 20
	for i := 0; ; i++ {
		mux, err := transport.Listen(transport.Config{
			Addr: n.cfg.Addr, Advertise: n.cfg.Advertise, Keys: n.cfg.Keys, Dial: n.cfg.dial, Logger: n.log,
			Identity: func() transport.Identity {
				id := n.dir.Identity()
				return transport.Identity{NodeID: id.NodeID, ClusterID: id.ClusterID}
			},
			CallTimeout: n.timing.ApplyTimeout, Guests: n.cfg.Guests,
		})
		if err != nil {
			return err
		}
		udp, err := net.ListenPacket("udp", mux.Addr().String())
		if err == nil {
			_ = udp.Close()
			n.mux = mux
			return nil
		}
		_ = mux.Close()
		// With port 0, the kernel may pick a TCP port whose UDP counterpart is in use, so retry.
		if _, port, _ := net.SplitHostPort(n.cfg.Addr); port != "0" || i == tries {
			return fmt.Errorf("cluster address %s: %w", n.cfg.Addr, err)
		}
	}
}

// fail reports the first fatal error and disconnects the node from Raft. Otherwise, its heartbeats would keep it the
// leader until the process exits.
func (n *Node) fail(err error) {
	n.failOnce.Do(func() {
		close(n.isFailed)
		n.failed <- err
		n.lead.lost()
		n.raftChanged.notify()
		if n.leaving.Load() {
			n.log.Info("left the cluster", "reason", err)
		} else {
			n.log.Error("cluster node failed, the process must exit", "error", err)
		}
		n.spawn(n.fence)
	})
}

// fence closes all Raft connections and prevents new ones.
func (n *Node) fence() {
	if l := n.layer.Load(); l != nil {
		l.fence()
	}
}

// Failed returns a channel that delivers at most one fatal error, after which the process must exit. The error is
// ErrStuck if Raft is stuck, ErrJoinRefused if the cluster rejects this node, the reason why Raft could not start, or
// ErrRemoved if the node was removed, which is a normal exit. A disk fault is not fatal.
func (n *Node) Failed() <-chan error { return n.failed }

// spawn runs f in a goroutine that Stop waits for. After Stop, it returns false without running f.
func (n *Node) spawn(f func()) bool {
	n.lifeMu.Lock()
	defer n.lifeMu.Unlock()
	if n.closed {
		return false
	}
	n.wg.Go(f)
	return true
}

// halted reports whether the node has failed or is being stopped.
func (n *Node) halted() bool {
	select {
	case <-n.isFailed:
		return true
	case <-n.ctx.Done():
		return true
	default:
		return false
	}
}

// Joined returns a channel that is closed once this node is a member of a cluster.
func (n *Node) Joined() <-chan struct{} { return n.joined }

// ID returns this node's ID.
func (n *Node) ID() string { return n.cfg.NodeID }

// Addr returns the address that the cluster port is bound to. Other nodes dial the address returned by Advertise.
func (n *Node) Addr() net.Addr    { return n.mux.Addr() }
func (n *Node) Advertise() string { return n.mux.Advertise() }

// ClusterID returns the cluster's UUID, or "" if the node has no cluster yet.
func (n *Node) ClusterID() string { return n.dir.Identity().ClusterID }

// Changes returns a new channel that receives a value whenever the members, their status, the leader or the cluster
// keys may have changed. Notifications are coalesced.
func (n *Node) Changes() <-chan struct{} { return n.changes.add() }

// Handle registers the handler for an RPC method that members invoke with Call. It replaces any existing handler.
// Method names that start with "cluster." are reserved.
func (n *Node) Handle(method string, h func(ctx context.Context, p transport.Peer, req []byte) ([]byte, error)) {
	n.handlers.set(method, h)
	n.mux.Handle(method, h)
}

// Call invokes an RPC method on a member, which may be this node. It returns ErrUnknownNode or an error from
// transport.Mux.Call.
func (n *Node) Call(ctx context.Context, nodeID, method string, req []byte) ([]byte, error) {
	if nodeID == n.ID() {
		h, ok := n.handlers.get(method)
		if !ok {
			return nil, fmt.Errorf("call %s on this node: %w", method, transport.ErrNoMethod)
		}
		return h(ctx, transport.Peer{Identity: transport.Identity{NodeID: n.ID(), ClusterID: n.ClusterID()}, RemoteAddr: n.Advertise()}, req)
	}
	addr := n.book.lookup(nodeID)
	if addr == "" {
		return nil, fmt.Errorf("%w: %s", ErrUnknownNode, nodeID)
	}
	return n.mux.Call(ctx, addr, method, req)
}

type handler = func(ctx context.Context, p transport.Peer, req []byte) ([]byte, error)

// handlerTable holds the handlers registered with Handle, so that a node can call itself without the network.
type handlerTable struct {
	mu sync.Mutex
	m  map[string]handler
}

func (t *handlerTable) set(method string, h handler) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.m == nil {
		t.m = make(map[string]handler)
	}
	t.m[method] = h
}

func (t *handlerTable) get(method string) (handler, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h, ok := t.m[method]
	return h, ok
}
