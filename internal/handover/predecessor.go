package handover

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"

	"github.com/lbnode/lbnode/internal/listen"
)

// envVar is the environment variable that marks a process as a replacement. Its value gives the number of inherited
// sockets and whether a third process also holds them.
const envVar = "LBNODE_HANDOVER"

// Off is an environment entry that prevents a process from replacing itself with a new one. A parent sets it so that
// the child keeps its process ID and the parent can still stop it.
const Off = envVar + "=off"

// MayBeReplaced reports whether the process was started without [Off]. It must be called before [Inherited].
func MayBeReplaced() bool { return envVar+"="+os.Getenv(envVar) != Off }

// The file descriptors of the control connection to the old process and of the first inherited socket.
const firstDescriptor, firstSocket = 3, 4

// Predecessor is the new process's handle to the old process. A nil Predecessor means that there is no old process.
type Predecessor struct {
	Sockets *listen.Sockets

	link *link
	take chan struct{} // closed when the old process has released its exclusive resources
	gone chan struct{} // closed when the connection to the old process closes

	batches      chan Batch
	sessionsDone chan struct{} // closed when ReceiveSessions has returned

	mu      sync.Mutex
	taken   bool
	running Running
	quiet   bool
	hurried bool
	vips    []byte

	sendsSessions bool
}

// Inherited returns the process that this process replaces, or nil. It unsets LBNODE_HANDOVER, so it must be called
// before settings are read from the environment.
func Inherited() (*Predecessor, error) {
	value, ok := os.LookupEnv(envVar)
	if !ok {
		return nil, nil
	}
	_ = os.Unsetenv(envVar) // fails only for invalid names
	if envVar+"="+value == Off {
		return nil, nil
	}
	var count, kept int
	if _, err := fmt.Sscanf(value, "%d,%d", &count, &kept); err != nil {
		return nil, fmt.Errorf("%s is reserved for lbnode's own in-place upgrades: unset it", envVar)
	}
	f := os.NewFile(firstDescriptor, "predecessor")
	conn, err := net.FileConn(f)
	f.Close() // FileConn has duplicated the descriptor
	if err != nil {
		return nil, fmt.Errorf("%s is reserved for lbnode's own in-place upgrades: unset it (%w)", envVar, err)
	}
	sockets, err := listen.FromDescriptors(firstSocket, count, kept == 1)
	if err != nil {
		return nil, err
	}
	return newPredecessor(newLink(conn), sockets), nil
}

// newPredecessor starts receiving the old process's messages from l.
func newPredecessor(l *link, sockets *listen.Sockets) *Predecessor {
	p := &Predecessor{Sockets: sockets, link: l, take: make(chan struct{}), gone: make(chan struct{})}
	p.batches, p.sessionsDone = make(chan Batch), make(chan struct{})
	go func() {
		defer close(p.gone)
		p.link.receive(p.handleMessage)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.running, p.quiet = nil, true
	}()
	return p
}

func (p *Predecessor) handleMessage(m message) {
	if m.Sessions != nil || m.SessionsEnd {
		p.deliver(Batch{Table: m.Sessions, Sockets: p.link.sockets})
		p.link.sockets = nil
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case m.Take && !p.taken:
		p.taken, p.sendsSessions, p.vips = true, m.CanPassSessions, m.VIPs
		close(p.take)
	case m.Quiet:
		p.quiet = true
	case !m.Take:
		p.running = m.Running
	}
}

// Await tells the old process that this process has loaded its settings, and waits until the old process has released
// its exclusive resources.
func (p *Predecessor) Await(version string) error {
	if p == nil {
		return nil
	}
	if err := p.link.send(message{Version: version, CanPassSessions: true, InheritsVIPs: true}); err != nil {
		return fmt.Errorf("contact the old process: %w", err)
	}
	select {
	case <-p.take:
		return nil
	case <-p.gone:
		select {
		case <-p.take:
			return nil
		default:
			return errors.New("the old process canceled the handover")
		}
	}
}

// VIPs returns the description of the virtual IPs that the old process passed to [Successor.Take], or nil. The result
// is valid after [Predecessor.Await].
func (p *Predecessor) VIPs() []byte {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.vips
}

// Refuse tells the old process why this process cannot take over.
func (p *Predecessor) Refuse(err error) {
	if p != nil {
		_ = p.link.send(message{Error: err.Error()}) // if this fails, the old process still notices the exit
	}
}

// Serving tells the old process that this process is now serving traffic.
func (p *Predecessor) Serving() {
	if p != nil {
		_ = p.link.send(message{Serving: true}) // fails only if the old process has exited
	}
}

// InFlight returns the number of requests that the old process still has in flight to a backend.
func (p *Predecessor) InFlight(backend string) int64 {
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.running[backend]
}

// Quiet reports whether the old process has stopped starting new requests.
func (p *Predecessor) Quiet() bool {
	if p == nil {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.quiet
}

// Hurry asks the old process to close its idle client connections, so that it stops starting new requests sooner; see
// [Predecessor.Quiet].
func (p *Predecessor) Hurry() {
	if p == nil {
		return
	}
	p.mu.Lock()
	needed := !p.quiet && !p.hurried
	p.hurried = true
	p.mu.Unlock()
	if needed {
		_ = p.link.send(message{Hurry: true}) // fails only if the old process has exited
	}
}

// Finished returns a channel that is closed when the old process has finished its requests or has exited.
func (p *Predecessor) Finished() <-chan struct{} { return p.gone }

// CutOff asks the old process to abort its in-flight requests to a backend.
func (p *Predecessor) CutOff(backend string) {
	if p.InFlight(backend) > 0 {
		_ = p.link.send(message{CutOff: backend}) // fails only if the old process has exited, which also ends its requests
	}
}

// CutOffStreams asks the old process to abort its stream connections to a backend, but not its HTTP requests.
func (p *Predecessor) CutOffStreams(backend string) {
	if p.InFlight(backend) > 0 {
		_ = p.link.send(message{CutOff: streamsPrefix + backend}) // fails only if the old process has exited, which also ends its connections
	}
}
