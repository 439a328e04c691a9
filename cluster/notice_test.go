package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/internal/bubble"
)

// leaderSide is a notifier in term 2 whose one follower has the entries up to 5, committed up to 3.
type leaderSide struct {
	*notifier
	term, index uint64
	sent        []string
	refuses     bool
	fails       error
}

func newLeaderSide() *leaderSide {
	l := &leaderSide{term: 2, index: 3}
	l.notifier = &notifier{
		followers: map[raft.ServerID]*replica{},
		spawn:     func(f func()) bool { go f(); return true },
		committed: func(term uint64, _ raft.ServerID) uint64 { return map[uint64]uint64{l.term: l.index}[term] },
		send: func(_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
			l.sent = append(l.sent, fmt.Sprintf("%d after %d/%d, commit %d", len(req.Entries), req.PrevLogEntry, req.PrevLogTerm, req.LeaderCommitIndex))
			resp.Success = !l.refuses
			return l.fails
		},
	}
	l.acknowledged("b", "", appendOf(2, 4, 5))
	return l
}

func appendOf(term, from, to uint64) raft.AppendEntriesRequest {
	req := raft.AppendEntriesRequest{Term: term, PrevLogEntry: from - 1, LeaderCommitIndex: 3}
	for i := from; i <= to; i++ {
		req.Entries = append(req.Entries, &raft.Log{Index: i, Term: term})
	}
	return req
}

func TestNotifier_sends(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		do   func(*leaderSide)
		want []string
	}{
		"no news":                  {func(l *leaderSide) { l.commit() }, nil},
		"a commit, once":           {func(l *leaderSide) { l.index = 4; l.commit(); l.commit() }, []string{"0 after 5/2, commit 4"}},
		"no more than it has":      {func(l *leaderSide) { l.index = 9; l.commit() }, []string{"0 after 5/2, commit 5"}},
		"a follower that is late":  {func(l *leaderSide) { l.index = 9; l.acknowledged("b", "", appendOf(2, 6, 7)) }, []string{"0 after 7/2, commit 7"}},
		"a later leader's commit":  {func(l *leaderSide) { l.term, l.index = 3, 5; l.commit() }, nil},
		"new entries":              {func(l *leaderSide) { l.storing(appendOf(2, 6, 7).Entries) }, []string{"2 after 5/2, commit 3"}},
		"entries behind a gap":     {func(l *leaderSide) { l.storing(appendOf(2, 7, 7).Entries) }, nil},
		"entries of another term":  {func(l *leaderSide) { l.storing(appendOf(3, 6, 7).Entries) }, nil},
		"entries, as a follower":   {func(l *leaderSide) { l.term = 3; l.storing(appendOf(2, 6, 7).Entries) }, nil},
		"a change of who is there": {func(l *leaderSide) { l.storing([]*raft.Log{{Index: 6, Term: 2, Type: raft.LogConfiguration}}) }, nil},
	} {
		bubble.Test(t, func(t *testing.T) {
			l := newLeaderSide()
			c.do(l)
			if synctest.Wait(); !slices.Equal(l.sent, c.want) {
				t.Errorf("%s: sent %q, want %q", name, l.sent, c.want)
			}
		})
	}
}

// Raft must never take an entry for stored that the follower has not accepted.
func TestNotifier_sentEarly(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		req     raft.AppendEntriesRequest
		refuses bool
		fails   error
		want    int
	}{
		"the same":     {req: appendOf(2, 6, 7), want: 2},
		"more":         {req: appendOf(2, 6, 9), want: 2},
		"fewer":        {req: appendOf(2, 6, 6), want: 1},
		"others":       {req: appendOf(2, 7, 8)},
		"another term": {req: appendOf(4, 6, 7)},
		"refused":      {req: appendOf(2, 6, 7), refuses: true},
		"lost":         {req: appendOf(2, 6, 7), fails: errors.New("timeout")},
	} {
		bubble.Test(t, func(t *testing.T) {
			l, got := newLeaderSide(), 0
			l.refuses, l.fails = c.refuses, c.fails
			l.storing(appendOf(2, 6, 7).Entries)
			if l.sentEarly("b", &c.req, new(raft.AppendEntriesResponse)) {
				got = len(c.req.Entries)
			}
			if got != c.want {
				t.Errorf("%s: %d entries count as accepted, want %d", name, got, c.want)
			}
		})
	}
}

// A follower that still writes hears of the commit already, and again if that notice has overtaken the entries.
func TestNotifier_beforeAcknowledgement(t *testing.T) {
	t.Parallel()
	const entries, notice = "2 after 5/2, commit 3", "0 after 7/2, commit 7"
	for overtakes, want := range map[bool][]string{false: {entries, notice}, true: {entries, notice, "0 after 5/2, commit 5", notice}} {
		bubble.Test(t, func(t *testing.T) {
			l := newLeaderSide()
			l.storing(appendOf(2, 6, 7).Entries)
			synctest.Wait()
			l.index, l.refuses = 9, overtakes
			l.commit()
			synctest.Wait()
			l.acknowledged("b", "", appendOf(2, 6, 7))
			if synctest.Wait(); !slices.Equal(l.sent, want) {
				t.Errorf("overtakes %v: sent %q, want %q", overtakes, l.sent, want)
			}
		})
	}
}
