package e2e

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/certtest"
)

// A client on a slow or lossy link is still in its TLS handshake when the node reloads. The old process serves it,
// although it has no other connection to wait for.
func TestReload_slowHandshake(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"http1", "http2", "stream"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			addr, ca := freeAddr(t), certtest.New(t, "sites")
			cert, key := ca.Leaf("a.example.org").Files(t, t.TempDir())
			n := startFileNode(t, settings{"proxy-tls-addr": addr, "tls-cert-file": cert, "tls-key-file": key})
			n.lbctl.run(0, "add", "pool", "web", "--health-type", "none")
			n.lbctl.run(0, "add", "backend", newBackend(t, "web").addr, "--pool", "web")
			n.lbctl.run(0, "add", "route", "web", "--pool", "web")
			if kind == "stream" {
				addr = freeAddr(t)
				const stream = `{"id":"s","address":"127.0.0.1","port":%s,"sni":["a.example.org"],"terminate_tls":true,"backend_pool":"web"}`
				n.must(2, http.MethodPost, "/streams", fmt.Sprintf(stream, portText(addr)))
			}
			wantHandshake(t, addr, ca, "a.example.org")

			// The client verifies the certificate in the middle of its handshake.
			begun, resume := make(chan struct{}), make(chan struct{})
			config := &tls.Config{RootCAs: ca.Pool(), ServerName: "a.example.org", VerifyConnection: func(tls.ConnectionState) error {
				close(begun)
				<-resume
				return nil
			}}
			transport := &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: kind == "http2"}
			defer transport.CloseIdleConnections()
			result := make(chan error, 1)
			go func() {
				a, err := exchange(&http.Client{Transport: transport, Timeout: time.Minute}, http.MethodPost, "https://"+addr+"/", "order")
				if err == nil && a.status != http.StatusOK {
					err = fmt.Errorf("the response is %s", a)
				}
				result <- err
			}()
			select {
			case <-begun:
			case err := <-result:
				t.Fatal(err)
			}
			n.reload(0)
			time.Sleep(time.Second) // longer than a process that waits for nothing keeps its connections
			close(resume)
			if err := <-result; err != nil {
				t.Error(err)
			}
		})
	}
}
