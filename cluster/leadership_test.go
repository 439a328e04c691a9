package cluster

import (
	"fmt"
	"sync"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// Raft stands still while nobody takes what it tells of leadership. A leader's own work may hang for long, and leadership
// come and go meanwhile: Raft must not notice.
func TestLeadership_workHangs(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	cfg := testConfig(t, "a")
	cfg.InitCommand = nil // so that b finds it missing whenever it leads
	a := start(t, cfg)
	a.waitJoined()

	cfg = testConfig(t, "b")
	cfg.Join = []string{a.Advertise()}
	hangs, release := make(chan struct{}), make(chan struct{})
	begin, end := sync.OnceFunc(func() { close(hangs) }), sync.OnceFunc(func() { close(release) })
	cfg.InitCommand = func(string) []byte {
		begin()
		<-release
		return []byte("init")
	}
	b := start(t, cfg)
	t.Cleanup(end) // else the node would never stop
	all := []*member{a, b}
	waitVoters(t, all, "a", "b")

	b.takeOver(a)
	eventually(t, "b is at its first work as the leader", func() bool {
		select {
		case <-hangs:
			return true
		default:
			return false
		}
	})
	for range cap(b.lead.notify) { // each round tells b twice
		a.takeOver(b)
		b.takeOver(a)
	}
	end()
	b.propose("after it all")
	sameState(t, all)
}

// takeOver makes m lead instead of from, without a look at whether that is at work.
func (m *member) takeOver(from *member) {
	m.t.Helper()
	eventually(m.t, fmt.Sprintf("leadership moves from %s to %s", from.ID(), m.ID()), func() bool {
		if target, ok := from.server(m.ID()); ok && !m.IsLeader() {
			_ = from.tryTransfer(m.t.Context(), target) // refused while an election goes on
		}
		return m.IsLeader() && !from.IsLeader()
	})
}
