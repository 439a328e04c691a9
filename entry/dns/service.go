package dns

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

const (
	// leaderCheckInterval is how often a node checks whether the leader has failed.
	leaderCheckInterval = 100 * time.Millisecond
	// removalTimeout limits how long a stopping node waits for the leader to remove it from the DNS answers.
	removalTimeout = 3 * time.Second
	// maxTTLWait limits how long a stopping node waits for its address to expire from resolver caches.
	maxTTLWait = 20 * time.Second
)

// Store provides the replicated state.
type Store interface {
	View() *state.View
	Watch(ctx context.Context) <-chan *state.View
	WatchNow(ctx context.Context) <-chan *state.View
}

// ServiceConfig configures a [Service]. All fields except Server are required.
type ServiceConfig struct {
	NodeID  string
	Store   Store
	Server  *Server              // nil if this node does not answer DNS queries
	Self    func() state.Node    // returns this node's public addresses and ports
	Silent  func() []string      // returns the nodes that have stopped sending heartbeats
	Leader  func() string        // returns the leader's ID, or "" if there is no leader
	Keyring func() *seal.Keyring // returns the keys that decrypt TSIG secrets
	Log     *slog.Logger
}

// Service keeps the cluster's DNS zones in sync with the replicated state. It updates this node's name server and,
// while the node is the leader, any external name servers.
type Service struct {
	cfg       ServiceConfig
	table     atomic.Pointer[Table]
	removedAt atomic.Pointer[time.Time] // when this node's address was removed from DNS responses; nil if it is still listed

	updatesOK, updatesFailed atomic.Uint64
}

// NewService returns a service and loads the current zones into cfg.Server.
func NewService(cfg ServiceConfig) *Service {
	s := &Service{cfg: cfg}
	s.table.Store(s.compile(cfg.Store.View(), nil))
	if cfg.Server != nil {
		cfg.Server.Update(s.table.Load())
	}
	return s
}

// Run rebuilds the DNS record table whenever the replicated state changes, until ctx is done.
func (s *Service) Run(ctx context.Context) {
	views := s.cfg.Store.WatchNow(ctx)
	check := time.NewTimer(leaderCheckInterval)
	defer check.Stop()
	var compiled uint64
	var without []string
	hadZones, wasStale := true, false
	for {
		select {
		case _, ok := <-views:
			if !ok {
				return
			}
		case <-check.C:
		case <-ctx.Done():
			return
		}
		v := s.cfg.Store.View()
		if v.Len(state.KindZone) > 0 {
			check.Reset(leaderCheckInterval)
		}
		gen, gone := max(v.ConfigGen, v.StateGen), s.silentWithoutLeader(v)
		stale := v.Len(state.KindZone) > 0 && s.cfg.Leader() == ""
		if gen == compiled && slices.Equal(gone, without) && stale == wasStale {
			continue
		}
		compiled, without, wasStale = gen, gone, stale
		if some := v.Len(state.KindZone) > 0; some || hadZones {
			t := s.compile(v, gone)
			t.stale = stale
			s.table.Store(t)
			hadZones = some
		}
		if s.cfg.Server != nil {
			s.cfg.Server.Update(s.table.Load())
		}
		switch me, known := v.Node(s.cfg.NodeID); {
		case !known || me.Usable:
			s.removedAt.Store(nil)
		case s.removedAt.Load() == nil:
			now := time.Now()
			s.removedAt.Store(&now)
		}
	}
}

// silentWithoutLeader returns the nodes that have stopped sending heartbeats, but only while there is no leader to mark
// them unusable. DNS responses omit these nodes without waiting for an election.
func (s *Service) silentWithoutLeader(v *state.View) []string {
	if v.Len(state.KindZone) == 0 {
		return nil
	}
	silent := s.cfg.Silent()
	if len(silent) == 0 {
		return nil
	}
	if leader := s.cfg.Leader(); leader != "" && !slices.Contains(silent, leader) {
		return nil
	}
	return silent
}

// compile builds the DNS record table for v, treating the nodes in gone as unusable. If the state has no node addresses
// yet, the table contains only this node.
func (s *Service) compile(v *state.View, gone []string) *Table {
	c := ClusterOf(v)
	for i := range c.Nodes {
		c.Nodes[i].Usable = c.Nodes[i].Usable && !slices.Contains(gone, c.Nodes[i].ID)
	}
	if !slices.ContainsFunc(c.Nodes, func(m Node) bool { return len(m.Addresses) > 0 }) {
		c.Nodes = []Node{NodeOf(s.cfg.Self())}
	}
	return Compile(c)
}

// Leave waits until this node's address has been removed from DNS responses and has expired from resolver caches. A
// stopping node calls Leave while it still accepts connections.
func (s *Service) Leave() {
	ctx, cancel := context.WithTimeout(context.Background(), removalTimeout)
	defer cancel()
	for v := range s.cfg.Store.Watch(ctx) {
		ttl := addressTTL(v, s.cfg.NodeID)
		if ttl == 0 {
			return
		}
		if me, _ := v.Node(s.cfg.NodeID); me.Usable {
			continue
		}
		left := time.Now()
		if earlier := s.removedAt.Load(); earlier != nil {
			left = *earlier
		}
		<-time.After(time.Until(left.Add(min(ttl, maxTTLWait) + time.Second))) // wait one extra second, because resolvers count TTLs in whole seconds
		return
	}
	s.cfg.Log.Warn("no leader removed this node from the DNS answers; clients will keep connecting to it until it is detected as down")
}

// addressTTL returns how long resolvers may cache the address of node id, which is how long that node should wait
// before it stops. It returns 0 if no zone resolves to node addresses or no other node is usable.
func addressTTL(v *state.View, id string) time.Duration {
	if _, known := v.Node(id); !known || !slices.ContainsFunc(v.Nodes(), func(m state.Node) bool { return m.Usable && m.ID != id }) {
		return 0
	}
	ttl := time.Duration(0)
	for z := range v.Zones() {
		if z.Point == state.PointNodes || v.Len(state.KindVIP) == 0 {
			ttl = max(ttl, time.Duration(z.TTL))
		}
	}
	return ttl
}
