package cluster

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
)

// scriptedPeer sends Raft's requests to one node, as another member would.
type scriptedPeer struct {
	t     *testing.T
	trans *raft.NetworkTransport
	to    raft.ServerAddress
}

// dialOnly is a raft.StreamLayer that dials through a node's own layer. Its listener is never used.
type dialOnly struct {
	net.Listener
	layer *streamLayer
}

func (d dialOnly) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return d.layer.Dial(to, timeout)
}

func newScriptedPeer(t *testing.T, m *member) *scriptedPeer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	trans := raft.NewNetworkTransport(dialOnly{l, m.layer.Load()}, 0, testTimeout, io.Discard)
	t.Cleanup(func() { must(t, trans.Close()) })
	return &scriptedPeer{t: t, trans: trans, to: raft.ServerAddress(m.Advertise())}
}

func (p *scriptedPeer) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raftProtocol, ID: []byte("peer"), Addr: []byte(p.trans.LocalAddr())}
}

// elect makes the target node start an election.
func (p *scriptedPeer) elect() {
	p.t.Helper()
	must(p.t, p.trans.TimeoutNow("", p.to, &raft.TimeoutNowRequest{RPCHeader: p.header()}, &raft.TimeoutNowResponse{}))
}

// send sends an AppendEntries request to the node under test and reports whether it was accepted. A request with only a
// term is a heartbeat.
func (p *scriptedPeer) send(req raft.AppendEntriesRequest) bool {
	var resp raft.AppendEntriesResponse
	req.RPCHeader = p.header()
	if err := p.trans.AppendEntries("", p.to, &req, &resp); err != nil {
		p.t.Error(err)
	}
	return resp.Success
}

// withoutTimers returns a configuration in which no timer wakes Raft's main loop.
func withoutTimers(t *testing.T, id string) Config {
	cfg := testConfig(t, id)
	cfg.Timing.Heartbeat, cfg.Timing.Election, cfg.Timing.Lease = time.Hour, time.Hour, time.Hour
	return cfg
}

// A leader that receives a heartbeat from a newer leader must reject its next command, so that the command cannot take
// the place of the new leader's log entry.
func TestHeartbeat_deposesLeader(t *testing.T) {
	t.Parallel()
	a := start(t, withoutTimers(t, "a"))
	peer, r := newScriptedPeer(t, a), a.raft.Load()
	peer.elect()
	last, term := a.propose("before"), r.CurrentTerm()

	if !peer.send(raft.AppendEntriesRequest{Term: term + 1}) {
		t.Fatal("the new leader's heartbeat was rejected")
	}
	if err := r.Apply([]byte("ghost"), 0).Error(); !errors.Is(err, raft.ErrNotLeader) {
		t.Errorf("Apply on the deposed leader = %v, want %v", err, raft.ErrNotLeader)
	}
	if !peer.send(raft.AppendEntriesRequest{
		Term: term + 1, PrevLogEntry: last, PrevLogTerm: term, LeaderCommitIndex: last + 1,
		Entries: []*raft.Log{{Index: last + 1, Term: term + 1, Data: []byte("acknowledged")}},
	}) {
		t.Fatal("the new leader's entry was rejected")
	}
	must(t, a.WaitApplied(t.Context(), last+1))
	if diff := cmp.Diff([]string{"before", "acknowledged"}, a.fsm.list()[1:]); diff != "" {
		t.Errorf("the state of the deposed leader (-want +got):\n%s", diff)
	}
}

// A follower that waits for its disk still responds to its leader, which would otherwise step down.
func TestHeartbeat_followerWaitsForDisk(t *testing.T) {
	t.Parallel()
	a, fault := withFaults(t, withoutTimers(t, "a"))
	a.start()
	peer := newScriptedPeer(t, a)
	const term = 5
	peer.send(raft.AppendEntriesRequest{Term: term})

	writing, release := make(chan struct{}), make(chan struct{})
	fault <- func() error { close(writing); <-release; return nil }
	var write sync.WaitGroup
	write.Go(func() {
		peer.send(raft.AppendEntriesRequest{Term: term, PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 2, Term: term}}})
	})
	<-writing
	for i := range 5 { // more heartbeats than the inbox can queue
		if !peer.send(raft.AppendEntriesRequest{Term: term}) {
			t.Errorf("heartbeat %d was not accepted", i)
		}
	}
	close(release)
	write.Wait()

	if peer.send(raft.AppendEntriesRequest{Term: term - 1}) {
		t.Error("a heartbeat of an earlier term was accepted")
	}
	since := time.Now()
	eventually(t, "a heartbeat reaches Raft", func() bool {
		return peer.send(raft.AppendEntriesRequest{Term: term}) && a.raft.Load().LastContact().After(since)
	})
}

// A deposed leader must not send an AppendEntries request, because the request may mix its own entries with those that
// the new leader has since written to its log.
func TestAppendEntries_deposed(t *testing.T) {
	t.Parallel()
	a := start(t, withoutTimers(t, "a")) // node a is still in term 1
	trans := &raftTransport{
		NetworkTransport: newScriptedPeer(t, a).trans, alive: map[raft.ServerID]chan struct{}{},
		deposed: func(term uint64) bool { return term < 3 }, paused: a.paused,
	}
	mixed := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raftProtocol}, Term: 2, PrevLogEntry: 1, PrevLogTerm: 1,
		Entries: []*raft.Log{{Index: 2, Term: 2}, {Index: 3, Term: 3}},
	}
	err := trans.AppendEntries("a", raft.ServerAddress(a.Advertise()), mixed, &raft.AppendEntriesResponse{})
	if last := a.raft.Load().LastIndex(); !errors.Is(err, raft.ErrLeadershipLost) || last != 1 {
		t.Errorf("AppendEntries = %v, and the follower's log ends at %d; want %v and 1", err, last, raft.ErrLeadershipLost)
	}
}

// Only the non-voters of a large cluster get fewer heartbeats.
func TestHeartbeatDelay(t *testing.T) {
	servers := []raft.Server{{ID: "voter", Suffrage: raft.Voter}, {ID: "non-voter", Suffrage: raft.Nonvoter}}
	servers = append(servers, make([]raft.Server, meshSize)...)
	for _, tc := range []struct {
		members int
		id      raft.ServerID
		want    time.Duration
	}{
		{meshSize + 1, "non-voter", 100 * time.Millisecond},
		{meshSize + 1, "voter", 0},
		{meshSize + 1, "removed", 0},
		{meshSize, "non-voter", 0},
	} {
		if got := heartbeatDelay(servers[:tc.members], tc.id, 400*time.Millisecond); got != tc.want {
			t.Errorf("delay for %s among %d members = %s, want %s", tc.id, tc.members, got, tc.want)
		}
	}
}

// slowStore delays every write of the log, the term and the vote.
type slowStore struct {
	disk.Backend
	delay *atomic.Int64
}

func (s slowStore) wait() { <-time.After(time.Duration(s.delay.Load())) }

func (s slowStore) StoreLogs(logs []*raft.Log) error { s.wait(); return s.Backend.StoreLogs(logs) }
func (s slowStore) Set(key, val []byte) error        { s.wait(); return s.Backend.Set(key, val) }

func (s slowStore) SetUint64(key []byte, val uint64) error {
	s.wait()
	return s.Backend.SetUint64(key, val)
}

// threeWithSlowDisks starts three voters whose disk writes are slowed down by delay.
func threeWithSlowDisks(t *testing.T, delay *atomic.Int64) (all []*member) {
	t.Helper()
	for _, id := range []string{"a", "b", "c"} {
		m := &member{t: t, cfg: testConfig(t, id), fsm: &listFSM{}}
		if m.cfg.FSM, m.cfg.Logger = m.fsm, slog.New(slog.DiscardHandler); len(all) > 0 {
			m.cfg.Join = []string{all[0].Advertise()}
		}
		var err error
		m.Node, err = newNode(m.cfg, func(s disk.Backend) disk.Backend { return slowStore{s, delay} })
		must(t, err)
		t.Cleanup(m.kill)
		m.start()
		m.waitJoined()
		all = append(all, m)
	}
	waitVoters(t, all, "a", "b", "c")
	return all
}

// TestSoak_slowDisks measures how slow disks affect elections.
func TestSoak_slowDisks(t *testing.T) {
	if os.Getenv("SOAK_SECONDS") == "" {
		t.Skip("part of make soak")
	}
	for _, ms := range []time.Duration{0, 50, 100, 200, 400, 1000} {
		t.Run((ms * time.Millisecond).String(), func(t *testing.T) {
			t.Parallel()
			var delay atomic.Int64
			all := threeWithSlowDisks(t, &delay)
			delay.Store(int64(ms * time.Millisecond))
			writes, lost := writeFor(t, all, 20*time.Second)
			t.Logf("in 20 s: %d writes, leader lost %d times", writes, lost)
			delay.Store(0)
			all[0].propose("last")
			sameState(t, all)

			var gaps []time.Duration
			for range 5 {
				gaps = append(gaps, failOver(t, ms*time.Millisecond))
			}
			slices.Sort(gaps)
			t.Logf("from the leader's death to the next leader (at most %v): %v", failOverLimit, gaps)
		})
	}
}

// writeFor writes commands sequentially for the given time. It counts the acknowledged writes and how often leadership
// was lost.
func writeFor(t *testing.T, all []*member, length time.Duration) (writes, lost int) {
	for end := time.Now().Add(length); time.Now().Before(end); {
		i := slices.IndexFunc(all, (*member).IsLeader)
		if i < 0 {
			sleep(t.Context(), 5*time.Millisecond)
			continue
		}
		for r := all[i].raft.Load(); time.Now().Before(end); writes++ {
			if r.Apply(fmt.Append(nil, writes), 0).Error() != nil {
				lost++
				break
			}
			sleep(t.Context(), 10*time.Millisecond)
		}
	}
	return writes, lost
}

const failOverLimit = 40 * time.Second

// failOver kills the leader of a new cluster and returns the time until another node accepts writes.
func failOver(t *testing.T, slowBy time.Duration) time.Duration {
	var delay atomic.Int64
	all := threeWithSlowDisks(t, &delay)
	leader := leaderOf(t, all)
	leader.propose("before")
	sameState(t, all)
	delay.Store(int64(slowBy))
	begun := time.Now()
	leader.kill()
	for time.Since(begun) < failOverLimit && !slices.ContainsFunc(all, func(m *member) bool { return m.lead.established() }) {
		sleep(t.Context(), 5*time.Millisecond)
	}
	gap := min(time.Since(begun), failOverLimit).Round(10 * time.Millisecond)
	delay.Store(0)
	for _, m := range all {
		m.kill()
	}
	return gap
}
