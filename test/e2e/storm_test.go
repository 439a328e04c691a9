package e2e

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/certtest"
)

// clientHello returns the first message of a TLS client. Replaying it costs the client nothing and the server a signature.
func clientHello(t *testing.T) []byte {
	t.Helper()
	client, server := net.Pipe()
	defer server.Close()
	go func() { _ = tls.Client(client, &tls.Config{ServerName: "a.example"}).Handshake() }() // fails when the pipe closes
	b := make([]byte, 16<<10)
	n, err := server.Read(b)
	if err != nil {
		t.Fatal(err)
	}
	return b[:n]
}

// startHandshake sends hello and waits for the server's first byte.
func startHandshake(addr string, hello []byte) error {
	c, err := net.DialTimeout("tcp", addr, formTime)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(4 * formTime)); err != nil {
		return err
	}
	if _, err := c.Write(hello); err != nil {
		return err
	}
	var first [1]byte
	if _, err := c.Read(first[:]); err != nil {
		return err
	}
	if first[0] != 22 {
		return fmt.Errorf("got a record of type %d, want a handshake", first[0])
	}
	return nil
}

// A flood of RSA handshakes sent to the leader causes neither an election nor a failed write. The test saturates the
// CPUs, so it does not run in parallel with others.
func TestHandshakeStorm_leaderStays(t *testing.T) {
	const clients, handshakesEach = 1500, 2
	cert, key := certtest.New(t, "ca").Issue(certtest.Options{From: -time.Hour, Until: time.Hour, RSA: true}, "a.example").Files(t, t.TempDir())
	c, addrs := &cluster{t: t}, map[*node]string{}
	for range 3 {
		addr := freeAddr(t)
		n := c.add("--proxy-tls-addr", addr, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-handshake-timeout", "2m")
		n.env = []string{"GOMAXPROCS=2"} // limit the node's CPU, so that the handshakes saturate it on any machine
		addrs[n] = addr
	}
	c.start()
	leader, hello := c.leader(), clientHello(t)
	term := leader.raftTerm()

	var storm sync.WaitGroup
	defer storm.Wait()
	var finished atomic.Int32
	for range clients {
		storm.Go(func() {
			defer finished.Add(1)
			for range handshakesEach {
				if err := startHandshake(addrs[leader], hello); err != nil && !t.Failed() {
					t.Errorf("handshake: %v", err)
				}
			}
		})
	}
	for i := 0; finished.Load() < clients; i++ {
		a, err := c.nodes[i%3].call(http.MethodPut, "/frontends/f", api.FrontendInput{Key: fmt.Sprint("k", i)})
		if err != nil || a.status/100 != 2 {
			t.Fatalf("write %d during the storm: %s, %v", i, a, err)
		}
	}
	for _, n := range c.nodes {
		if now := n.raftTerm(); now != term {
			t.Errorf("%s is in term %d, want %d", n.name, now, term)
		}
	}
}
