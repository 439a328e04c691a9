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

// A feed is a connection on which the leader sends one follower what it sends ahead of Raft: early entries and notices. They arrive
// in order, so a notice needs no answer. Whatever a feed loses, Raft sends a little later.

// feedQueue is more than waits at a time: entries, and the notices before and behind them.
const feedQueue = 8

// feed is the leader's end.
type feed struct {
	queue chan *posted
	open  atomic.Bool // it is not connecting any more; conn is set before
	conn  net.Conn    // nil = requests go Raft's own way
	ended <-chan struct{}
	end   context.CancelFunc

	timeout time.Duration // a follower that takes longer for anything loses its feed
	asked   uint64        // requests with entries, counted by post

	readMu   sync.Mutex
	answered uint64
}

// posted is a request that is on its way.
type posted struct {
	req    raft.AppendEntriesRequest
	number uint64    // among those with entries
	stored chan bool // cap 1: the answer that came Raft's own way; nil for a notice
}

// feedRoute is the way to a follower.
type feedRoute struct {
	dial func() (net.Conn, error)
	// call is Raft's own way, for a follower that takes no feed, as those of 2cb7045.
	call func(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
}

func newFeed(ctx context.Context, timeout time.Duration) *feed {
	ctx, cancel := context.WithCancel(ctx)
	f := &feed{queue: make(chan *posted, feedQueue), ended: ctx.Done(), end: cancel, timeout: timeout}
	context.AfterFunc(ctx, func() { // who waits for an answer goes on, also while a write hangs
		if f.open.Load() && f.conn != nil {
			_ = f.conn.SetReadDeadline(time.Now())
		}
	})
	return f
}

// startFeed connects to a follower in the background.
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
		f.end()
	}
	return f
}

// post reports whether a request is on its way. It does not block, and is not called concurrently.
func (f *feed) post(p *posted) bool {
	if f.over() || len(f.queue) == cap(f.queue) {
		return false
	}
	if p.stored != nil {
		f.asked++
		p.number = f.asked
	}
	f.queue <- p
	return true
}

func (f *feed) write(p *posted) error {
	if err := f.conn.SetWriteDeadline(time.Now().Add(f.timeout)); err != nil {
		return err
	}
	_, err := f.conn.Write(appendRequest(make([]byte, 0, 512), &p.req))
	return err
}

// stored waits for the answer to entries that were posted to an open feed. Answers before it, for which nobody has asked, are dropped.
func (f *feed) stored(p *posted) bool {
	if f.conn == nil {
		select {
		case stored := <-p.stored:
			return stored
		case <-f.ended:
			return false
		}
	}
	f.readMu.Lock()
	defer f.readMu.Unlock()
	if p.number <= f.answered || f.conn.SetReadDeadline(time.Now().Add(f.timeout)) != nil || f.over() {
		return false
	}
	answers := make([]byte, p.number-f.answered)
	if _, err := io.ReadFull(f.conn, answers); err != nil {
		f.end()
		return false
	}
	f.answered = p.number
	return answers[len(answers)-1] == 1
}

func (f *feed) over() bool {
	select {
	case <-f.ended:
		return true
	default:
		return false
	}
}

// run sends what is posted until the feed ends, which it does with the first error.
func (f *feed) run(route feedRoute) {
	defer f.end()
	send := func(p *posted) error {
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
		case <-f.ended:
			return
		}
	}
}

// acceptFeeds serves those of leaders until the layer is closed.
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

// serveFeed is the follower's end. Raft judges each request as any other.
func (b *inbox) serveFeed(c net.Conn) {
	defer c.Close()
	for r := bufio.NewReader(c); ; {
		req, err := readRequest(r)
		if err != nil {
			return
		}
		answer := make(chan raft.RPCResponse, 1)
		if b.pass(raft.RPC{Command: req, RespChan: answer}); len(req.Entries) == 0 {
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
