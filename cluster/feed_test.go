package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/transport"
)

func sampleRequest() *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raftProtocol, ID: []byte("a"), Addr: []byte("h:1")},
		Term:      2, PrevLogEntry: 5, PrevLogTerm: 1, LeaderCommitIndex: 3,
		Entries: []*raft.Log{
			{Index: 6, Term: 2, Data: []byte("x"), AppendedAt: time.Unix(0, 9)},
			{Index: 7, Term: 2, Type: raft.LogBarrier, Data: []byte{}, Extensions: []byte("e")},
		},
	}
}

// sampleWire is an encoded replication request, in the wire format that other versions of lbnode expect on a feed
// connection.
const sampleWire = "\x00\x00\x00\x50" + "\x00\x00\x00\x00\x00\x00\x00\x02" + "\x00\x00\x00\x00\x00\x00\x00\x05" + "\x00\x00\x00\x00\x00\x00\x00\x01" + "\x00\x00\x00\x00\x00\x00\x00\x03" +
	"\x01a\x03h:1" +
	"\x14" + "\x00\x00\x00\x00\x00\x00\x00\x02" + "\x00\x00\x00\x00\x00\x00\x00\x09" + "\x00\x01x\x00" +
	"\x14" + "\x00\x00\x00\x00\x00\x00\x00\x02" + "\x00\x00\x00\x00\x00\x00\x00\x00" + "\x04\x00\x01e"

func TestFeed_wire(t *testing.T) {
	t.Parallel()
	if got := appendRequest(nil, sampleRequest()); string(got) != sampleWire {
		t.Errorf("appendRequest() = %q, want %q", got, sampleWire)
	}
	got, err := readRequest(bytes.NewBufferString(sampleWire))
	if diff := cmp.Diff(sampleRequest(), got); err != nil || diff != "" {
		t.Errorf("readRequest() = %v:\n%s", err, diff)
	}
	for n := range len(sampleWire) {
		if _, err := readRequest(bytes.NewBufferString(sampleWire[:n])); err == nil {
			t.Errorf("readRequest() takes the first %d bytes", n)
		}
	}
}

func FuzzReadRequest(f *testing.F) {
	f.Add([]byte(sampleWire))
	f.Add([]byte("\xff\xff\xff\xff"))
	f.Add([]byte("\x00\x00\x00\x28" + sampleWire[4:42] + "\x01\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		req, err := readRequest(bytes.NewReader(b))
		if err != nil {
			return
		}
		again, err := readRequest(bytes.NewReader(appendRequest(nil, req)))
		if diff := cmp.Diff(req, again); err != nil || diff != "" {
			t.Errorf("written and read again: %v\n%s", err, diff)
		}
	})
}

// The leader's extra replication channel (feed) returns the follower's responses in order, whether it uses a dedicated
// connection or Raft's transport. Requests that only update the commit index get no response.
func TestFeed_answers(t *testing.T) {
	t.Parallel()
	for _, takesFeed := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var work sync.WaitGroup
			defer work.Wait()
			f, follower := newFeed(t.Context(), time.Second), &inbox{out: make(chan raft.RPC), raft: func() *raft.Raft { return nil }, done: t.Context().Done()}
			defer f.cancel()
			route := feedRoute{dial: func() (net.Conn, error) { return nil, io.EOF }}
			route.call = func(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
				answer := make(chan raft.RPCResponse, 1)
				follower.deliver(raft.RPC{Command: req, RespChan: answer})
				a := <-answer
				*resp = *a.Response.(*raft.AppendEntriesResponse)
				return a.Error
			}
			if takesFeed {
				ours, theirs := net.Pipe()
				route.dial, route.call = func() (net.Conn, error) { return ours, nil }, nil
				work.Go(func() { follower.serveFeed(theirs) })
			}
			work.Go(func() { f.run(route) })
			synctest.Wait()
			for i, c := range []struct {
				success bool
				err     error
			}{{true, nil}, {false, nil}, {true, nil}, {true, errors.New("no")}} {
				entries, notice := &feedRequest{req: appendOf(2, 6, 7), stored: make(chan bool, 1)}, &feedRequest{req: raft.AppendEntriesRequest{Term: 2}}
				if !f.post(notice) || !f.post(entries) {
					t.Fatalf("feed %v, request %d: not taken", takesFeed, i)
				}
				(<-follower.out).RespChan <- raft.RPCResponse{Response: &raft.AppendEntriesResponse{Success: !c.success}}
				(<-follower.out).RespChan <- raft.RPCResponse{Response: &raft.AppendEntriesResponse{Success: c.success}, Error: c.err}
				if got, want := f.awaitAck(entries), c.success && c.err == nil; got != want {
					t.Errorf("feed %v, request %d: stored = %v, want %v", takesFeed, i, got, want)
				}
			}
		})
	}
}

// The leader sends log entries before Raft does, and may never read the response, because Raft may batch the entries
// differently. An unread response must not be mistaken for the response to a later request.
func TestFeed_answersThatNobodyAskedFor(t *testing.T) {
	t.Parallel()
	for answers, want := range map[string]bool{"\x01\x00": false, "\x00\x01": true, "\x01": false} {
		synctest.Test(t, func(t *testing.T) {
			ours, theirs := net.Pipe()
			go io.Copy(io.Discard, theirs)
			go io.WriteString(theirs, answers)
			f := newFeed(t.Context(), time.Second)
			defer f.cancel()
			first, second := &feedRequest{stored: make(chan bool, 1)}, &feedRequest{stored: make(chan bool, 1)}
			f.post(first)
			f.post(second)
			go f.run(feedRoute{dial: func() (net.Conn, error) { return ours, nil }})
			synctest.Wait()
			if got := f.awaitAck(second); got != want || f.awaitAck(first) {
				t.Errorf("answers %q: stored(second) = %v, want %v, and no answer for the first afterwards", answers, got, want)
			}
		})
	}
}

func TestFeed_endsWithSilentFollower(t *testing.T) {
	t.Parallel()
	for name, reads := range map[string]bool{"reads nothing": false, "answers nothing": true} {
		synctest.Test(t, func(t *testing.T) {
			ours, theirs := net.Pipe()
			if reads {
				go io.Copy(io.Discard, theirs)
			}
			f, began := newFeed(t.Context(), time.Second), time.Now()
			entries := &feedRequest{req: appendOf(2, 6, 7), stored: make(chan bool, 1)}
			f.post(entries)
			go f.run(feedRoute{dial: func() (net.Conn, error) { return ours, nil }})
			if synctest.Wait(); f.awaitAck(entries) {
				t.Errorf("%s: the entries count as stored", name)
			}
			if synctest.Wait(); time.Since(began) != time.Second || f.post(&feedRequest{}) {
				t.Errorf("%s: the feed has ended after %v, or not at all; want 1s", name, time.Since(began))
			}
		})
	}
}

func TestFeed_endFreesWhoWaitsForAnAnswer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe() // nothing reads from the pipe, so writes block
		defer theirs.Close()
		f, entries, began := newFeed(t.Context(), time.Minute), &feedRequest{stored: make(chan bool, 1)}, time.Now()
		f.post(entries)
		go f.run(feedRoute{dial: func() (net.Conn, error) { return ours, nil }})
		synctest.Wait()
		time.AfterFunc(time.Second, f.cancel)
		if stored := f.awaitAck(entries); stored || time.Since(began) != time.Second {
			t.Errorf("stored() = %v after %v, want false after 1s", stored, time.Since(began))
		}
	})
}

// The leader tells followers about a new commit index immediately. Timing.Commit is set to an hour, so that Raft's own
// periodic update cannot make the test pass.
func TestFeed_tellsOfCommits(t *testing.T) {
	var all []*member // not parallel, because the test needs a stable leader
	for _, id := range []string{"a", "b"} {
		cfg := testConfig(t, id)
		if cfg.Timing.Commit = time.Hour; id != "a" {
			cfg.Join = []string{all[0].Advertise()}
		}
		all = append(all, start(t, cfg))
		all[len(all)-1].waitJoined()
	}
	waitVoters(t, all, "a", "b")
	leader := leaderOf(t, all)
	follower := others(all, leader)[0]
	told := func() bool {
		index := leader.propose("x")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		return follower.WaitApplied(ctx, index) == nil
	}
	eventually(t, "the follower is told on a feed", func() bool { return told() && follower.feeds() == 1 })

	layer := follower.layer.Load()
	layer.feeds.Close()
	layer.drop(raft.ServerID(leader.ID()))
	eventually(t, "a follower that takes no feed is told", func() bool { return told() && follower.feeds() == 0 })
}

// feeds returns the number of extra replication connections (feeds) that are open on the node.
func (m *member) feeds() (n int) {
	layer := m.layer.Load()
	layer.mu.Lock()
	defer layer.mu.Unlock()
	for c := range layer.conns {
		if c.Conn.(*transport.Conn).ConnectionState().NegotiatedProtocol == transport.ProtoFeed {
			n++
		}
	}
	return n
}

func TestPreparer_hearsOfEntriesOnEveryNode(t *testing.T) {
	all := three(t) // not parallel, because the test needs a stable leader
	leader := leaderOf(t, all)
	for _, m := range all {
		eventually(t, m.ID()+" has prepared a command", func() bool { return leader.propose("x") <= m.fsm.prepared.Load()+1 })
	}
}
