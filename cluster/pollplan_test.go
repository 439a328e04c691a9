package cluster

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/gossip"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/test/testenv"
)

func TestPollRound_due(t *testing.T) {
	t.Parallel()
	type peers = map[string]*peer
	for _, tc := range []struct {
		name   string
		change func(r *pollRound, own, leaders peers)
		want   string
	}{
		{"at rest", func(*pollRound, peers, peers) {}, "0 50"},
		{"a voter", func(r *pollRound, _, _ peers) { r.self = "1" }, "0 2 50"},
		{"the leader", func(r *pollRound, _, _ peers) { r.self = "0" }, "all"},
		{"a small cluster", func(r *pollRound, _, _ peers) { r.servers = r.servers[:meshSize] }, "all"},
		{"no leader", func(r *pollRound, _, _ peers) { r.leader = "" }, "0 1 2 50"},
		{"down or full here", func(_ *pollRound, own, _ peers) { own["7"].up, own["8"].Full = false, true }, "0 7 8 50"},
		{"down or full for the leader", func(_ *pollRound, _, l peers) { l["7"].up, l["8"].Full = false, true }, "0 7 8 50"},
		{"gossip knows better", func(r *pollRound, _, _ peers) {
			r.gossip = map[string]gossip.Member{
				"6": {Status: gossip.Alive}, "7": {Status: gossip.Left}, "8": {Status: gossip.Alive, Meta: gossip.Meta{Draining: true}},
			}
		}, "0 7 8 50"},
	} {
		own, leaders := &peerTable{m: peers{}}, &peerTable{m: peers{}}
		r := pollRound{number: 150, self: "9", leader: "0", peer: own.get}
		for i := range 100 {
			id, suffrage := fmt.Sprint(i), raft.Nonvoter
			if i < 3 {
				suffrage = raft.Voter
			}
			r.servers = append(r.servers, raft.Server{ID: raft.ServerID(id), Suffrage: suffrage})
			own.m[id], leaders.m[id] = &peer{up: true}, &peer{up: true, nodeStatus: nodeStatus{Applied: uint64(min(i, 20))}}
		}
		tc.change(&r, own.m, leaders.m)
		o := leaders.overview()
		own.m["0"].Overview = o
		got := strings.Join(r.due(), " ")
		if len(r.due()) == len(r.servers)-1 {
			got = "all"
		}
		if got != tc.want {
			t.Errorf("%s: asks %s, want %s", tc.name, got, tc.want)
		}
		if o.applied("4") != 4 || o.applied("70") != 20 {
			t.Errorf("%s: members 4 and 70 have applied %d and %d, want 4 and 20", tc.name, o.applied("4"), o.applied("70"))
		}
	}
}

func TestStatus_addressesOnlyIfTheyDiffer(t *testing.T) {
	t.Parallel()
	a := single(t, "a")
	for digest, want := range map[uint64]int{0: 1, 7: 1, a.book.digest(): 0} {
		s, err := a.serveStatus(t.Context(), transport.Peer{Identity: transport.Identity{NodeID: "b", ClusterID: a.ClusterID()}}, statusRequest{Digest: digest})
		if err != nil || len(s.Known) != want {
			t.Errorf("digest %d: %d addresses, %v; want %d", digest, len(s.Known), err, want)
		}
	}
}

// A node that has just joined must not report members as dead before it has polled them.
func TestMembers_rightAfterJoin(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "b")
	cfg.Join, cfg.NonVoter, cfg.Timing.Poll = []string{single(t, "a").Advertise()}, true, 2*testTimeout
	b := start(t, cfg)
	b.waitJoined()
	if m := b.Members()[0]; m.Status == "dead" {
		t.Errorf("the leader is shown as %+v", m)
	}
	eventually(t, "b has asked before its next round", func() bool { return b.peers.get("a").up })
}

func TestJoinReason(t *testing.T) {
	t.Parallel()
	reason := func(port int) string {
		return joinReason(fmt.Errorf("read tcp 10.0.0.1:%d->10.0.0.2:7946: connection reset by peer", port))
	}
	if reason(40001) != reason(40002) || !strings.Contains(reason(1), "10.0.0.2:7946") {
		t.Errorf("one failure reads as %q and %q", reason(40001), reason(40002))
	}
}

func TestPollSeeds_oneAtATime(t *testing.T) {
	t.Parallel()
	var dials atomic.Int32
	cfg := testConfig(t, "a")
	cfg.Join = []string{"127.0.0.1:1"}
	cfg.dial = func(ctx context.Context, _ string) (net.Conn, error) {
		dials.Add(1)
		<-ctx.Done()
		return nil, ctx.Err()
	}
	a := prepare(t, cfg)
	for range 20 {
		a.pollSeeds(nil)
	}
	eventually(t, "the question has timed out", func() bool { _, asked := a.peers.seeds.Load(cfg.Join[0]); return !asked })
	if got := dials.Load(); got != 1 {
		t.Errorf("%d connections to an address that does not answer, want 1", got)
	}
}

// A poll of the address that a member has left must not delay the poll of its new address.
func TestPollPeer_memberMoves(t *testing.T) {
	t.Parallel()
	all := three(t)
	old := all[1].Advertise()
	all[0].kill()
	all[1].kill()
	a := all[0].again(func(c *Config) {
		c.Timing.RPC = 2 * testTimeout
		c.dial = func(ctx context.Context, addr string) (net.Conn, error) {
			if addr == old {
				<-t.Context().Done()
				return nil, t.Context().Err()
			}
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	})
	eventually(t, "a polls the old address", func() bool { return a.peers.get("b").inFlight != nil })
	b := all[1].again(func(c *Config) { c.Addr = testenv.Addr(t) })
	eventually(t, "b responds at its new address", func() bool {
		p := a.peers.get("b")
		return p.up && p.Claim.Addr == b.Advertise()
	})
}

func TestPeerTable_replacedPoll(t *testing.T) {
	t.Parallel()
	var p peerTable
	p.begin("b", "old")
	underWay := p.begin("b", "old")
	if underWay == nil || p.begin("b", "new") != nil {
		t.Fatal("want one poll in flight for each address")
	}
	p.end("b", "new", nodeStatus{}, true, time.Now())
	select {
	case <-underWay:
	default:
		t.Error("a caller still waits for the old address")
	}
	if changed := p.end("b", "old", nodeStatus{}, false, time.Now()); changed || !p.get("b").up {
		t.Error("the failure at the old address counts against the member")
	}
}
