package fsm

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/state"
)

// TestApplyBatch_asOneByOne checks that applying entries in a batch yields the same views as applying them
// individually. A batch updates copied tree nodes in place, which must not modify any published view.
func TestApplyBatch_asOneByOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		singly, together, want := newFSM(t), newFSM(t), map[uint64]*state.View{}
		var logs []*raft.Log
		for i := range 1200 { // apply more entries than the change history can hold
			c := putBackend(fmt.Sprint("b", i%1100%7), i%1100%50-1) // some commands are rejected and some are retries
			c.RequestID = fmt.Sprint(i % 1100)
			data, err := state.Encode(c)
			if err != nil {
				t.Fatal(err)
			}
			logs = append(logs, &raft.Log{Index: uint64(i + 1), Term: 1, Data: data})
			singly.Apply(logs[i])
			want[logs[i].Index] = singly.View()
		}
		together.ApplyBatch(logs[:100])
		first, amid := together.View(), make(chan *state.View, 1)
		go func() { amid <- together.From(t.Context(), 333) }()
		synctest.Wait()
		together.ApplyBatch(logs[100:])
		for index, v := range map[uint64]*state.View{100: first, 333: <-amid, 1200: together.View()} {
			if v.Index != index || state.Digest(v) != state.Digest(want[index]) {
				t.Errorf("the view for index %d is at %d, and is not what single entries give", index, v.Index)
			}
		}
	})
}
