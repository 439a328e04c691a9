package handshake

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/test/certtest"
)

// timeout is the time limit of the handshakes in these tests.
const timeout = 10 * time.Second

// server runs limited handshakes over pipes, on which a write blocks until the peer reads.
type server struct {
	t       *testing.T
	limiter *Limiter
	cfg     *tls.Config
}

// newServer returns a server that calls onHello during each handshake.
func newServer(t *testing.T, limit int, onHello func(*tls.ClientHelloInfo) error) *server {
	cert := certtest.New(t, "ca").Leaf("a").TLS(t)
	get := func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) { return &cert, onHello(hello) }
	return &server{t, newLimiter(limit), &tls.Config{GetCertificate: get}}
}

// accept starts a handshake, and returns the client's end and the server's result.
func (s *server) accept(ctx context.Context) (net.Conn, <-chan error) {
	client, raw := net.Pipe()
	s.t.Cleanup(func() { client.Close() })
	c, result := s.limiter.Wrap(raw), make(chan error, 1)
	go func() { result <- c.Handshake(ctx, tls.Server(c, s.cfg), timeout) }()
	return client, result
}

// connect starts a client, and returns when all goroutines are blocked.
func connect(c net.Conn, cfg *tls.Config) {
	cfg.InsecureSkipVerify = true
	go func() { _ = tls.Client(c, cfg).Handshake() }() // the tests check the server's result
	synctest.Wait()
}

func (s *server) handshake(ctx context.Context, name string) <-chan error {
	c, result := s.accept(ctx)
	connect(c, &tls.Config{ServerName: name})
	return result
}

func (s *server) wantTokens(n int) {
	s.t.Helper()
	synctest.Wait()
	if got := len(s.limiter.tokens); got != n {
		s.t.Errorf("%d tokens are held, want %d", got, n)
	}
}

func TestLimiter_limitsAndTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var computing atomic.Int32
		finish := make(chan struct{})
		s := newServer(t, 2, func(*tls.ClientHelloInfo) error { computing.Add(1); <-finish; return nil })
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var patient, impatient []<-chan error
		for range 3 {
			patient = append(patient, s.handshake(t.Context(), "a"))
		}
		for range 3 { // one handshake waits for a CPU token, and two queue up behind it
			impatient = append(impatient, s.handshake(short, "a"))
		}
		for _, result := range impatient {
			if err := <-result; !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("a queued handshake ended with %v, want its timeout", err)
			}
		}
		if n := computing.Load(); n != 2 {
			t.Errorf("%d handshakes compute, want 2", n)
		}
		close(finish)
		for _, result := range patient {
			if err := <-result; err != nil {
				t.Error(err)
			}
		}
		s.wantTokens(0)
	})
}

// stalling is a connection that allows a set number of reads and writes, and then blocks until resume is closed.
type stalling struct {
	net.Conn
	calls  int
	resume chan struct{}
}

func (s *stalling) step() {
	if s.calls--; s.calls < 0 {
		<-s.resume
	}
}

func (s *stalling) Read(p []byte) (int, error)  { s.step(); return s.Conn.Read(p[:min(len(p), 200)]) }
func (s *stalling) Write(p []byte) (int, error) { s.step(); return s.Conn.Write(p) }

func TestLimiter_stalledClientHoldsNoToken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, 1, func(*tls.ClientHelloInfo) error { return nil })
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			for calls, complete := 0, false; !complete; calls++ { // stall the connection at each read and write of the handshake in turn
				c, result := s.accept(t.Context())
				client := &stalling{c, calls, make(chan struct{})}
				connect(client, &tls.Config{MaxVersion: version})
				complete = len(result) > 0
				s.wantTokens(0)
				close(client.resume)
				if err := <-result; err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}

func TestLimiter_failureReturnsToken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		errNone := errors.New("no certificate")
		s := newServer(t, 1, func(*tls.ClientHelloInfo) error { return errNone })
		if err := <-s.handshake(t.Context(), "a"); !errors.Is(err, errNone) {
			t.Errorf("Handshake = %v, want %v", err, errNone)
		}
		s.wantTokens(0)
	})
}

func TestLimiter_finishesBeforeStartingMore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		next := make(chan struct{})
		s := newServer(t, 1, func(*tls.ClientHelloInfo) error { <-next; return nil })
		var results []<-chan error
		for range 20 {
			// A small ClientHello takes one read, so each handshake keeps its first token until the test lets it continue.
			c, result := s.accept(t.Context())
			connect(c, &tls.Config{ServerName: "a", CurvePreferences: []tls.CurveID{tls.X25519}})
			results = append(results, result)
		}
		turns := 0
		for ; len(results[0]) == 0; turns++ {
			next <- struct{}{}
			synctest.Wait()
		}
		// Depending on the scheduler, one or two new handshakes go first after each of its reads and writes.
		if turns > 6 {
			t.Errorf("the first handshake finished after %d of %d had started", turns, len(results))
		}
		close(next)
		for _, result := range results {
			if err := <-result; err != nil {
				t.Error(err)
			}
		}
	})
}

// A ClientHello with an ML-KEM key share takes several reads, but must not queue once per read.
func TestLimiter_largeHelloQueuesOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const small = 20
		next, names := make(chan struct{}), make(chan string, small+2)
		s := newServer(t, 1, func(hello *tls.ClientHelloInfo) error { names <- hello.ServerName; <-next; return nil })
		start := func(name string, curve tls.CurveID) {
			c, _ := s.accept(t.Context())
			connect(c, &tls.Config{ServerName: name, CurvePreferences: []tls.CurveID{curve}})
		}
		start("first", tls.X25519)
		start("large", tls.X25519MLKEM768)
		for range small {
			start("small", tls.X25519)
		}
		overtaken := -1
		for ; <-names != "large"; overtaken++ {
			next <- struct{}{}
			synctest.Wait()
		}
		if overtaken > small/2 {
			t.Errorf("%d of %d later handshakes overtook the large ClientHello", overtaken, small)
		}
		close(next)
	})
}

func TestWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		issued, finish := make(chan struct{}), make(chan struct{})
		s := newServer(t, 1, func(hello *tls.ClientHelloInfo) error {
			err := Wait(hello.Context(), func() { <-issued })
			<-finish
			return err
		})
		result := s.handshake(t.Context(), "a")
		s.wantTokens(0)
		close(issued)
		s.wantTokens(1)
		close(finish)
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}
