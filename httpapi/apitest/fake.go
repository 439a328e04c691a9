package apitest

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/proxy/recent"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/top"
	"github.com/lbnode/lbnode/status"
)

// Fake implements httpapi.Cluster, Stats, Runtime and most of the server's other dependencies. Set its fields before
// use, or with Update once requests may be running.
type Fake struct {
	mu sync.Mutex

	ClusterStatus httpapi.ClusterStatus
	Nodes         []httpapi.Member
	Fencing       bool  // whether the nodes enforce fence_after
	ClusterErr    error // returned by Remove, Transfer and the node commands
	ProtocolErr   error // returned by CheckProtocol
	Removed       []string
	Transferred   []string

	KeptConnections int // of the previous holder of each virtual IP

	Requests *recent.Log // the recent and live requests of node n1

	Top func(top.Query) top.Report // the busiest clients of node n1; may be nil

	Counters stats.Snapshot
	Missing  []string // nodes whose counters are reported as missing

	Runtimes map[string]httpapi.BackendRuntime
	Seen     map[string][]httpapi.Observation

	CaughtUp []string // the consistency levels passed to CatchUp
	ReadErr  error    // returned by CatchUp

	KeyRing api.ClusterKeys
	Loads   map[string]httpapi.LoadReport       // the received load reports, by backend ID
	Tried   map[string]httpapi.CallbackProgress // delivery progress, by callback ID
	Listed  map[string]httpapi.MeetingSeen      // meetings on servers, keyed by "backend ID/meeting ID"
	Silent  map[string]bool                     // IDs of servers that do not respond to a request to end a meeting
	Orders  []string                            // the received node commands, such as "drain n1"
	Slow    bool                                // if set, node commands such as drain are accepted but do not change the member list

	NotReady []string // why the node is not ready; empty if it is ready

	Compared *api.StateCheck

	explained []api.NodeExplanation
}

// NewFake returns a healthy single-node cluster, led by node n1.
func NewFake() *Fake {
	return &Fake{
		ClusterStatus: httpapi.ClusterStatus{
			ClusterID: "test-cluster", NodeID: "n1", LeaderID: "n1", LeaderAddr: "127.0.0.1:7946",
			State: "leader", Term: 1, CommitIndex: 1, AppliedIndex: 1, LastIndex: 1, Voters: 1, LiveVoters: 1, Healthy: true,
		},
		Nodes: []httpapi.Member{{
			ID: "n1", Addr: "127.0.0.1:7946", API: "127.0.0.1:9080", Proxy: "127.0.0.1:8080", Version: "test",
			Voter: true, Leader: true, Self: true, Status: "alive", AppliedIndex: 1,
		}},
		Requests: recent.New("n1"),
		Counters: stats.Snapshot{Nodes: []string{"n1"}},
		KeyRing:  api.ClusterKeys{Keys: []api.ClusterKey{{ID: "1badcafe", InUse: true, Nodes: []string{"n1"}, UsedBy: []string{"n1"}}}},
		Runtimes: map[string]httpapi.BackendRuntime{}, Seen: map[string][]httpapi.Observation{},
	}
}

// Update runs change with the lock held, so that it is safe while requests are running.
func (f *Fake) Update(change func(*Fake)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(f)
}

// Status implements httpapi.Cluster.
func (f *Fake) Status() httpapi.ClusterStatus {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ClusterStatus
}

// Members implements httpapi.Cluster.
func (f *Fake) Members() []httpapi.Member {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.Nodes)
}

// Remove implements httpapi.Cluster.
func (f *Fake) Remove(_ context.Context, id string, force bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ClusterErr != nil && !force {
		return f.ClusterErr
	}
	i := slices.IndexFunc(f.Nodes, func(m httpapi.Member) bool { return m.ID == id })
	if i < 0 {
		return fmt.Errorf("%w: %q", httpapi.ErrUnknownNode, id)
	}
	f.Nodes = slices.Delete(slices.Clone(f.Nodes), i, i+1)
	f.Removed = append(f.Removed, id)
	return nil
}

// Transfer implements httpapi.Cluster.
func (f *Fake) Transfer(_ context.Context, to string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ClusterErr != nil {
		return f.ClusterErr
	}
	if to != "" && !slices.ContainsFunc(f.Nodes, func(m httpapi.Member) bool { return m.ID == to }) {
		return fmt.Errorf("%w: %q", httpapi.ErrUnknownNode, to)
	}
	f.Transferred = append(f.Transferred, to)
	return nil
}

// CheckProtocol implements httpapi.Cluster.
func (f *Fake) CheckProtocol([]byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.ProtocolErr
}

// Local implements httpapi.Stats.
func (f *Fake) Local() stats.Snapshot {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.Counters
}

// Cluster implements httpapi.Stats.
func (f *Fake) Cluster(context.Context) (stats.Snapshot, []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.Counters, f.Missing
}

// Node implements httpapi.Stats. It returns the same counters for every node.
func (f *Fake) Node(_ context.Context, id string) (stats.Snapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case !slices.ContainsFunc(f.Nodes, func(m httpapi.Member) bool { return m.ID == id }):
		return stats.Snapshot{}, fmt.Errorf("%w: %q", httpapi.ErrUnknownNode, id)
	case slices.Contains(f.Missing, id):
		return stats.Snapshot{}, context.DeadlineExceeded
	}
	snap := f.Counters
	snap.Nodes = []string{id}
	return snap, nil
}

// Backend implements httpapi.Runtime.
func (f *Fake) Backend(id string) httpapi.BackendRuntime {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.Runtimes[id]
}

// Observations implements httpapi.Runtime.
func (f *Fake) Observations(id string) []httpapi.Observation {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.Seen[id])
}

// CatchUp implements httpapi.Reads. It never waits, because the store is always up to date.
func (f *Fake) CatchUp(ctx context.Context, level string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.CaughtUp = append(f.CaughtUp, level)
	if f.ReadErr != nil {
		return f.ReadErr
	}
	return ctx.Err()
}

// Drain implements httpapi.Nodes.
func (f *Fake) Drain(_ context.Context, id string) error { return f.order("drain", id) }

// Undrain implements httpapi.Nodes.
func (f *Fake) Undrain(_ context.Context, id string) error { return f.order("undrain", id) }

// Leave implements httpapi.Nodes.
func (f *Fake) Leave(_ context.Context, id string) error { return f.order("leave", id) }

// Upgrade implements httpapi.Nodes.
func (f *Fake) Upgrade(_ context.Context, id string) (version string, err error) {
	if err := f.order("upgrade", id); err != nil {
		return "", err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.Nodes {
		if n := &f.Nodes[i]; n.ID == id {
			n.Version, n.Started, n.Status, n.Draining = "v2", n.Started+1000, "alive", false
		}
	}
	return "v2", nil
}

// Fences implements httpapi.Nodes.
func (f *Fake) Fences(string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.Fencing
}

// StateCheck implements httpapi.Nodes.
func (f *Fake) StateCheck() *api.StateCheck {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.Compared
}

func (f *Fake) order(what, id string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ClusterErr != nil {
		return f.ClusterErr
	}
	i := slices.IndexFunc(f.Nodes, func(m httpapi.Member) bool { return m.ID == id })
	if i < 0 {
		return fmt.Errorf("%w: %q", httpapi.ErrUnknownNode, id)
	}
	if !f.Slow {
		f.Nodes = slices.Clone(f.Nodes)
		f.Nodes[i].Draining = what != "undrain"
	}
	f.Orders = append(f.Orders, what+" "+id)
	return nil
}

// Ready has the signature of httpapi.Ready.
func (f *Fake) Ready() (bool, []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.NotReady) == 0, slices.Clone(f.NotReady)
}

// NewConfig returns the server configuration for node n1, backed by s and f. It discards logs.
func NewConfig(s *Store, f *Fake) httpapi.Config {
	cfg := httpapi.DefaultConfig()
	cfg.NodeID, cfg.Version = "n1", "test"
	cfg.Store, cfg.Cluster, cfg.Stats, cfg.Runtime, cfg.Ready = s, f, f, f, f.Ready
	cfg.Explain, cfg.Requests = explainer{f}, requests{f}
	cfg.Top = f.top
	cfg.Listeners = func() []netip.AddrPort { return nil }
	cfg.Loads, cfg.Callbacks, cfg.Meetings = f, f, meetings{s, f}
	cfg.Drain, cfg.Reads, cfg.Keys = drain{s, f}, f, keys{f}
	cfg.Reports = func(ctx context.Context) status.Reports {
		_, missing := f.Cluster(ctx)
		return status.Reports{Missing: missing}
	}
	cfg.Backups = &Backups{Keys: []byte{1}, Schedule: api.BackupStatus{Interval: "1h0m0s", Keep: 24}}
	cfg.Nodes, cfg.VIPs, cfg.Dashboard = f, vips{f}, dashboard{f}
	cfg.Ports, cfg.Inviter = ports{f}, inviter{}
	cfg.Metrics = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		_, _ = w.Write([]byte("lb_up 1\n"))
	})
	cfg.Access.Open = true
	cfg.Logger = slog.New(slog.DiscardHandler)
	return cfg
}

// SetVerdict commits a verdict on a backend, as the leader's health checks do.
func (s *Store) SetVerdict(id string, to state.Verdict, text string) error {
	b, ok := s.View().Backend(id)
	if !ok {
		return fmt.Errorf("set verdict: there is no backend %q", id)
	}
	_, err := s.Do(context.Background(), state.Command{
		Type: state.TypeStates, At: time.Now().UTC(),
		Changes: []state.StateChange{{ID: id, Gen: b.Gen, From: b.Verdict, To: to, Text: text}},
	})
	return err
}

// SetDrained records that a disabled backend has no in-flight requests left.
func (s *Store) SetDrained(id string) error {
	b, ok := s.View().Backend(id)
	if !ok {
		return fmt.Errorf("set drained: there is no backend %q", id)
	}
	_, err := s.Do(context.Background(), state.Command{
		Type: state.TypeStates, At: time.Now().UTC(),
		Changes: []state.StateChange{{ID: id, Drained: b.AdminIndex}},
	})
	return err
}
