package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/internal/bubble"
)

// pacedSide is the notifier of leader a, whose followers b to e have the entries up to 5.
func pacedSide(t *testing.T, voters string) *leaderSide {
	t.Helper()
	l := newLeaderSide(t.Context())
	l.voters = func() []string { return strings.Split(voters, "") }
	for _, id := range []raft.ServerID{"c", "d", "e"} {
		l.acknowledged(id, appendOf(2, 4, 5))
	}
	time.Sleep(followerPause)
	return l
}

// acks has followers acknowledge an entry, one after the other.
func (l *leaderSide) acks(ids string, index uint64) {
	for _, id := range ids {
		l.acknowledged(raft.ServerID(id), appendOf(2, index, index))
	}
}

func (l *leaderSide) pausing() (ids string) {
	for _, id := range []raft.ServerID{"b", "c", "d", "e"} {
		if l.followers[id].paused() {
			ids += string(id)
		}
	}
	return ids
}

func TestPace_whoPauses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		voters string
		do     func(*leaderSide)
		want   string
	}{
		"the second of two":         {"abc", func(l *leaderSide) { l.acks("cb", 6) }, "b"},
		"the last two of four":      {"abcde", func(l *leaderSide) { l.acks("ebdc", 6) }, "cd"},
		"four voters need three":    {"abcd", func(l *leaderSide) { l.acks("bcd", 6) }, "d"},
		"who has no vote":           {"abc", func(l *leaderSide) { l.acks("deb", 6) }, "de"},
		"not who is first again":    {"abc", func(l *leaderSide) { l.acks("bc", 6); l.acks("cb", 7) }, "b"},
		"not who has asked":         {"abc", func(l *leaderSide) { l.hurry("c"); l.acks("bc", 6) }, ""},
		"not who asks meanwhile":    {"abc", func(l *leaderSide) { l.acks("bc", 6); l.hurry("c") }, ""},
		"who has asked long ago":    {"abc", func(l *leaderSide) { l.hurry("c"); time.Sleep(hurryFor); l.acks("bc", 6) }, "c"},
		"not for another's old log": {"abc", func(l *leaderSide) { l.acks("b", 6); l.term = 3; l.acknowledged("c", appendOf(3, 6, 6)) }, ""},
		"not without entries":       {"abc", func(l *leaderSide) { l.acknowledged("c", appendOf(2, 6, 5)) }, ""},
	} {
		bubble.Test(t, func(t *testing.T) {
			l := pacedSide(t, c.voters)
			if c.do(l); l.pausing() != c.want {
				t.Errorf("%s: %q pause, want %q", name, l.pausing(), c.want)
			}
		})
	}
}

func TestPace_howLong(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		id    raft.ServerID
		after func(*leaderSide) // a millisecond
		want  time.Duration
	}{
		"needed":        {"b", func(*leaderSide) {}, 0},
		"unknown":       {"x", func(l *leaderSide) { l.hurry("x") }, 0},
		"not needed":    {"c", func(l *leaderSide) { l.hurry("b") }, followerPause},
		"it asks twice": {"c", func(l *leaderSide) { l.hurry("c"); l.hurry("c") }, time.Millisecond},
		"its feed ends": {"c", func(l *leaderSide) { l.unreachable("c") }, time.Millisecond},
	} {
		bubble.Test(t, func(t *testing.T) {
			l := pacedSide(t, "abc")
			l.acks("bc", 6)
			defer time.AfterFunc(time.Millisecond, func() { c.after(l) }).Stop()
			begun := time.Now()
			if l.awaitPause(c.id); time.Since(begun) != c.want {
				t.Errorf("%s: Raft waits for %v, want %v", name, time.Since(begun), c.want)
			}
		})
	}
}

func TestPace_holdsEarlyEntries(t *testing.T) {
	t.Parallel()
	for after, want := range map[time.Duration]int{0: 1, followerPause: 2} {
		bubble.Test(t, func(t *testing.T) {
			l := pacedSide(t, "abc")
			l.acks("bc", 6)
			time.Sleep(after)
			if l.storing(appendOf(2, 7, 7).Entries); len(l.sent()) != want {
				t.Errorf("an entry %v after the last does not go to %d followers", after, want)
			}
		})
	}
}

// pausedThree is a cluster in which one follower pauses for so long. It returns the leader, that follower and the other.
func pausedThree(t *testing.T, length time.Duration) (leader, paused, needed *member) {
	t.Helper()
	all := three(t)
	leader = leaderOf(t, all)
	followers, n := others(all, leader), leader.notices
	n.mu.Lock()
	n.pause = length
	n.mu.Unlock()
	at, tries := -1, 0
	eventually(t, "a follower pauses", func() bool {
		tries++
		leader.propose(fmt.Sprint("until one pauses ", tries))
		n.mu.Lock()
		defer n.mu.Unlock()
		at = slices.IndexFunc(followers, func(m *member) bool {
			f := n.followers[raft.ServerID(m.ID())]
			return f != nil && f.paused()
		})
		return at >= 0
	})
	return leader, followers[at], followers[1-at]
}

// If this fails with another version of Raft, it may not ask for pipelines as it did.
func TestPace_endsWhenTheFollowerIsAsked(t *testing.T) {
	t.Parallel()
	for name, ask := range map[string]func(*testing.T, *member){
		"write": func(_ *testing.T, m *member) { m.propose("through the one that pauses") },
		"batch of writes": func(t *testing.T, m *member) {
			_, addr := m.leader()
			p := newProposal([]byte("in a batch"), time.Now().Add(time.Minute))
			m.forwardBatch(addr, []*proposal{p})
			must(t, p.err)
		},
		"read by the leader's word": func(t *testing.T, m *member) { _, err := m.LeaderIndex(t.Context()); must(t, err) },
		"read":                      func(t *testing.T, m *member) { _, err := m.ReadIndex(t.Context()); must(t, err) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			leader, paused, needed := pausedThree(t, time.Hour)
			term := leader.raft.Load().CurrentTerm()
			for i := range 20 {
				leader.propose(fmt.Sprint("meanwhile ", i))
			}
			eventually(t, "the other follower has all", func() bool { return needed.fsm.has("meanwhile 19") })
			if paused.fsm.has("meanwhile 10") && paused.raft.Load().CurrentTerm() == term {
				t.Error("a follower that pauses has got new entries")
			}
			ask(t, paused)
			eventually(t, "the follower has caught up", func() bool { return paused.fsm.has("meanwhile 19") })
		})
	}
}

func TestPace_neededFollowerDies(t *testing.T) {
	t.Parallel()
	leader, paused, needed := pausedThree(t, 100*time.Millisecond)
	needed.kill()
	for i := range 10 {
		leader.propose(fmt.Sprint("with the other ", i))
	}
	sameState(t, []*member{leader, paused})
}

func TestPace_leaderDies(t *testing.T) {
	t.Parallel()
	leader, paused, needed := pausedThree(t, 100*time.Millisecond)
	leader.propose("on two nodes")
	leader.kill()
	left := []*member{paused, needed}
	leaderOf(t, left).proposeUntil("afterwards")
	if sameState(t, left); !paused.fsm.has("on two nodes") {
		t.Error("an acknowledged write is lost")
	}
}
