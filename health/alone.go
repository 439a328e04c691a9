package health

import (
	"context"
	"errors"
)

// Alone returns the configuration of a second [Health] that decides verdicts from its own probes, as the only voter of
// a cluster. That Health exchanges no messages, vetoes no backends and completes no drains. The caller must replace the
// Committer.
func (c Config) Alone() Config {
	self := alone(c.NodeID)
	c.Electorate, c.Peers, c.Overlay = self, self, self
	c.Voter, c.Score = func() bool { return true }, func() int { return 0 }
	return c
}

// alone is the Electorate, Peers and Overlay of a node that acts by itself. Its value is the node's ID.
type alone string

func (a alone) Voters() []string  { return []string{string(a)} }
func (a alone) Members() []string { return a.Voters() }
func (alone) Live() []string      { return nil } // a drain needs a report from at least one live member
func (alone) Legacy() []string    { return nil }

func (alone) Gossip([]byte)                 {}
func (alone) SendToVoters([]byte)           {}
func (alone) SetLocal(string, bool, string) {}

func (alone) Pull(context.Context, string, []byte) ([]byte, error) {
	return nil, errors.New("health: no other members")
}
