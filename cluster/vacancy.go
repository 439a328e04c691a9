package cluster

import (
	"context"
	"errors"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/transport"
)

// A follower waits for one to two heartbeat timeouts before it stands for election, since a silent leader may just
// be slow. When a process ends, however, its system closes its connections at once and refuses new ones. No load does
// that, so nobody has to wait then. A firewall between two nodes may do it, though, and who stands at once is voted for
// even by those who hear the leader. So a majority has to find the same.

// hungUp hears that a connection with a node was closed. It does not block.
func (n *Node) hungUp(id string) {
	if leader, _ := n.leader(); leader != id || id == n.ID() {
		return
	}
	select {
	case n.vacancy <- id:
	default:
	}
}

// watchVacancy has this node stand for election when the leader's process has ended.
func (n *Node) watchVacancy(stand func()) {
	for {
		select {
		case id := <-n.vacancy:
			if !n.quarantined() && n.vacant(id) {
				n.log.Info("the leader's process has ended", "leader", id)
				stand()
			}
		case <-n.ctx.Done():
			return
		}
	}
}

// vacant says whether the leader's process has ended and it is this node's turn to take its place. The voters have
// turns, by name, so that they do not split the votes.
func (n *Node) vacant(leader string) bool {
	turn := n.turn(leader)
	quiet := n.timing.Lease / 4 // a leader that lives has sent a heartbeat by then
	ended := false
	// Whoever gave another voter its vote has had contact, too; who refused it, since that one lacks entries, stands next.
	waits := func() bool { return n.silent(leader, quiet) && n.raft.Load().State() == raft.Follower }
	for tries := 0; !ended && tries < 5 && turn >= 0; tries++ { // an ending process may close its port last
		if pause(n.ctx, quiet); !waits() {
			return false
		}
		ended = n.refused(n.book.lookup(leader), quiet) && n.othersFind(leader, quiet)
	}
	if ended && turn > 0 {
		pause(n.ctx, quiet*time.Duration(turn))
	}
	return ended && waits()
}

// silent says whether this node knows no other leader than that one, and has not heard of any for so long.
func (n *Node) silent(leader string, quiet time.Duration) bool {
	r := n.raft.Load()
	now, _ := n.leader()
	return r != nil && (now == leader || now == "") && r.State() != raft.Leader && time.Since(r.LastContact()) >= quiet
}

type endedRequest struct {
	Leader string        `json:"leader"`
	Quiet  time.Duration `json:"quiet"` // for how long it must not have been heard
}

type endedResponse struct {
	Ended bool `json:"ended"`
}

// othersFind says whether a majority of the voters, with this one, finds that the leader's process has ended.
func (n *Node) othersFind(leader string, quiet time.Duration) bool {
	ctx, cancel := context.WithTimeout(n.ctx, n.timing.Heartbeat) // then there is an election anyway
	defer cancel()
	agree, voters := n.majority(ctx, func(ctx context.Context, id string) bool {
		if id == leader {
			return false
		}
		resp, err := callJSON[endedResponse](ctx, n.mux, n.book.lookup(id), methodEnded, endedRequest{leader, quiet})
		return err == nil && resp.Ended
	})
	return agree > voters/2
}

func (n *Node) serveEnded(_ context.Context, _ transport.Peer, req endedRequest) (endedResponse, error) {
	return endedResponse{n.silent(req.Leader, req.Quiet) && n.refused(n.book.lookup(req.Leader), req.Quiet)}, nil
}

// turn is this node's place among the voters that are left without the leader, -1 if it is none.
func (n *Node) turn(leader string) int {
	left := slices.DeleteFunc(n.Voters(), func(id string) bool { return id == leader })
	slices.Sort(left)
	return slices.Index(left, n.ID())
}

// refused says whether the system at an address answers that nobody listens there.
func (n *Node) refused(addr string, within time.Duration) bool {
	ctx, cancel := context.WithTimeout(n.ctx, within)
	defer cancel()
	dial := n.cfg.dial
	if dial == nil {
		dial = func(ctx context.Context, addr string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", addr)
		}
	}
	c, err := dial(ctx, addr)
	if err == nil {
		_ = c.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
