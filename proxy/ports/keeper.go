package ports

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/state"
)

// retryInterval is the time between attempts to open a port that has failed.
const retryInterval = 2 * time.Second

// Engine opens and closes sockets. The Keeper never calls its methods concurrently.
type Engine interface {
	// OpenPort opens a socket. If a socket with the same address is open, OpenPort updates its settings instead.
	// A TCP socket may overlap with the engine's other sockets.
	OpenPort(Socket) error
	// ClosePort closes a socket and drains its connections.
	ClosePort(Socket)
}

// Config configures a Keeper.
type Config struct {
	Engine  Engine
	Allowed listen.PortRanges // ports that listeners and streams may open; empty allows all
	// Reserved lists the addresses of the node's other servers. The Keeper never binds them, because at startup it
	// could otherwise take an address before the server that needs it.
	Reserved []Reserved
	// MaxSockets limits the number of sockets that the Keeper opens. Zero means no limit.
	MaxSockets int
	Budget     Budget // may be nil
	// Changed, if not nil, is called after the report has changed. It must not block.
	Changed func()
	Logger  *slog.Logger
}

// Reserved is an address that one of the node's settings assigns to another server, such as the admin API.
type Reserved struct {
	Addr    netip.AddrPort
	Setting string // such as --api-addr
	TCPOnly bool   // the UDP port with the same number is free
}

// Report describes the ports of one node. It is immutable, and its JSON form is exchanged between nodes.
type Report struct {
	Seq    uint64            `json:"seq"` // increases with each new report of a process
	HTTP   []netip.AddrPort  `json:"http"`
	HTTPS  []netip.AddrPort  `json:"https"`
	Owners map[string]Status `json:"owners"` // keyed by the object that needs the port (Want.Owner)
}

// Status is the result of opening the ports that one object needs.
type Status struct {
	Version uint64         `json:"version"`
	Addr    netip.AddrPort `json:"addr"`  // address of the object's first socket
	Error   string         `json:"error"` // the first failure, if any
}

// key identifies a socket. TCP and UDP have separate ports.
type key struct {
	addr netip.AddrPort
	udp  bool
}

func (s Socket) key() key { return key{s.Addr, s.Protocol.IsUDP()} }

// Keeper opens and closes a node's sockets to match the replicated state. It is safe for concurrent use.
type Keeper struct {
	cfg      Config
	changes  chan struct{}
	report   atomic.Pointer[Report]
	sockets  atomic.Pointer[map[key]Socket] // an immutable snapshot of the open map, for lock-free reads
	failures atomic.Pointer[[]failure]      // an immutable snapshot of failed
	served   atomic.Pointer[[]Want]         // an immutable snapshot of opened

	mu      sync.Mutex // guards the fields below
	started bool
	paused  bool
	gen     uint64 // ConfigGen of the view from which the wanted ports were computed
	wants   []Want
	fixed   []Socket
	open    map[key]Socket
	status  map[string]Status
	failed  []failure
	opened  []Want
}

// NewKeeper returns a Keeper. It opens nothing until Start is called.
func NewKeeper(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, changes: make(chan struct{}, 1), open: map[key]Socket{}}
	k.report.Store(&Report{})
	k.sockets.Store(&map[key]Socket{})
	k.failures.Store(new([]failure))
	k.served.Store(new([]Want))
	return k
}

// Start opens the ports that v needs. The engine must already have opened the fixed sockets.
func (k *Keeper) Start(fixed []Socket, v *state.View) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, s := range fixed {
		s.Addr, s.Fixed = Canonical(s.Addr), true
		k.fixed = append(k.fixed, s)
	}
	k.started, k.gen, k.wants = true, v.ConfigGen, Wants(v)
	k.reconcile()
}

// Update opens and closes ports to match v.
func (k *Keeper) Update(v *state.View) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.started || v.ConfigGen == k.gen {
		return
	}
	wants := Wants(v)
	same := slices.EqualFunc(wants, k.wants, func(a, b Want) bool {
		return a.Owner == b.Owner && a.Version == b.Version && a.listener == b.listener && a.exclusive == b.exclusive
	})
	if k.gen, k.wants = v.ConfigGen, wants; !same {
		k.reconcile()
	}
}

// Pause leaves the sockets and the report as they are until resume is called. A successor that has received the sockets
// could not bind a port that this process opens afterward.
func (k *Keeper) Pause() (resume func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.paused = true
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.paused = false
		k.reconcile()
	}
}

// Run retries the ports that have failed, until ctx is done.
func (k *Keeper) Run(ctx context.Context) {
	tick := time.NewTicker(retryInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			k.retry()
		case <-ctx.Done():
			return
		}
	}
}

func (k *Keeper) retry() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, s := range k.Report().Owners {
		if s.Error != "" {
			k.reconcile()
			return
		}
	}
}

// Report returns the current state of the ports.
func (k *Keeper) Report() *Report { return k.report.Load() }

// Changes returns the channel that is signaled when Report has changed. Signals are coalesced.
func (k *Keeper) Changes() <-chan struct{} { return k.changes }

// SocketAt returns the open TCP socket that accepts connections to the address local.
func (k *Keeper) SocketAt(local netip.AddrPort) (Socket, bool) {
	sockets := *k.sockets.Load()
	s, ok := sockets[key{addr: Canonical(local)}]
	if !ok {
		s, ok = sockets[key{addr: Addr("", int(local.Port()))}]
	}
	return s, ok
}

// Served returns the wanted ports that are open. The caller must not modify the result.
func (k *Keeper) Served() []Want { return *k.served.Load() }

// Sockets returns the open sockets, ordered by port.
func (k *Keeper) Sockets() []Socket {
	return slices.SortedFunc(maps.Values(*k.sockets.Load()), func(a, b Socket) int {
		return cmp.Or(cmp.Compare(a.Addr.Port(), b.Addr.Port()), a.Addr.Compare(b.Addr), cmp.Compare(a.Protocol, b.Protocol))
	})
}
