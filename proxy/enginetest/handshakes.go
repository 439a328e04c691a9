package enginetest

import (
	"crypto/tls"
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// testHandshakeLimit checks that handshakes leave a CPU for other work, and that stalled clients do not use up the limit.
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
		for range 2000 { // let other handshakes get here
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
