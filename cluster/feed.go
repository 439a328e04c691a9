package cluster

import (
	"bufio"
	"context"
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
	open  atomic.Bool // it is not connecting any more
	ended <-chan struct{}
	end   context.CancelFunc
}

// posted is a request that is on its way.
type posted struct {
	req    raft.AppendEntriesRequest
	stored chan bool // cap 1; nil for a notice
}

// feedRoute is the way to a follower.
type feedRoute struct {
	dial    func() (net.Conn, error)
	timeout time.Duration // a follower that takes longer for anything loses its feed
	// call is Raft's own way, for a follower that takes no feed, as those of 2cb7045.
	call func(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
}

func newFeed(ctx context.Context) *feed {
	ctx, cancel := context.WithCancel(ctx)
	return &feed{queue: make(chan *posted, feedQueue), ended: ctx.Done(), end: cancel}
}

// startFeed connects to a follower in the background.
func (n *Node) startFeed(trans *raftTransport, id raft.ServerID) *feed {
	f, route := newFeed(trans.layer.ctx), feedRoute{timeout: n.timing.RPC}
	route.dial = func() (net.Conn, error) {
		target, err := n.book.ServerAddr(id)
		if err != nil {
			return nil, err
		}
		return trans.layer.dial(target, transport.ProtoFeed, route.timeout)
	}
	route.call = func(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
		return trans.NetworkTransport.AppendEntries(id, raft.ServerAddress(n.configuredAddr(string(id))), req, resp)
	}
	if !n.spawn(func() { f.run(route) }) {
		f.end()
	}
	return f
}

// post reports whether a request is on its way. It does not block.
func (f *feed) post(p *posted) bool {
	if f.over() {
		return false
	}
	select {
	case f.queue <- p:
		return true
	default:
		return false
	}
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
	c, err := route.dial()
	if f.open.Store(true); err != nil {
		f.each(func(p *posted) error {
			var resp raft.AppendEntriesResponse
			err := route.call(&p.req, &resp)
			if p.stored != nil {
				p.stored <- err == nil && resp.Success
			}
			return err
		})
		return
	}
	var reader sync.WaitGroup
	unanswered := make(chan *posted, feedQueue)
	reader.Go(func() { f.readAnswers(c, unanswered) })
	f.each(func(p *posted) error {
		if err := c.SetDeadline(time.Now().Add(route.timeout)); err != nil {
			return err
		}
		if _, err := c.Write(appendRequest(make([]byte, 0, 512), &p.req)); err != nil || p.stored == nil {
			return err
		}
		select {
		case unanswered <- p:
		case <-f.ended:
		}
		return nil
	})
	f.end()
	_ = c.Close()
	reader.Wait()
}

func (f *feed) each(send func(*posted) error) {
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

func (f *feed) readAnswers(c net.Conn, unanswered <-chan *posted) {
	defer f.end()
	for answer := make([]byte, 1); ; {
		select {
		case p := <-unanswered:
			if n, _ := c.Read(answer); n == 0 {
				return
			}
			p.stored <- answer[0] == 1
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
