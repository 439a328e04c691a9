package enginetest

import (
	"context"
	"crypto"
	"crypto/tls"
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// testHandshakeLimit checks that at most GOMAXPROCS-1 TLS handshakes compute at once, and that stalled clients do not
// count toward that limit.
func testHandshakeLimit(t *testing.T, mk New) {
	limit := max(runtime.GOMAXPROCS(0)-1, 1)
	var computing atomic.Int32
	var exceeded atomic.Bool
	set, cert := defaultSettings(), certificate(t)
	set.TLSAddrs = []string{"127.0.0.1:0"}
	set.Certificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		defer computing.Add(-1)
		if int(computing.Add(1)) > limit {
			exceeded.Store(true)
		}
		for range 2000 { // yield, so that concurrent handshakes can overlap in this callback
			runtime.Gosched()
		}
		return cert(hello)
	}
	addr := newWorldWith(t, mk, set, "").e.TLSAddrs()[0].String()
	for range limit + 1 {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := io.WriteString(c, "\x16\x03\x01\x01\x00\x01"); err != nil { // the start of a ClientHello
			t.Fatal(err)
		}
	}
	var clients sync.WaitGroup
	for range 8 * limit {
		clients.Go(func() {
			c, err := tls.DialWithDialer(&net.Dialer{Timeout: testTimeout}, "tcp", addr, &tls.Config{InsecureSkipVerify: true})
			if err != nil {
				t.Error(err)
				return
			}
			c.Close()
		})
	}
	clients.Wait()
	if exceeded.Load() {
		t.Errorf("more than %d handshakes computed at once", limit)
	}
}

// testHandshakeShutdown checks that a client gets its response if its handshake is still queued or computing when the
// quiet time of a shutdown ends.
func testHandshakeShutdown(t *testing.T, mk New) {
	computing := make(chan struct{})
	set, cert := defaultSettings(), certificate(t)
	set.TLSAddrs, set.Quiet = []string{"127.0.0.1:0"}, short
	set.Certificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if hello.ServerName == "slow" {
			close(computing)
			<-time.After(short * 3 / 2) // stands for the work of a long queue
		}
		return cert(hello)
	}
	w := newWorldWith(t, mk, set, "", rawBackend(t, fixed(hello)).addr)
	if !w.direct() {
		t.Skip("a bridge or gateway has connections of its own")
	}
	w.addr, w.tls = w.e.TLSAddrs()[0].String(), &tls.Config{InsecureSkipVerify: true, ServerName: "slow"}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		<-computing
		done <- w.e.Shutdown(ctx)
	}()
	c := w.dial()
	c.send(get).want(200, "hello")
	c.Close()
	if err := <-done; err != nil {
		t.Errorf("Shutdown() = %v, want nil", err)
	}
}

// overlapSigner records whether the number of concurrent signatures exceeded limit.
type overlapSigner struct {
	crypto.Signer
	limit    int
	signing  atomic.Int32
	exceeded atomic.Bool
}

func (s *overlapSigner) Sign(rand io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	defer s.signing.Add(-1)
	if int(s.signing.Add(1)) > s.limit {
		s.exceeded.Store(true)
	}
	for range 2000 { // yield, so that concurrent signatures can overlap
		runtime.Gosched()
	}
	return s.Signer.Sign(rand, digest, opts)
}

// testH3HandshakeLimit checks that the RSA signatures of HTTP/3 handshakes count toward the limit on handshakes.
func testH3HandshakeLimit(t *testing.T, mk New) {
	cert := certtest.New(t, "ca").Issue(certtest.Options{Until: time.Hour, RSA: true}, "a").TLS(t)
	key := &overlapSigner{Signer: cert.PrivateKey.(crypto.Signer), limit: max(runtime.GOMAXPROCS(0)-1, 1)}
	cert.PrivateKey = key
	set := defaultSettings()
	set.TLSAddrs = []string{testenv.Addr(t)}
	set.Certificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &cert, nil }
	if err := openH3(newWorldWith(t, mk, set, "").e); err != nil {
		t.Fatal(err)
	}
	var clients sync.WaitGroup
	for range min(8*key.limit, 24) {
		clients.Go(func() {
			c, err := dialH3(set.TLSAddrs[0], &tls.Config{})
			if err != nil {
				t.Error(err)
				return
			}
			c.close()
		})
	}
	clients.Wait()
	if key.exceeded.Load() {
		t.Errorf("the number of concurrent signatures exceeded %d", key.limit)
	}
}
