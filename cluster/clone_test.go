package cluster

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// cloneOf starts a second process from a copy of a follower's data directory, at another address. It returns once all
// other members know the restarted original.
func cloneOf(t *testing.T, all []*member) (original, clone *member, rest []*member) {
	t.Helper()
	original = others(all, leaderOf(t, all))[0]
	rest = others(all, original)
	original.kill()
	dir := filepath.Join(t.TempDir(), "copy")
	must(t, os.CopyFS(dir, os.DirFS(original.cfg.DataDir)))
	original = original.again(nil)
	for _, m := range rest {
		eventually(t, m.ID()+" has polled the original", func() bool {
			p := m.peers.get(original.ID())
			return p.up && p.Claim == original.book.own()
		})
	}
	clone = original.again(func(c *Config) { c.DataDir, c.Addr = dir, testenv.Addr(t) })
	claim := clone.book.own()
	claim.Epoch += 3600
	clone.book.setOwn(claim)
	return original, clone, rest
}

// A member keeps its address while it responds there, even if a copy of it announces another one.
func TestClone_doesNotDisplaceMember(t *testing.T) {
	t.Parallel()
	original, clone, rest := cloneOf(t, three(t))
	id := original.ID()
	eventually(t, "the copy has polled the others", func() bool {
		return clone.peers.get(rest[0].ID()).up && clone.peers.get(rest[1].ID()).up
	})
	for until := time.Now().Add(10 * original.timing.Poll); time.Now().Before(until); time.Sleep(time.Millisecond) {
		for _, m := range rest {
			if m.book.lookup(id) == clone.Advertise() || m.configuredAddr(id) == clone.Advertise() {
				t.Fatalf("%s uses the copy while the original responds", m.ID())
			}
		}
	}

	original.kill()
	for _, m := range rest {
		eventually(t, m.ID()+" follows the move", func() bool { return m.book.lookup(id) == clone.Advertise() })
	}
}

// A new node can take the address of a copy right after the copy stops, even if the copy had replaced the original.
func TestClone_addressIsReused(t *testing.T) {
	t.Parallel()
	if testConfig(t, "a").frozenAddrs {
		t.Skip("needs address updates in Raft's configuration")
	}
	original, clone, rest := cloneOf(t, three(t))
	original.kill()
	eventually(t, "the copy is the member", func() bool { return rest[0].configuredAddr(clone.ID()) == clone.Advertise() })
	original = original.again(nil)
	clone.kill()

	cfg := testConfig(t, "d")
	cfg.Addr, cfg.Join = clone.Advertise(), []string{rest[0].Advertise(), rest[1].Advertise()}
	d := start(t, cfg)
	d.waitJoined()
	waitVoters(t, append(rest, original, d), "a", "b", "c", "d")
}
