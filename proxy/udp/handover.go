package udp

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// dialWait limits how long HandOver waits for the sessions that are resolving a backend's host name.
const dialWait = 100 * time.Millisecond

// notAdopted is the result of a session that the new process could not continue after an upgrade.
var notAdopted = result{status: proxy.StatusRelayed, kind: upstream.OK.Stats(), reason: "upgrade"}

// savedSession is the state of a two-way session that is passed to a new process. The two processes may run different
// versions, so fields may be added but not renamed.
type savedSession struct {
	Client netip.AddrPort `json:"client"`
	Local  netip.AddrPort `json:"local"`

	// A session keeps the settings that its stream had when the session started.
	Stream    string        `json:"stream"`
	Responses int           `json:"responses"`
	Idle      time.Duration `json:"idle"`
	SamePort  bool          `json:"same_port,omitempty"`

	Age          time.Duration `json:"age"`
	Active       time.Duration `json:"active"`
	BytesIn      uint64        `json:"in"`
	BytesOut     uint64        `json:"out"`
	Attempts     int           `json:"attempts"`
	Pool         string        `json:"pool"`
	FallbackFrom string        `json:"fallback_from,omitempty"`

	// The fields below describe the current attempt.
	Backend     string              `json:"backend"`
	Address     string              `json:"address"`
	Remote      netip.AddrPort      `json:"remote"`
	Proxy       state.ProxyProtocol `json:"proxy,omitempty"`
	Elapsed     time.Duration       `json:"elapsed"`
	SilentSince time.Duration       `json:"silent_since"`
	Sent        int64               `json:"sent"`
	Received    int64               `json:"received"`
	LinkIn      uint64              `json:"link_in"`
	LinkOut     uint64              `json:"link_out"`
	Recent      [][]byte            `json:"recent,omitempty"`
}

// origin holds the access log fields that an adopted session cannot derive from its own exchange.
type origin struct {
	retries            int
	pool, fallbackFrom string
}

// Receiver is the process that takes over the sessions of a Server.
type Receiver interface {
	// Send passes sessions to [Server.Adopt] in the other process and returns the result.
	Send(table []byte, sockets []int) (adopted []int, err error)
	// End makes the other process call [Server.Resume].
	End()
}

// HandOver stops reading from clients, and passes the connected two-way sessions to r in batches of at most batchSize.
// It returns the number of sessions that r has adopted, and the number that have ended instead. An adopted session gets
// its access log line from the other process. The caller must call Shutdown afterwards.
func (s *Server) HandOver(r Receiver, batchSize int) (adopted, ended int, err error) {
	s.stopReading()
	for begun := time.Now(); s.dialing.Load() > 0 && time.Since(begun) < dialWait; {
		time.Sleep(time.Millisecond)
	}
	var flows []*flow
	s.eachFlow(func(f *flow) { flows = append(flows, f) })
	var frozen []*session
	moved := map[*session]bool{}
	for chunk := range slices.Chunk(flows, batchSize) {
		var batch []*session
		for _, f := range chunk {
			if session := f.freeze(); session != nil {
				batch = append(batch, session)
			}
		}
		if frozen = append(frozen, batch...); len(batch) > 0 && err == nil {
			err = sendBatch(r, batch, moved)
		}
	}
	r.End()
	// Release the sessions last. Until now, their backends had to count them for drains and connection limits.
	for _, session := range frozen {
		session.release(moved[session])
	}
	return len(moved), len(frozen) - len(moved), err
}

// freeze stops all activity of the flow's session and returns the session. It returns nil if the flow has no connected
// two-way session. The flow's port must have stopped reading.
func (f *flow) freeze() *session {
	f.mu.Lock()
	defer f.unlock()
	for f.session != nil && f.session.link != nil {
		s, l := f.session, f.session.link
		f.mu.Unlock()
		l.socket.stopReading() // waits for the handler, which locks the flow and may replace the link
		f.mu.Lock()
		if s.link == l {
			f.waiting = true
			return s
		}
	}
	return nil
}

// sendBatch passes frozen sessions to r, and adds the sessions that r has adopted to moved.
func sendBatch(r Receiver, batch []*session, moved map[*session]bool) error {
	saved, sockets := make([]savedSession, len(batch)), make([]int, len(batch))
	for i, s := range batch {
		s.mu.Lock()
		saved[i] = s.save()
		err := s.link.socket.Control(func(fd uintptr) { sockets[i] = int(fd) }) // the socket stays open until release
		s.mu.Unlock()
		if err != nil {
			return err
		}
	}
	table, err := json.Marshal(saved)
	if err != nil {
		return err
	}
	adopted, err := r.Send(table, sockets)
	for _, i := range adopted {
		moved[batch[i]] = true
	}
	return err
}

func (s *session) save() savedSession {
	l, e := s.link, s.entry()
	saved := savedSession{
		Client: s.client, Local: netip.AddrPortFrom(s.local, s.port.addr.Port()),
		Stream: s.spec.ID, Responses: s.spec.Responses, Idle: time.Duration(s.spec.Timeouts.Idle), SamePort: s.spec.SamePort,
		Age: e.Duration, Active: s.active, BytesIn: s.bytesIn, BytesOut: s.bytesOut, Attempts: e.Attempts, Pool: e.Pool, FallbackFrom: e.FallbackFrom,
		Backend: e.Backend, Address: e.Address, Remote: l.socket.remote, Proxy: s.attempt.Endpoint.Proxy, Elapsed: s.attempt.Elapsed(),
		Sent: l.sent, Received: l.received, LinkIn: l.outcome.BytesIn, LinkOut: l.outcome.BytesOut, SilentSince: l.silentSince,
	}
	if time.Since(l.lastSend) <= maxReplayAge {
		saved.Recent = l.recent
	}
	return saved
}

// release ends a frozen session in this process. It writes the access log line unless another process has adopted the
// session.
func (s *session) release(adopted bool) {
	s.mu.Lock()
	defer s.unlock()
	s.waiting = false
	if !adopted {
		s.endAttempt(upstream.OK)
		s.end(notAdopted)
		return
	}
	s.closeLink()
	s.attempt.Abandon()
	s.detach()
	s.record(relayed(upstream.OK))
}

// Adopt continues the sessions that another process has sent with [Server.HandOver], and returns the indexes of the
// adopted sessions. It takes ownership of the descriptors in sockets. The limits of streams and backends do not apply
// to adopted sessions, but the node's limits do. The error gives the reason for the first session that was not adopted.
func (s *Server) Adopt(table []byte, sockets []int) (adopted []int, err error) {
	var saved []savedSession
	if err = json.Unmarshal(table, &saved); err != nil {
		saved = nil
	} else if len(sockets) < len(saved) {
		err = errors.New("the process has reached its limit on open files")
	}
	for i, fd := range sockets {
		if i >= len(saved) {
			closeFD(fd)
		} else if failure := s.adopt(&saved[i], fd); failure != nil {
			err = cmp.Or(err, fmt.Errorf("stream %s: %w", saved[i].Stream, failure))
		} else {
			adopted = append(adopted, i)
		}
	}
	return adopted, err
}

// adopt continues one session. It takes ownership of fd, even if it returns an error.
func (s *Server) adopt(saved *savedSession, fd int) error {
	p := s.portFor(saved.Local.Addr(), saved.Local.Port())
	if p == nil {
		closeFD(fd)
		return fmt.Errorf("port %d is not open", saved.Local.Port())
	}
	socket, err := s.poller.inherit(fd, saved.Remote)
	if err != nil {
		return err
	}
	f := p.lockFlow(flowKey{saved.Client, saved.Local.Addr()})
	defer f.unlock()
	if err := f.restore(saved, socket); err != nil {
		socket.close()
		return err
	}
	return nil
}

// restore makes a saved session the flow's session, with socket as its link to the backend.
func (f *flow) restore(saved *savedSession, socket *socket) error {
	cfg := &f.port.server.cfg
	p, t := cfg.Proxy, cfg.Proxy.Table()
	stream := f.port.stream(t, f.local, saved.Stream)
	switch {
	case f.session != nil:
		return errors.New("the client has already started a new session")
	case stream == nil || stream.Spec.ID != saved.Stream:
		return errors.New("the stream has been deleted or has moved to another address")
	}
	host, _, err := net.SplitHostPort(saved.Address)
	if err != nil {
		return err
	}
	endpoint := &upstream.Endpoint{Address: state.Address{Host: host}, HostPort: saved.Address, Proxy: saved.Proxy}
	attempt, ok := p.Set().Resume(saved.Backend, endpoint, saved.Elapsed)
	if !ok {
		return fmt.Errorf("backend %s has been removed", saved.Backend)
	}
	if !cfg.Limit.AcquireSession() {
		attempt.Abandon()
		return errors.New("the node is at --max-connections")
	}
	spec := *stream.Spec
	spec.Responses, spec.Timeouts.Idle, spec.SamePort = saved.Responses, state.Duration(saved.Idle), saved.SamePort
	l := &link{
		socket: socket, sent: saved.Sent, received: saved.Received, recent: saved.Recent, lastSend: time.Now(), silentSince: saved.SilentSince,
		outcome: upstream.Outcome{Duration: -1, BytesIn: saved.LinkIn, BytesOut: saved.LinkOut},
	}
	m := f.match(t, stream)
	s := &session{
		flow: f, proxy: p, spec: &spec, counters: m.Target.Stats(), start: time.Now().Add(-saved.Age), active: saved.Active,
		bytesIn: saved.BytesIn, bytesOut: saved.BytesOut, attempt: attempt, source: f.port.sourceControl(f.local),
		origin: &origin{saved.Attempts - 1, saved.Pool, saved.FallbackFrom},
	}
	if err := s.readLink(l); err != nil {
		attempt.Abandon()
		cfg.Limit.ReleaseSession()
		return err
	}
	p.Stats().Total().Begin(0)
	s.conn, s.picker, s.link = p.ResumeStream(&s.exchange, m, attempt.Upstream), &s.exchange, l
	s.idle = time.AfterFunc(saved.Idle+saved.Active-saved.Age, s.checkIdle)
	f.session = s
	f.port.server.twoWay.add(s, 1)
	return nil
}

// Resume starts reading the ports of a Server that was created with [Config.Paused].
func (s *Server) Resume() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.paused || s.stopped.Load() {
		return nil
	}
	s.paused = false
	var errs []error
	for _, p := range s.portsLocked() {
		if err := p.socket.startReading(p.receive); err != nil {
			errs = append(errs, fmt.Errorf("read UDP port %d: %w", p.addr.Port(), err))
		}
	}
	return errors.Join(errs...)
}
