package cluster

import (
	"io"
	"sync/atomic"
	"time"

	metrics "github.com/armon/go-metrics"
	"github.com/hashicorp/raft"
)

// fsm stands between Raft and the state machine. Raft's own applied index runs
// ahead of the state machine, which does not do for "every node has applied it";
// this one counts what Apply has returned from. It also hears of every committed
// configuration.
type fsm struct {
	raft.FSM
	applied atomic.Uint64
	moved   bell                                        // rings after applied has moved
	onConf  func(index uint64, conf raft.Configuration) // must not block
	// onCommit hears that entries are committed, before they are applied. It must not block.
	onCommit func()

	running atomic.Bool // Raft has started
	refused error       // why the state machine refused the newest snapshot at the start
}

// Restore implements raft.FSM. At the start Raft goes on with an older snapshot if the
// state machine refuses the newest; the log may begin after that, so all are refused then.
func (f *fsm) Restore(r io.ReadCloser) error {
	switch {
	case f.running.Load():
		return f.FSM.Restore(r)
	case f.refused == nil:
		f.refused = f.FSM.Restore(r)
	}
	return f.refused
}

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any {
	f.onCommit()
	resp := f.FSM.Apply(l)
	f.applied.Store(l.Index)
	f.moved.ring()
	return resp
}

// StoreConfiguration implements raft.ConfigurationStore.
func (f *fsm) StoreConfiguration(index uint64, conf raft.Configuration) {
	f.onCommit()
	if cs, ok := f.FSM.(raft.ConfigurationStore); ok {
		cs.StoreConfiguration(index, conf)
	}
	f.applied.Store(index)
	f.moved.ring()
	f.onConf(index, conf)
}

// batchFSM is fsm for a state machine that takes many entries at once.
type batchFSM struct {
	*fsm
	batch raft.BatchingFSM
}

// ApplyBatch implements raft.BatchingFSM.
func (f *batchFSM) ApplyBatch(logs []*raft.Log) []any {
	f.onCommit()
	began := time.Now()
	resp := f.batch.ApplyBatch(logs)
	each := float32(time.Since(began).Seconds()*1000) / float32(len(logs))
	// Raft reports these two only of state machines that take single entries.
	for _, l := range logs {
		if l.Type != raft.LogConfiguration {
			metrics.AddSample([]string{"raft", "fsm", "apply"}, each)
			continue
		}
		began = time.Now()
		f.onConf(l.Index, raft.DecodeConfiguration(l.Data))
		metrics.MeasureSince([]string{"raft", "fsm", "store_config"}, began)
	}
	f.applied.Store(logs[len(logs)-1].Index)
	f.moved.ring()
	return resp
}

// wrap returns what Raft gets to see.
func (f *fsm) wrap() raft.FSM {
	if b, ok := f.FSM.(raft.BatchingFSM); ok {
		return &batchFSM{fsm: f, batch: b}
	}
	return f
}

// Preparer is a state machine that can work on entries before they are committed. Prepare runs beside its other methods.
type Preparer interface{ Prepare([]*raft.Log) }

// startPreparing returns a function by which the state machine hears of entries while they are written. It does not block.
func (n *Node) startPreparing() func([]*raft.Log) {
	p, ok := n.fsm.FSM.(Preparer)
	if !ok {
		return func([]*raft.Log) {}
	}
	next := make(chan []*raft.Log, 1)
	n.spawn(func() {
		for {
			select {
			case logs := <-next:
				p.Prepare(logs)
			case <-n.ctx.Done():
				return
			}
		}
	})
	return func(logs []*raft.Log) {
		select {
		case next <- logs:
		default: // they are applied when they are committed
		}
	}
}
