package cluster

import (
	"fmt"
	"sync"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// Raft blocks until its leadership notifications are received. It must keep running even if the leader's own work hangs
// while leadership changes repeatedly.
func TestLeadership_workHangs(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	cfg := testConfig(t, "a")
	cfg.InitCommand = nil // keep the log free of commands, so that b calls its InitCommand on every election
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
	t.Cleanup(end) // unblock the test's InitCommand callback, so that the node can stop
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
	for range cap(b.lead.notify) { // overflow the channel: each iteration sends node b two leadership notifications
		a.takeOver(b)
		b.takeOver(a)
	}
	end()
	b.propose("after it all")
	sameState(t, all)
}

// takeOver transfers leadership from the given member to m. It does not wait until m is ready to accept commands.
func (m *member) takeOver(from *member) {
	m.t.Helper()
	eventually(m.t, fmt.Sprintf("leadership moves from %s to %s", from.ID(), m.ID()), func() bool {
		if target, ok := from.server(m.ID()); ok && !m.IsLeader() {
			_ = from.tryTransfer(m.t.Context(), target) // fails while an election is in progress
		}
		return m.IsLeader() && !from.IsLeader()
	})
}
