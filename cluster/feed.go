package cluster

import (
	"bufio"
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/transport"
)

// A feed is an extra connection from the leader to one follower. It carries log entries and commit notices (updates of
// the commit index) sooner than Raft's own replication would. Requests arrive in order, so a commit notice needs no
// response. If a feed loses a request, Raft sends the same data slightly later.

// feedQueue is the capacity of the send queue for the leader's extra replication connection (feed) to a follower.
// Normally the queue holds at most one batch of log entries and a few commit index updates.
const feedQueue = 8

// feed is the leader's end of an extra connection to a follower, which carries log entries and commit index updates
// ahead of Raft's own replication.
type feed struct {
	queue  chan *feedRequest
	open   atomic.Bool // set once dialing has finished; conn does not change afterward
	conn   net.Conn    // nil if dialing failed; requests then use Raft's transport
	done   <-chan struct{}
	cancel context.CancelFunc

	timeout time.Duration // the feed is closed if a read or write takes longer than this
	sent    uint64        // number of queued requests that carried log entries

	readMu sync.Mutex
	acked  uint64
}

// feedRequest is a request that is queued or in flight on a feed.
type feedRequest struct {
	req    raft.AppendEntriesRequest
	seq    uint64    // sequence number among the requests that carry entries
	stored chan bool // receives whether the follower stored the entries; used only with Raft's transport
}

// feedRoute holds the functions with which a feed reaches its follower: dial opens a dedicated connection, and call is
// the fallback.
type feedRoute struct {
	dial func() (net.Conn, error)
	// call sends a request over Raft's own transport. It is the fallback for followers that do not accept a dedicated
	// connection, such as version 0.1.0.
	call func(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
}

func newFeed(ctx context.Context, timeout time.Duration) *feed {
	ctx, cancel := context.WithCancel(ctx)
	f := &feed{queue: make(chan *feedRequest, feedQueue), done: ctx.Done(), cancel: cancel, timeout: timeout}
	context.AfterFunc(ctx, func() { // unblock readers waiting for a response, even if a write is stuck
		if f.open.Load() && f.conn != nil {
			_ = f.conn.SetReadDeadline(time.Now())
		}
	})
	return f
}

// startFeed returns a new feed to a follower and connects it in the background.
func (n *Node) startFeed(trans *raftTransport, id raft.ServerID) *feed {
	f, route := newFeed(trans.layer.ctx, n.timing.RPC), feedRoute{}
	route.dial = func() (net.Conn, error) {
		target, err := n.book.ServerAddr(id)
		if err != nil {
			return nil, err
		}
		return trans.layer.dial(target, transport.ProtoFeed, f.timeout)
	}
	route.call = func(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
		return trans.NetworkTransport.AppendEntries(id, raft.ServerAddress(n.configuredAddr(string(id))), req, resp)
	}
	if !n.spawn(func() { f.run(route) }) {
		f.cancel()
	}
	return f
}

// post queues a request and reports whether it succeeded. It does not block and must not be called concurrently.
func (f *feed) post(p *feedRequest) bool {
	if f.isClosed() || len(f.queue) == cap(f.queue) {
		return false
	}
	if p.stored != nil {
		f.sent++
		p.seq = f.sent
	}
	f.queue <- p
	return true
}

func (f *feed) write(p *feedRequest) error {
	if err := f.conn.SetWriteDeadline(time.Now().Add(f.timeout)); err != nil {
		return err
	}
	_, err := f.conn.Write(appendRequest(make([]byte, 0, 512), &p.req))
	return err
}

// awaitAck waits for the follower's response to p and reports whether the entries were stored. Unread responses to
// earlier requests are discarded. The feed must be open.
func (f *feed) awaitAck(p *feedRequest) bool {
	if f.conn == nil {
		select {
		case stored := <-p.stored:
			return stored
		case <-f.done:
			return false
		}
	}
	f.readMu.Lock()
	defer f.readMu.Unlock()
	if p.seq <= f.acked || f.conn.SetReadDeadline(time.Now().Add(f.timeout)) != nil || f.isClosed() {
		return false
	}
	answers := make([]byte, p.seq-f.acked)
	if _, err := io.ReadFull(f.conn, answers); err != nil {
		f.cancel()
		return false
	}
	f.acked = p.seq
	return answers[len(answers)-1] == 1
}

func (f *feed) isClosed() bool {
	select {
	case <-f.done:
		return true
	default:
		return false
	}
}

// run connects to the follower and sends queued requests until the feed is closed or a send fails.
func (f *feed) run(route feedRoute) {
	defer f.cancel()
	send := func(p *feedRequest) error {
		var resp raft.AppendEntriesResponse
		err := route.call(&p.req, &resp)
		if p.stored != nil {
			p.stored <- err == nil && resp.Success
		}
		return err
	}
	if c, err := route.dial(); err == nil {
		defer c.Close()
		f.conn, send = c, f.write
	}
	f.open.Store(true)
	for {
		select {
		case p := <-f.queue:
			if send(p) != nil {
				return
			}
		case <-f.done:
			return
		}
	}
}

// acceptFeeds serves incoming feed connections until the stream layer is closed.
func (n *Node) acceptFeeds(layer *streamLayer, to *inbox) {
	for {
		c, err := layer.acceptFeed()
		if err != nil {
			return
		}
		if !n.spawn(func() { to.serveFeed(c) }) {
			_ = c.Close()
		}
	}
}

// serveFeed runs the follower's end of a feed. It passes each request to Raft, which validates it like any other
// AppendEntries request.
func (b *inbox) serveFeed(c net.Conn) {
	defer c.Close()
	for r := bufio.NewReader(c); ; {
		req, err := readRequest(r)
		if err != nil {
			return
		}
		answer := make(chan raft.RPCResponse, 1)
		if b.deliver(raft.RPC{Command: req, RespChan: answer}); len(req.Entries) == 0 {
			continue
		}
		stored := []byte{0}
		select {
		case a := <-answer:
			if resp, ok := a.Response.(*raft.AppendEntriesResponse); ok && a.Error == nil && resp.Success {
				stored[0] = 1
			}
		case <-b.done:
			return
		}
		if _, err := c.Write(stored); err != nil {
			return
		}
	}
}
