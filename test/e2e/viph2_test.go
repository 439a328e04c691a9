package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/interop"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/certtest"
)

// vipStreams is the number of concurrent requests on each HTTP/2 connection.
const vipStreams = 3

// secureCluster is like newCluster with TLS listeners on the proxies. It also returns their addresses and a client TLS
// configuration.
func secureCluster(t *testing.T, size int, flags ...string) (*cluster, map[*node]string, *tls.Config) {
	t.Helper()
	ca := certtest.New(t, "vip")
	cert, key := ca.Leaf("vip").Files(t, t.TempDir())
	c, addrs := &cluster{t: t}, map[*node]string{}
	for range size {
		addr := freeAddr(t)
		n := c.add(append([]string{"--proxy-tls-addr", addr, "--tls-cert-file", cert, "--tls-key-file", key}, flags...)...)
		addrs[n] = addr
	}
	c.start()
	return c, addrs, &tls.Config{RootCAs: ca.Pool(), ServerName: "vip"}
}

// dialer returns a dial function that ignores the requested address and connects to a ready node.
func (v *vip) dialer(addr func(*node) string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, _ string) (net.Conn, error) {
		n := v.pick()
		if n == nil {
			return nil, errors.New("no node is ready")
		}
		return new(net.Dialer).DialContext(ctx, "tcp", addr(n))
	}
}

// speakH2 adds HTTP/2 clients, both cleartext and TLS. Each keeps its connection until it receives GOAWAY.
func (v *vip) speakH2(t *testing.T, secure map[*node]string, trust *tls.Config) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	for name, addr := range map[string]func(*node) string{
		"http":  func(n *node) string { return n.proxy },
		"https": func(n *node) string { return secure[n] },
	} {
		dial := v.dialer(addr)
		tr := &http.Transport{
			Protocols: new(http.Protocols), TLSClientConfig: trust,
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) },
		}
		tr.Protocols.SetHTTP2(true)
		tr.Protocols.SetUnencryptedHTTP2(true)
		client := &http.Client{Transport: tr, Timeout: vipPatience}
		for i := range vipStreams {
			v.wg.Go(func() {
				for ; ctx.Err() == nil; i++ {
					if err := exchangeH2(client, name+"://vip/", i%2 == 1); err != nil {
						v.fail(name+" by HTTP/2", err)
					} else {
						v.passed.Add(1)
					}
					pause(ctx, 5*time.Millisecond)
				}
			})
		}
		t.Cleanup(tr.CloseIdleConnections)
	}
	v.stopping(cancel)
}

func exchangeH2(c *http.Client, url string, post bool) error {
	method, body := http.MethodGet, io.Reader(nil)
	if post {
		method, body = http.MethodPost, strings.NewReader("hello")
	}
	r, err := http.NewRequest(method, url, body)
	if err != nil {
		return err
	}
	resp, err := c.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err == nil && (resp.StatusCode != http.StatusOK || resp.ProtoMajor != 2) {
		err = fmt.Errorf("%s %d: %s", resp.Proto, resp.StatusCode, strings.TrimSpace(string(b)))
	}
	return err
}

// speakGRPC starts a gRPC service behind its own route and adds clients that make unary and bidirectional streaming
// calls.
func (v *vip) speakGRPC(t *testing.T, c *cluster) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer()
	testgrpc.RegisterTestServiceServer(s, interop.NewTestServer())
	go func() { _ = s.Serve(ln) }() // returns when Stop is called
	t.Cleanup(s.Stop)
	pool := quickPool("grpc")
	pool.Protocol, pool.Health.Type = "h2c", "tcp"
	n := c.alive()[0]
	n.must(2, http.MethodPut, "/pools/grpc", pool)
	n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: "grpc1", Address: ln.Addr().String(), Pool: "grpc"})
	n.must(2, http.MethodPut, "/routes/grpc", api.RouteInput{ID: "grpc", BackendPool: "grpc", Match: api.MatchInput{Host: "grpc.vip"}})
	cc, err := grpc.NewClient("passthrough:///vip", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithAuthority("grpc.vip"),
		grpc.WithNoProxy(), grpc.WithContextDialer(v.dialer(func(n *node) string { return n.proxy })))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cc.Close() })
	client := testgrpc.NewTestServiceClient(cc)
	for _, n := range c.nodes {
		eventually(t, formTime, "gRPC through "+n.name, func() error { return callGRPC(client, false) })
	}
	ctx, cancel := context.WithCancel(context.Background())
	for i := range vipStreams {
		v.wg.Go(func() {
			for ; ctx.Err() == nil; i++ {
				if err := callGRPC(client, i%2 == 1); err != nil {
					v.fail("gRPC", err)
				} else {
					v.passed.Add(1)
				}
				pause(ctx, 5*time.Millisecond)
			}
		})
	}
	v.stopping(cancel)
}

func callGRPC(c testgrpc.TestServiceClient, streams bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), vipPatience)
	defer cancel()
	if !streams {
		_, err := c.EmptyCall(ctx, &testgrpc.Empty{})
		return err
	}
	stream, err := c.FullDuplexCall(ctx)
	if err != nil {
		return err
	}
	for range 3 {
		if err := stream.Send(&testgrpc.StreamingOutputCallRequest{ResponseParameters: []*testgrpc.ResponseParameters{{Size: 1000}}}); err != nil {
			return err
		}
		if _, err := stream.Recv(); err != nil {
			return err
		}
		pause(ctx, 20*time.Millisecond)
	}
	if err := stream.CloseSend(); err != nil {
		return err
	}
	if _, err = stream.Recv(); errors.Is(err, io.EOF) {
		return nil
	}
	return fmt.Errorf("the stream ended with %w", err)
}
