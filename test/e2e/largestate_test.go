package e2e

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/state/backup"
)

// largeBackup returns a backup of another cluster with the given number of backends and five routes per backend.
func largeBackup(t *testing.T, backends int) []byte {
	t.Helper()
	v := state.NewView()
	var ops []state.Op
	flush := func() {
		next, res := state.Apply(v, v.Index+1, 1, state.Command{Type: state.TypeTxn, At: time.Now().UTC(), Ops: ops})
		if res.Refusal != nil {
			t.Fatal(res.Refusal, res.Refusal.Errors)
		}
		v, ops = next, nil
	}
	put := func(k state.Kind, id, format string, args ...any) {
		ops = append(ops, state.Op{Verb: state.VerbPut, Kind: k, ID: id, Value: fmt.Appendf(nil, format, args...)})
		if len(ops) == 1000 {
			flush()
		}
	}
	v, _ = state.Apply(v, 1, 1, state.Command{Type: state.TypeInit, At: time.Now().UTC(), ClusterID: "another"})
	seeded := rand.New(rand.NewPCG(1, 2)) // random names keep the compression ratio realistic
	for i := range backends {
		pool := fmt.Sprintf("p%d", i%500)
		if i < 500 {
			put(state.KindPool, pool, `{"health":{"type":"none"}}`)
		}
		put(state.KindBackend, fmt.Sprintf("b%d", i), `{"address":"10.%d.%d.%d:80","pool":%q,"tags":["rack-%x"]}`, i>>16, i>>8&255, i&255, pool, seeded.Uint32())
		for r := range 5 {
			put(state.KindRoute, fmt.Sprintf("r%d-%d", i, r), `{"match":{"host":"%x.example.org","path":"/%x"},"backend_pool":%q}`, seeded.Uint64(), seeded.Uint32(), pool)
		}
	}
	flush()
	keyring, err := seal.New(make([]byte, 32))
	if err != nil {
		t.Fatal(err)
	}
	var buf bytes.Buffer
	if err := backup.Write(&buf, backup.Header{Lbnode: "test", Node: "n1", Time: time.Now()}, v, keyring); err != nil {
		t.Fatal(err)
	}
	return buf.Bytes()
}

// A backup much larger than a Raft log entry is restored, and the restore is then undone. Each step is a single change,
// even while other clients write.
func TestSoak_largeState(t *testing.T) {
	soakOnly(t)
	c := newCluster(t, 3)
	backends := c.serve(2)
	for _, n := range c.nodes {
		n.client.Timeout = 3 * time.Minute // the restore takes over 20 s on two idle cores
	}
	raw := largeBackup(t, 10_000)
	traffic := startLoad(t, "/", c.nodes...)
	n := c.followers()[0]

	begun := time.Now()
	a := n.must(200, http.MethodPut, "/snapshot?other_cluster=true", raw, "Content-Type", api.ContentBackup, "Idempotency-Key", "restore")
	var done api.RestoreResult
	a.decode(t, &done)
	t.Logf("a backup of %d bytes with %d objects: restored after %s", len(raw), len(done.Objects), time.Since(begun).Round(time.Millisecond))
	if !done.Applied || len(done.Objects) < 60_500 {
		t.Errorf("%d objects changed, want 60,500 and those that were there", len(done.Objects))
	}
	var again api.RestoreResult
	n.must(200, http.MethodPut, "/snapshot?other_cluster=true", raw, "Content-Type", api.ContentBackup, "Idempotency-Key", "restore").decode(t, &again)
	if again.Index != done.Index {
		t.Errorf("repeated with its key, the restore is change %d, was %d", again.Index, done.Index)
	}
	c.same()

	begun = time.Now()
	c.leader().must(200, http.MethodPost, fmt.Sprintf("/history/%d/rollback?force", done.Index), nil)
	t.Logf("rolled back after %s", time.Since(begun).Round(time.Millisecond))
	eventually(t, 2*time.Minute, "all is as before, and what came with the backup is drained", func() error {
		var list []api.Backend
		if c.nodes[0].read("/backends", &list); len(list) != 2 {
			return fmt.Errorf("%d backends", len(list))
		}
		return nil
	})
	traffic.stop()
	c.reach(backends, c.nodes...)
	c.same()
}
