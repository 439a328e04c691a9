package fsm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"
	"weak"

	"github.com/lbnode/lbnode/state"
)

// Members gives a [Comparison] access to the cluster. Its methods may be called concurrently.
type Members interface {
	// Others returns the ids of the other members, including members that are down.
	Others() []string
	// Voters returns the ids of the voting members, which may include this node.
	Voters() []string
	// Compare sends a request to a member's [Comparison.Serve]. It may block until ctx is done.
	Compare(ctx context.Context, id string, req []byte) ([]byte, error)
}

// Comparison periodically checks that all nodes have the same state. They apply the same log, but a bug, a damaged disk
// or manual edits to the data directory can make them diverge unnoticed.
//
// The leader picks a log index, asks every node for the hash of its state at that index, and sends the result to all
// nodes. A node that returns no hash, or a hash for another index, counts as unknown: it may be lagging, down or too
// old. Each node compares its own hash with the majority's and quarantines itself if they differ.
//
// Hashing takes CPU time proportional to the size of the state, so comparisons run less often when hashing is slow.
type Comparison struct {
	cfg ComparisonConfig

	mu   sync.Mutex // guards last
	last Compared

	hashing sync.Mutex // guards the fields below; held while hashing, so only one hash runs at a time
	hashed  weak.Pointer[state.View]
	state   stateAt // cached state hash for the view that c.hashed points to
	took    time.Duration
}

// ComparisonConfig configures a [Comparison].
type ComparisonConfig struct {
	FSM     *FSM
	NodeID  string
	Version string // this node's lbnode version; see [Majority]
	Logger  *slog.Logger
	Every   time.Duration // minimum interval between comparisons
	Wait    time.Duration // how long a node waits to reach the requested index

	// Quarantine is called after every conclusive comparison, with the index at which this node's state differs from
	// the majority's, or with 0 if the states match.
	Quarantine func(index uint64) error
}

// DefaultComparisonConfig returns a config with the default durations. The caller must set the other fields.
func DefaultComparisonConfig() ComparisonConfig {
	return ComparisonConfig{Every: time.Minute, Wait: 2 * time.Second}
}

const (
	// indexLead is added to the leader's current log index to get the index at which all nodes hash their state. Under
	// write load, this lets every node receive the request before it passes that index. Without writes, all nodes time
	// out and hash the same current state.
	indexLead = 20
	// compareTries is the maximum number of attempts to get hashes for the same index from all nodes.
	compareTries = 3
	// hashTimeout is how long a node may take to compute its hash.
	hashTimeout = 30 * time.Second
	// notifyTimeout is how long a node may take to accept the result. A node that misses it gets the next comparison's
	// result.
	notifyTimeout = 2 * time.Second
	// hashCostFactor limits the CPU time spent on hashing: the interval between comparisons is at least this factor
	// times the duration of one hash computation.
	hashCostFactor = 200
)

// Compared is the result of a comparison. Every member is in exactly one of Same, Different and Unknown.
type Compared struct {
	Index     uint64            `json:"index"` // log index that was compared; 0 before the first comparison
	At        time.Time         `json:"at"`
	Same      []string          `json:"same"`
	Different map[string]uint64 `json:"different,omitempty"` // diverged nodes, each with the index at which it last differed
	Unknown   []string          `json:"unknown,omitempty"`
	Majority  *Majority         `json:"majority,omitempty"` // nil if the nodes in Same do not form a majority, or if the leader runs 0.2.0
}

// stateAt is the hash of a node's state at a log index.
type stateAt struct {
	Index   uint64 `json:"index"`
	Hash    string `json:"hash"`
	Version string `json:"version,omitempty"` // empty if the node runs 0.2.0
}

// compareRequest either asks for a node's hash at index From, or delivers the result of a comparison.
type compareRequest struct {
	From   uint64    `json:"from,omitempty"`
	Result *Compared `json:"came,omitempty"` // the JSON key must stay "came" for compatibility with 0.2.0
}

// NewComparison returns a new Comparison.
func NewComparison(cfg ComparisonConfig) *Comparison { return &Comparison{cfg: cfg} }

// Last returns the most recent comparison result that this node has received.
func (c *Comparison) Last() Compared {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

// Serve handles a comparison request from the leader.
func (c *Comparison) Serve(ctx context.Context, body []byte) ([]byte, error) {
	var req compareRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, fmt.Errorf("compare states: %w", err)
	}
	if req.Result != nil {
		c.recordResult(*req.Result)
		return []byte(`{}`), nil
	}
	return json.Marshal(c.stateFrom(ctx, req.From))
}

// Lead runs comparisons periodically until ctx is done. The leader calls it.
func (c *Comparison) Lead(ctx context.Context, m Members) {
	t := time.NewTimer(c.cfg.Every / 6) // run the first comparison early, since operators check the status right after startup
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		if err := c.Compare(ctx, m); err != nil && ctx.Err() == nil {
			c.cfg.Logger.Debug("could not compare the state of the nodes", "error", err)
		}
		c.hashing.Lock()
		took := c.took
		c.hashing.Unlock()
		t.Reset(max(c.cfg.Every, hashCostFactor*took))
	}
}

// Compare compares the state of all nodes now and sends them the result.
func (c *Comparison) Compare(ctx context.Context, m Members) error {
	others := m.Others()
	if len(others) == 0 {
		c.recordResult(Compared{})
		return nil
	}
	var result Compared
	for range compareTries {
		states := c.collectHashes(ctx, m, others)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		result = round{leader: c.cfg.NodeID, others: others, voters: m.Voters(), states: states}.verdict(c.Last())
		if !slices.ContainsFunc(slices.Collect(maps.Values(states)), func(s stateAt) bool { return s.Index != result.Index }) {
			break
		}
	}
	result.At = time.Now().UTC()
	// If this node's state has diverged, recordResult makes it step down as leader, which cancels ctx. The other nodes
	// must still get the result.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), notifyTimeout)
	defer cancel()
	c.recordResult(result)
	body, err := json.Marshal(compareRequest{Result: &result})
	if err != nil {
		return err
	}
	_, err = callAll(ctx, others, func(ctx context.Context, id string) (struct{}, error) {
		_, err := m.Compare(ctx, id, body)
		return struct{}{}, err
	})
	return err
}

// collectHashes returns the hashes of all nodes that respond.
func (c *Comparison) collectHashes(ctx context.Context, m Members, others []string) map[string]stateAt {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Wait+hashTimeout)
	defer cancel()
	from := c.cfg.FSM.View().Index + indexLead
	body, err := json.Marshal(compareRequest{From: from})
	if err != nil { // encoding a number cannot fail
		return nil
	}
	states, _ := callAll(ctx, append([]string{c.cfg.NodeID}, others...), func(ctx context.Context, id string) (s stateAt, err error) {
		if id == c.cfg.NodeID {
			return c.stateFrom(ctx, from), nil
		}
		b, err := m.Compare(ctx, id, body)
		if err == nil {
			err = json.Unmarshal(b, &s)
		}
		return s, err
	})
	return states
}

// callAll calls f concurrently for each node. It returns the successful results and the joined errors.
func callAll[T any](ctx context.Context, nodes []string, f func(context.Context, string) (T, error)) (map[string]T, error) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	var errs []error
	out := map[string]T{}
	for _, id := range nodes {
		wg.Go(func() {
			answer, err := f(ctx, id)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs = append(errs, fmt.Errorf("node %s: %w", id, err))
				return
			}
			out[id] = answer
		})
	}
	wg.Wait()
	return out, errors.Join(errs...)
}

// stateFrom returns the hash of this node's state at index, or of its current state if the wait for index times out.
func (c *Comparison) stateFrom(ctx context.Context, index uint64) stateAt {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Wait)
	defer cancel()
	v := c.cfg.FSM.From(ctx, index)
	c.hashing.Lock()
	defer c.hashing.Unlock()
	if of := weak.Make(v); c.hashed != of {
		begun := time.Now()
		c.hashed, c.state = of, stateAt{Index: v.Index, Hash: state.Digest(v), Version: c.cfg.Version}
		c.took = time.Since(begun)
	}
	return c.state
}

// updateQuarantine quarantines this node or lifts its quarantine. It uses the hash that this node computed itself,
// because the node lists in the result may refer to an earlier member with the same id.
func (c *Comparison) updateQuarantine(result Compared) error {
	if result.Majority == nil {
		return nil
	}
	c.hashing.Lock()
	defer c.hashing.Unlock()
	switch {
	case c.state.Hash == "" || c.state.Index != result.Index:
		return nil
	case c.state.Hash == result.Majority.Hash:
		return c.cfg.Quarantine(0)
	case result.Majority.contradicts(c.state):
		return c.cfg.Quarantine(result.Index)
	}
	return nil
}

// recordResult stores the result of a comparison, and logs when the set of diverged nodes changes.
func (c *Comparison) recordResult(result Compared) {
	if err := c.updateQuarantine(result); err != nil {
		c.cfg.Logger.Error("could not store the result of the state comparison; will retry at the next comparison", "error", err)
	}
	c.mu.Lock()
	before := c.last
	c.last = result
	c.mu.Unlock()
	names := func(x Compared) []string { return slices.Sorted(maps.Keys(x.Different)) }
	switch {
	case slices.Equal(names(before), names(result)):
	case len(result.Different) > 0:
		c.cfg.Logger.Error("replicated state has diverged: some nodes have a different configuration from the rest of the cluster",
			"nodes", names(result), "index", result.Different[names(result)[0]], "same_state", result.Same,
			"fix", "lbctl status prints the command that repairs each node")
	default:
		c.cfg.Logger.Info("all nodes have the same state again", "index", result.Index)
	}
}
