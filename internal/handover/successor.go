package handover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Config describes how to start the new process. It inherits this process's environment and standard streams.
type Config struct {
	Program string
	Args    []string   // includes the program name, which the new process uses to start its own replacement
	Sockets []*os.File // listening sockets to pass on; Start does not close them
	Kept    bool       // a third process, such as systemd, also holds the sockets; see listen.Sockets
	// Sibling makes the new process a child of this process's parent, where the system allows it. A service manager learns of a
	// process's exit, and can wait for it, only if it is the parent.
	Sibling bool
}

// Successor is the old process's handle to the new process.
type Successor struct {
	Version string
	PID     int
	// InheritsVIPs reports whether the new process can take over virtual IPs that stay on the host. Version 0.3.0 and
	// earlier cannot.
	InheritsVIPs bool

	link     *link
	messages chan message
	gone     chan struct{} // closed when the process has exited
	process  *os.Process
	hurried  atomic.Bool

	acceptsSessions bool

	mu     sync.Mutex
	cutOff func(backend string, streamsOnly bool)
}

// Start launches the new process and waits until it has loaded its settings. On error, the new process is killed.
func Start(ctx context.Context, cfg Config) (*Successor, error) {
	s, err := start(cfg)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", cfg.Program, err)
	}
	m, err := s.await(ctx)
	if err == nil && m.Version == "" {
		err = errors.New("it is not an lbnode version that supports handover")
	}
	if err != nil {
		s.Stop()
		return nil, fmt.Errorf("%s failed to start: %w", cfg.Program, err)
	}
	s.Version, s.acceptsSessions, s.InheritsVIPs = m.Version, m.CanPassSessions, m.InheritsVIPs
	return s, nil
}

// receiveMessages starts a goroutine that receives messages from the new process.
func (s *Successor) receiveMessages() {
	go func() {
		defer close(s.messages)
		s.link.receive(func(m message) {
			if m.Hurry {
				s.hurried.Store(true)
				return
			}
			if m.CutOff == "" {
				s.messages <- m
				return
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.cutOff != nil {
				s.cutOff(strings.CutPrefix(m.CutOff, streamsPrefix))
			}
		})
	}()
}

// await waits for the next message. If the message reports an error, await returns that error.
func (s *Successor) await(ctx context.Context) (message, error) {
	select {
	case m, ok := <-s.messages:
		switch {
		case !ok:
			return m, errGone
		case m.Error != "":
			return m, errors.New(m.Error)
		}
		return m, nil
	case <-ctx.Done():
		return message{}, fmt.Errorf("no response from the process: %w", ctx.Err())
	}
}

// Take tells the new process that the exclusive resources are free, and waits until it is serving. On error, the new
// process is killed. vips describes the virtual IPs that stay on the host, in a format that the caller defines.
func (s *Successor) Take(ctx context.Context, running Running, vips []byte) error {
	err := s.link.send(message{Running: running})
	if err == nil {
		err = s.link.send(message{Take: true, CanPassSessions: s.acceptsSessions, VIPs: vips})
	}
	if err == nil {
		_, err = s.await(ctx)
	}
	if err != nil {
		s.Stop()
		return fmt.Errorf("the new process failed to start serving: %w", err)
	}
	return nil
}

// reportInterval is how often the in-flight counts are sent to the new process.
const reportInterval = 100 * time.Millisecond

// Finish reports in-flight request counts to the new process and handles its [Predecessor.CutOff] and
// [Predecessor.CutOffStreams] calls, until the context named done is canceled. The caller must cancel the context named
// quiet once this process has stopped starting new requests.
func (s *Successor) Finish(done, quiet context.Context, running func() Running, cutOff func(backend string, streamsOnly bool)) {
	s.mu.Lock()
	s.cutOff = cutOff
	s.mu.Unlock()
	t := time.NewTicker(reportInterval)
	defer t.Stop()
	var told Running
	silent := quiet.Done()
	for {
		if now := running(); told == nil || !maps.Equal(told, now) {
			if told = now; s.link.send(message{Running: now}) != nil {
				return // the new process has exited
			}
		}
		select {
		case <-silent:
			silent = nil
			_ = s.link.send(message{Quiet: true})
		case <-t.C:
		case <-done.Done():
			s.link.conn.Close()
			return
		}
	}
}

// Hurried reports whether the new process has called [Predecessor.Hurry].
func (s *Successor) Hurried() bool { return s.hurried.Load() }

// Stop kills the new process and waits for it to exit.
func (s *Successor) Stop() {
	_ = s.process.Kill() // fails only if the process has already exited
	<-s.gone
	s.link.conn.Close()
}

// Terminate asks the new process to shut down gracefully.
func (s *Successor) Terminate() error { return s.process.Signal(syscall.SIGTERM) }

// Gone returns a channel that is closed when the process has exited.
func (s *Successor) Gone() <-chan struct{} { return s.gone }
