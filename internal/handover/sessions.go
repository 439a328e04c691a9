package handover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// MaxBatch is the largest number of sockets in a [Batch]. Linux allows 253 descriptors in one message.
const MaxBatch = 200

// sessionTimeout is how long each process waits for the other process while sessions are being transferred.
const sessionTimeout = 5 * time.Second

// Batch is a group of UDP sessions that the old process passes to the new process.
type Batch struct {
	Table json.RawMessage // describes the sessions, in a format that the caller defines
	// Sockets holds one descriptor per session. The new process receives only the first descriptors if it reaches its
	// limit on open files.
	Sockets []int
}

// AcceptsSessions reports whether the new process is waiting for UDP sessions. If so, the caller must call
// [Successor.EndSessions] after [Successor.Take], because the new process does not read its UDP ports until then.
func (s *Successor) AcceptsSessions() bool { return s.acceptsSessions }

// SendSessions passes a batch to the new process, and returns the indexes of the sessions that the new process has
// adopted. The caller still owns the descriptors, and must not send another batch after an error.
func (s *Successor) SendSessions(b Batch) (adopted []int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), sessionTimeout)
	defer cancel()
	if err := s.link.Load().sendSockets(message{Sessions: b.Table}, b.Sockets); err != nil {
		return nil, fmt.Errorf("send sockets to the new process: %w", err)
	}
	m, err := s.await(ctx)
	return m.Adopted, err
}

// EndSessions tells the new process that no more sessions will follow.
func (s *Successor) EndSessions() {
	_ = s.link.Load().send(message{SessionsEnd: true}) // fails only if the link is closed, which also ends the transfer
}

// SendsSessions reports whether the old process will pass on its UDP sessions. The result is valid after
// [Predecessor.Await].
func (p *Predecessor) SendsSessions() bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sendsSessions
}

// ReceiveSessions calls adopt for each batch of sessions, until the old process has sent all batches or has exited.
// adopt takes ownership of the descriptors, and returns the indexes of the sessions that it has adopted.
// ReceiveSessions must be called once after [Predecessor.Serving] if [Predecessor.SendsSessions] returns true.
func (p *Predecessor) ReceiveSessions(adopt func(Batch) []int) error {
	defer close(p.sessionsDone)
	for {
		select {
		case b := <-p.batches:
			if b.Table == nil {
				return nil
			}
			p.acknowledge(adopt(b))
		case <-p.gone:
			return errors.New("the old process closed the connection")
		case <-time.After(sessionTimeout):
			return errors.New("the old process is not responding")
		}
	}
}

// deliver passes a batch to ReceiveSessions, or rejects the batch if ReceiveSessions has returned. A batch without a
// table marks the end of the transfer.
func (p *Predecessor) deliver(b Batch) {
	select {
	case p.batches <- b:
	case <-p.sessionsDone:
		closeSockets(b.Sockets)
		p.acknowledge(nil)
	}
}

func (p *Predecessor) acknowledge(adopted []int) {
	_ = p.link.send(message{Adopted: adopted}) // fails only if the old process has exited
}
