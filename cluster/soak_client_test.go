package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/linear"
)

// soakClient sends sequential requests to random nodes.
type soakClient struct {
	c       *soakCluster
	h       *linear.History
	number  int
	rng     *rand.Rand
	values  *atomic.Int64
	epoch   *atomic.Int64
	seen    map[string]seenValue // last value seen, by register
	patient time.Duration        // timeout for one request
}

// seenValue is the last value that a client saw in a register, used for its next compare-and-set.
type seenValue struct {
	value int
	index uint64
}

func (c *soakClient) run(stop <-chan struct{}) {
	for i := 0; ; i++ {
		select {
		case <-stop:
			return
		case <-time.After(time.Duration(1+c.rng.IntN(10)) * time.Millisecond):
		}
		nodes := c.c.alive()
		if len(nodes) == 0 {
			continue
		}
		// Switch to new registers (the keys under test) regularly, because the cost of the linearizability check grows
		// with the number of operations per register.
		register := fmt.Sprintf("r%d-%d", c.rng.IntN(3), c.epoch.Load())
		switch c.rng.IntN(4) {
		case 0, 1:
			c.read(nodes[c.rng.IntN(len(nodes))], register, []linear.Level{linear.Linearizable, linear.Leader}[c.rng.IntN(2)])
		case 2:
			c.write(nodes, register, linear.Op{Kind: linear.Write}, i)
		case 3:
			old := c.seen[register]
			c.write(nodes, register, linear.Op{Kind: linear.CAS, Old: old.value}, i)
		}
	}
}

// read reads a register on node n at the given consistency level.
func (c *soakClient) read(n *soakNode, register string, level linear.Level) {
	ctx, cancel := context.WithTimeout(c.c.t.Context(), c.patient)
	defer cancel()
	op := linear.Op{Client: c.number, Register: register, Kind: linear.Read, Level: level, Outcome: linear.Done, Call: c.h.Now()}
	ask := n.ReadIndex
	if level == linear.Leader {
		ask = n.LeaderIndex
	}
	index, err := ask(ctx)
	if err == nil {
		err = n.WaitApplied(ctx, index)
	}
	if err != nil {
		return // a failed read is left out of the history for the linearizability check
	}
	got := valueOf(n.store.View(), register)
	op.Got, op.Return = got.value, c.h.Now()
	c.seen[register] = got
	c.h.Add(op)
}

func valueOf(v *state.View, register string) (got seenValue) {
	if b, ok := v.Backend(register); ok && len(b.Tags) == 1 {
		got.index = b.ModifyIndex
		got.value, _ = strconv.Atoi(b.Tags[0])
	}
	return got
}

// write performs a write or a compare-and-set. While the outcome is unknown, it retries with the same request ID.
func (c *soakClient) write(nodes []*soakNode, register string, op linear.Op, i int) {
	op.Client, op.Register, op.New = c.number, register, int(c.values.Add(1))
	value, err := json.Marshal(map[string]any{"address": "192.0.2.1:80", "tags": []string{strconv.Itoa(op.New)}})
	must(c.c.t, err)
	change := state.Op{Verb: state.VerbPut, Kind: state.KindBackend, ID: register, Value: value}
	if op.Kind == linear.CAS {
		if change.IfMatch = c.seen[register].index; change.IfMatch == 0 {
			change.Verb = state.VerbCreate
		}
	}
	cmd := state.Command{Type: state.TypeTxn, RequestID: fmt.Sprintf("c%d-%d", c.number, i), Ops: []state.Op{change}}
	op.Call = c.h.Now()
	tried := false // set once an attempt may have taken effect
	for range 3 {
		ctx, cancel := context.WithTimeout(c.c.t.Context(), c.patient)
		res, err := nodes[c.rng.IntN(len(nodes))].store.Do(ctx, cmd)
		cancel()
		var refusal *state.Refusal
		switch {
		case err == nil:
			op.OK, op.Outcome, op.Return = true, linear.Done, c.h.Now()
			c.seen[register] = seenValue{op.New, res.Index}
			c.h.Add(op)
			return
		case errors.As(err, &refusal) && op.Kind == linear.CAS && (refusal.Code == state.CodeMismatch || refusal.Code == state.CodeExists):
			op.Outcome, op.Return = linear.Done, c.h.Now()
			c.h.Add(op)
			return
		case errors.As(err, &refusal):
			c.c.t.Errorf("%s: %v", op, refusal)
			return
		case !errors.Is(err, state.ErrNoLeader) || errors.Is(err, state.ErrOutcomeUnknown):
			tried = true
		}
		if !tried {
			return // the write had no effect
		}
	}
	op.Outcome = linear.Unknown
	c.h.Add(op)
}

// staleReads continuously reads each node's local state. These reads may be stale, but must be monotonic on each node,
// and nodes must agree on the value at each index.
func (c *soakCluster) staleReads(stop <-chan struct{}) (count int) {
	type life struct {
		node     *soakNode
		register string
	}
	last := map[life]uint64{}
	was := map[string]string{} // the value seen for each combination of register and log index
	for {
		select {
		case <-stop:
			return count
		case <-time.After(5 * time.Millisecond):
		}
		for _, n := range c.alive() {
			for b := range n.store.View().Backends() {
				count++
				at := life{n, b.ID}
				if b.ModifyIndex < last[at] {
					c.t.Errorf("%s went back from entry %d to %d of %s", n.cfg.NodeID, last[at], b.ModifyIndex, b.ID)
				}
				last[at] = b.ModifyIndex
				key, now := fmt.Sprintf("%s@%d", b.ID, b.ModifyIndex), fmt.Sprint(b.Tags)
				if before, ok := was[key]; ok && before != now {
					c.t.Errorf("%s shows %s as %s, another node showed %s", n.cfg.NodeID, key, now, before)
				}
				was[key] = now
			}
		}
	}
}
