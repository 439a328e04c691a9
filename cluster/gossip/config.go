package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

// Streams provides reliable connections to other nodes. Dial must respect ctx, and both methods may be called
// concurrently. Closing the listener must unblock its Accept.
type Streams interface {
	Dial(ctx context.Context, addr string) (net.Conn, error)
	Listener() net.Listener
}

// Config configures [New]. Durations and limits that are zero take their defaults.
type Config struct {
	NodeID    string // unique in the cluster and stable across restarts; 1 to 255 bytes
	ClusterID string // memberlist label on every packet and stream; 1 to 255 bytes
	// Addr is the host:port to bind for UDP. The port must be the same as the cluster's TCP port.
	Addr string
	// Advertise is the host:port that other nodes send to. A host name is resolved once. It defaults to Addr, which
	// must then not be a wildcard address.
	Advertise string
	Streams   Streams  // Gossip.Close closes the listener
	Keys      [][]byte // AES keys of 16, 24 or 32 bytes; the first encrypts; if empty, gossip is not encrypted
	Meta      Meta
	// Divert, if set, shares the UDP socket with another protocol. It sees each packet first, and reports whether it has
	// handled the packet. It must not block or retain the packet.
	Divert func(packet []byte, reply func([]byte)) bool
	// Pass, if set, reports whether a packet to addr should be sent. Tests use it to inject packet loss.
	Pass   func(addr string) bool
	Logger *slog.Logger // if nil, logs are discarded

	GossipInterval   time.Duration // time between rounds of messages; defaults to 100 ms
	PushPullInterval time.Duration // time between full state exchanges with a random member; defaults to 10 s
	ProbeInterval    time.Duration // time between failure detection probes; defaults to 1 s
	ProbeTimeout     time.Duration // timeout for a direct probe; defaults to ProbeInterval/2
	StreamTimeout    time.Duration // timeout for dialing, reading or writing a stream; defaults to 5 s
	// ReclaimTime is how long after a member's death its ID may be used from another address. The ID of a member that
	// left can be reused immediately. It defaults to 30 s.
	ReclaimTime time.Duration
	// DeadRetention is how long Members keeps listing members that died or left. It defaults to 10 minutes.
	DeadRetention time.Duration

	MaxQueued int // maximum number of messages in each queue; defaults to 4096
}

// DefaultConfig returns a Config with the default intervals and limits.
func DefaultConfig() Config {
	return Config{
		GossipInterval:   100 * time.Millisecond,
		PushPullInterval: 10 * time.Second,
		ProbeInterval:    time.Second,
		ProbeTimeout:     500 * time.Millisecond,
		StreamTimeout:    5 * time.Second,
		ReclaimTime:      30 * time.Second,
		DeadRetention:    10 * time.Minute,
		MaxQueued:        4096,
	}
}

func (c Config) withDefaults() Config {
	d := DefaultConfig()
	if c.ProbeTimeout == 0 && c.ProbeInterval != 0 {
		c.ProbeTimeout = c.ProbeInterval / 2
	}
	for _, f := range []struct {
		v   *time.Duration
		def time.Duration
	}{
		{&c.GossipInterval, d.GossipInterval},
		{&c.PushPullInterval, d.PushPullInterval},
		{&c.ProbeInterval, d.ProbeInterval},
		{&c.ProbeTimeout, d.ProbeTimeout},
		{&c.StreamTimeout, d.StreamTimeout},
		{&c.ReclaimTime, d.ReclaimTime},
		{&c.DeadRetention, d.DeadRetention},
	} {
		if *f.v == 0 {
			*f.v = f.def
		}
	}
	if c.MaxQueued == 0 {
		c.MaxQueued = d.MaxQueued
	}
	if c.Advertise == "" {
		c.Advertise = c.Addr
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Validate returns an error for the first invalid field.
func (c Config) Validate() error {
	for _, f := range []struct{ name, value string }{{"NodeID", c.NodeID}, {"ClusterID", c.ClusterID}} {
		if len(f.value) == 0 || len(f.value) > memberlist.LabelMaxSize {
			return fmt.Errorf("gossip: %s has %d bytes, want 1 to %d", f.name, len(f.value), memberlist.LabelMaxSize)
		}
	}
	if c.Streams == nil {
		return errors.New("gossip: Streams is missing")
	}
	if _, port, err := net.SplitHostPort(c.Addr); err != nil || port == "0" || port == "" {
		return fmt.Errorf("gossip: Addr must be host:port with the cluster's TCP port, got %q", c.Addr)
	}
	for i, k := range c.Keys {
		if err := memberlist.ValidateKey(k); err != nil {
			return fmt.Errorf("gossip: key %d: %w", i+1, err)
		}
	}
	for _, f := range []struct {
		name string
		v    time.Duration
	}{
		{"GossipInterval", c.GossipInterval},
		{"PushPullInterval", c.PushPullInterval},
		{"ProbeInterval", c.ProbeInterval},
		{"ProbeTimeout", c.ProbeTimeout},
		{"StreamTimeout", c.StreamTimeout},
		{"ReclaimTime", c.ReclaimTime},
		{"DeadRetention", c.DeadRetention},
	} {
		if f.v < 0 {
			return fmt.Errorf("gossip: %s %v is negative", f.name, f.v)
		}
	}
	if c.ProbeTimeout > 0 && c.ProbeInterval > 0 && c.ProbeTimeout >= c.ProbeInterval {
		return fmt.Errorf("gossip: ProbeTimeout (%v) must be less than ProbeInterval (%v)", c.ProbeTimeout, c.ProbeInterval)
	}
	if c.MaxQueued < 0 {
		return fmt.Errorf("gossip: MaxQueued %d is negative", c.MaxQueued)
	}
	return c.Meta.Validate()
}

// suspicion returns the longest time for which a member can stay suspect in a cluster of n nodes: memberlist's maximum
// suspicion timeout plus one probe interval.
func (c Config) suspicion(n int) time.Duration {
	scale := max(1, math.Log10(float64(max(1, n))))
	return time.Duration(suspicionMult*suspicionMaxMult*scale*float64(c.ProbeInterval)) + c.ProbeInterval
}

const (
	suspicionMult    = 4
	suspicionMaxMult = 6
)

// memberlistConfig converts c to a memberlist configuration. The caller must set the delegates.
func (c Config) memberlistConfig() (*memberlist.Config, error) {
	var primary []byte
	if len(c.Keys) > 0 {
		primary = c.Keys[0]
	}
	ring, err := memberlist.NewKeyring(c.Keys, primary)
	if err != nil {
		return nil, fmt.Errorf("gossip keys: %w", err)
	}
	m := memberlist.DefaultLANConfig()
	m.Name = c.NodeID
	m.Label = c.ClusterID
	m.Keyring = ring
	m.GossipInterval = c.GossipInterval
	m.PushPullInterval = c.PushPullInterval
	m.ProbeInterval = c.ProbeInterval
	m.ProbeTimeout = c.ProbeTimeout
	m.TCPTimeout = c.StreamTimeout
	m.SuspicionMult = suspicionMult
	m.SuspicionMaxTimeoutMult = suspicionMaxMult
	m.DeadNodeReclaimTime = c.ReclaimTime
	m.GossipToTheDeadTime = max(c.ReclaimTime, 3*c.PushPullInterval)
	// Our payloads are binary and small; LZW would cost more than it saves.
	m.EnableCompression = false
	m.UDPBufferSize = maxPacket
	m.HandoffQueueDepth = c.MaxQueued
	return m, nil
}
