package health

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/lbnode/lbnode/state"
)

// Committer proposes commands to the cluster. [Health.Lead] calls it with a deadline.
type Committer interface {
	// Do blocks until the command has been applied on this node or has failed. After an error, the outcome may be
	// unknown.
	Do(ctx context.Context, c state.Command) (state.Result, error)
}

// Electorate lists the nodes of the cluster. Its methods must not block.
type Electorate interface {
	// Voters returns the IDs of all voters, including those that are down. The caller does not modify the slice.
	Voters() []string
	// Live returns the IDs of all reachable members, including non-voters and this node.
	Live() []string
}

// Peers sends messages to the other members. Only Pull may block.
type Peers interface {
	// Members returns the IDs of all members, including this node and members that are down.
	Members() []string
	// Legacy returns the IDs of the members known to run version 0.1.0, which does not support pulls.
	Legacy() []string
	// Gossip delivers a message to [Table.Merge] on every member, and SendToVoters delivers it directly to the voters.
	// Both are best effort.
	Gossip(message []byte)
	SendToVoters(message []byte)
	// Pull calls [Health.ServePull] on another member.
	Pull(ctx context.Context, node string, request []byte) ([]byte, error)
}

// Overlay receives this node's vetoes: local decisions to stop sending traffic to a backend, regardless of the
// cluster's health verdict. SetLocal must not block or call back into this package, and must ignore unknown IDs. Calls
// for the same backend are never concurrent.
type Overlay interface {
	SetLocal(backendID string, down bool, reason string)
}

// Config configures a [Health]. Start from [DefaultConfig]. The function fields may be called at any time from any
// goroutine, and must not block.
type Config struct {
	NodeID     string      // this node's ID, 1 to 128 bytes long
	Version    string      // lbnode version, for the User-Agent header of probes
	Voter      func() bool // reports whether this node is a voter; only voters probe
	Committer  Committer
	Electorate Electorate
	Peers      Peers
	Overlay    Overlay

	// InFlight returns the number of this node's in-flight requests to a backend.
	InFlight func(backendID string) int64
	// Applied returns the index of the view that this node's proxy has applied. Requests that start after Applied
	// returns respect the backend states of that view.
	Applied func() uint64
	// Score returns memberlist's health score of this node. Zero is healthy, and higher is worse.
	Score  func() int
	Logger *slog.Logger
	// Jitter returns a random number in [0, 1). It is used to spread probes over time.
	Jitter func() float64

	// Concurrency limits the number of concurrent probes. It must be between 1 and 65536.
	Concurrency int
	Timing      Timing

	// BBB checks a BigBlueButton server with a signed API call, and may block until ctx is done. Its errors must not
	// contain secrets. If BBB is nil, such servers get a plain HTTP check.
	BBB func(ctx context.Context, backendID string) error

	// Dial connects to backends using the proxy's resolver. If it is nil, each probe resolves the host name itself.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	// NoPort, if not nil, is called when a probe finds no free source port.
	NoPort func(backendID, address string)

	// ClientCertificate returns the certificate with the given ID, for backends that require a client certificate. It
	// may be nil.
	ClientCertificate func(id string) (*tls.Certificate, error)
}

// Timing holds the intervals for publishing observations and committing verdicts. Probe intervals are set per pool.
type Timing struct {
	Heartbeat  time.Duration // how often a node confirms that its observations are still current
	Fresh      time.Duration // how long an observation counts after it was last confirmed; at least two heartbeats
	Gather     time.Duration // minimum time between two messages that publish changed observations
	DrainPoll  time.Duration // how often the in-flight requests of draining backends are counted
	Quiet      time.Duration // the leader decides verdicts once no observation has changed for this long
	MaxQuiet   time.Duration // the leader decides verdicts after this long even if observations keep changing
	MaxHold    time.Duration // maximum delay before a flapping backend is marked up again
	EntryEvery time.Duration // minimum average time between two Raft log entries with health verdicts
	EntryBurst int           // number of log entries allowed in a burst before EntryEvery applies
	CommitWait time.Duration // timeout of one commit
}

// DefaultConfig returns the production defaults. Fields without a default are left zero.
func DefaultConfig() Config {
	return Config{
		Jitter:      defaultJitter,
		Concurrency: 512,
		Timing: Timing{
			Heartbeat: time.Second, Fresh: 5 * time.Second, Gather: 50 * time.Millisecond,
			DrainPoll: 100 * time.Millisecond,
			Quiet:     50 * time.Millisecond, MaxQuiet: time.Second,
			MaxHold: time.Minute, EntryEvery: 500 * time.Millisecond, EntryBurst: 10,
			CommitWait: 10 * time.Second,
		},
	}
}

// Validate returns an error for the first field that is missing or out of range.
func (c Config) Validate() error {
	if c.NodeID == "" || len(c.NodeID) > maxNodeID {
		return fmt.Errorf("health: config: NodeID has %d bytes, want 1 to %d", len(c.NodeID), maxNodeID)
	}
	missing := func() string {
		switch {
		case c.Voter == nil:
			return "Voter"
		case c.Committer == nil:
			return "Committer"
		case c.Electorate == nil:
			return "Electorate"
		case c.Peers == nil:
			return "Peers"
		case c.Overlay == nil:
			return "Overlay"
		case c.InFlight == nil:
			return "InFlight"
		case c.Applied == nil:
			return "Applied"
		case c.Score == nil:
			return "Score"
		case c.Logger == nil:
			return "Logger"
		case c.Jitter == nil:
			return "Jitter"
		}
		return ""
	}()
	if missing != "" {
		return fmt.Errorf("health: config: %s is missing", missing)
	}
	if c.Concurrency < 1 || c.Concurrency > 1<<16 {
		return fmt.Errorf("health: config: Concurrency is %d, want 1 to %d", c.Concurrency, 1<<16)
	}
	return c.Timing.validate()
}

func (t Timing) validate() error {
	for _, f := range []struct {
		name string
		d    time.Duration
	}{
		{"Heartbeat", t.Heartbeat},
		{"Gather", t.Gather},
		{"DrainPoll", t.DrainPoll},
		{"Quiet", t.Quiet},
		{"MaxQuiet", t.MaxQuiet},
		{"MaxHold", t.MaxHold},
		{"EntryEvery", t.EntryEvery},
		{"CommitWait", t.CommitWait},
	} {
		if f.d <= 0 {
			return fmt.Errorf("health: config: Timing.%s is %s, want more than 0", f.name, f.d)
		}
	}
	if t.Fresh < 2*t.Heartbeat {
		return fmt.Errorf("health: config: Timing.Fresh is %s, want at least two heartbeats (%s)", t.Fresh, 2*t.Heartbeat)
	}
	if t.EntryBurst < 1 {
		return errors.New("health: config: Timing.EntryBurst must be at least 1")
	}
	return nil
}
