package portable

import (
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/proxy/http1"
)

// outlast holds the end of what a client sends back from net/http while a request runs, as that would take the client for gone and
// break the request off. A client that waits for its answer (RFC 9112 §9.6) and one that has closed its connection both send a FIN,
// but only the latter answers the next bytes with a reset. So an answer that takes long begins with a few bytes ahead of the rest.
//
// net/http has no deadline while a request runs, one that is long past to interrupt a read then, and one ahead when it waits for
// the next request.
func (c *strictConn) outlast() error {
	for sent := 0; ; {
		moved, err := c.wait()
		if moved == nil {
			return err
		}
		probe := time.NewTimer(http1.ProbeAfter(sent))
		select {
		case <-moved:
		case <-probe.C:
			if err := c.answer.probe(c.Conn); err != nil {
				return err
			}
			sent++
		}
		probe.Stop()
	}
}

// wait gives a channel that is closed when the deadline moves, or what a read says if the client is not to be outlasted.
func (c *strictConn) wait() (<-chan struct{}, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.deadline.IsZero():
		if c.moved == nil {
			c.moved = make(chan struct{})
		}
		return c.moved, nil
	case c.due.IsZero():
		return nil, os.ErrDeadlineExceeded
	}
	return nil, io.EOF
}

// probed is an answer of which the first bytes may be sent ahead of the others.
type probed struct {
	awaited atomic.Bool // nothing of it has been written

	mu   sync.Mutex // guards sent, and awaited when it ends. Held while a byte is sent
	sent int        // bytes of http1.ProbeText
}

// probe sends the next byte of an answer that has not begun.
func (p *probed) probe(w io.Writer) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.awaited.Load() || p.sent == len(http1.ProbeText) {
		return nil
	}
	_, err := io.WriteString(w, http1.ProbeText[p.sent:p.sent+1])
	p.sent++
	return err
}

// cut takes from the beginning of an answer what probes have sent of it.
func (p *probed) cut(b []byte) int {
	if !p.awaited.Load() {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	n := min(p.sent, len(b))
	if p.sent -= n; p.sent == 0 {
		p.awaited.Store(false)
	}
	return n
}

// Write writes what net/http has of an answer.
func (c *strictConn) Write(b []byte) (int, error) {
	if f := c.flow.Load(); f != nil {
		return f.Write(b)
	}
	ahead := c.answer.cut(b)
	n, err := c.Conn.Write(b[ahead:])
	return ahead + n, err
}

// awaitAnswer tells the connection of a request that its answer is still to come.
func awaitAnswer(r *http.Request) {
	if c, ok := r.Context().Value(guardedKey{}).(interface{ awaitAnswer() }); ok {
		c.awaitAnswer()
	}
}

func (c *strictConn) awaitAnswer() { c.answer.awaited.Store(true) }
