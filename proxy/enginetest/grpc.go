package enginetest

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/grpclog"
	"google.golang.org/grpc/interop"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// GRPC runs grpc-go's client and server through an engine, with cleartext and TLS clients. It covers the gRPC project's
// interop cases and additional cases of its own. Cases named in deviations are skipped with the given reason.
func GRPC(t *testing.T, mk New, deviations map[string]string) {
	for _, front := range []string{"h2c", "tls"} {
		t.Run(front, func(t *testing.T) {
			t.Parallel()
			w := newGRPCWorld(t, mk, front == "tls")
			for _, c := range append(interopCases(), ownGRPCCases()...) {
				t.Run(c.name, func(t *testing.T) {
					if why := deviations[c.name]; why != "" {
						t.Skip(why)
					}
					ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
					defer cancel()
					c.run(ctx, t, w)
				})
			}
		})
	}
}

// grpcWorld is an engine with a gRPC backend and a gRPC client.
type grpcWorld struct {
	*world
	cc      *grpc.ClientConn
	tc      testgrpc.TestServiceClient
	service *grpcService
}

type grpcCase struct {
	name string
	run  func(context.Context, *testing.T, *grpcWorld)
}

// newGRPCWorld starts a gRPC server behind an engine. If secure is set, the client uses TLS with ALPN.
func newGRPCWorld(t testing.TB, mk New, secure bool) *grpcWorld {
	t.Helper()
	service := &grpcService{TestServiceServer: interop.NewTestServer(), began: make(chan struct{}, 16), ended: make(chan error, 16)}
	set := defaultSettings()
	set.Idle = testTimeout // never close idle connections; grpc-go could not retry calls with large messages
	creds := insecure.NewCredentials()
	if secure {
		ca := certtest.New(t, "grpc")
		cert := ca.Leaf("lb.example").TLS(t)
		set.TLSAddrs = []string{"127.0.0.1:0"}
		set.Certificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &cert, nil }
		creds = credentials.NewTLS(&tls.Config{RootCAs: ca.Pool(), ServerName: "lb.example", MinVersion: tls.VersionTLS12})
	}
	w := newWorldWith(t, mk, set, "", serveGRPC(t, service))
	if !secure { // the TLS client covers the default protocol
		w.views.Put(state.KindPool, `{"id":"web","algorithm":"round_robin","health":{"type":"none"},"protocol":"h2c"}`)
		w.update()
	}
	addr := w.e.Addrs()[0]
	if secure {
		addr = w.e.TLSAddrs()[0]
	}
	// "passthrough" skips name resolution, and WithNoProxy ignores the environment's proxy.
	cc, err := grpc.NewClient("passthrough:///"+addr.String(), grpc.WithTransportCredentials(creds),
		grpc.WithAuthority("lb.example"), grpc.WithNoProxy(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxGRPC), grpc.MaxCallSendMsgSize(maxGRPC)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cc.Close() })
	return &grpcWorld{world: w, cc: cc, tc: testgrpc.NewTestServiceClient(cc), service: service}
}

// maxGRPC is the largest message size in the tests.
const maxGRPC = 32 << 20

func serveGRPC(t testing.TB, service testgrpc.TestServiceServer) string {
	t.Helper()
	ln, err := net.Listen("tcp", testenv.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer(grpc.MaxRecvMsgSize(maxGRPC), grpc.MaxSendMsgSize(maxGRPC))
	testgrpc.RegisterTestServiceServer(s, service)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Serve(ln)
	}()
	t.Cleanup(func() {
		s.Stop()
		<-done
	})
	return ln.Addr().String()
}

// interopCases returns the gRPC interop cases that need no credentials.
func interopCases() []grpcCase {
	call := func(name string, f func(context.Context, testgrpc.TestServiceClient, ...grpc.CallOption)) grpcCase {
		return grpcCase{name, func(ctx context.Context, t *testing.T, w *grpcWorld) {
			interopCall(t, func() { f(ctx, w.tc) })
		}}
	}
	return []grpcCase{
		call("empty_unary", interop.DoEmptyUnaryCall),
		call("large_unary", interop.DoLargeUnaryCall),
		call("client_streaming", interop.DoClientStreaming),
		call("server_streaming", interop.DoServerStreaming),
		call("ping_pong", interop.DoPingPong),
		call("empty_stream", interop.DoEmptyStream),
		call("timeout_on_sleeping_server", interop.DoTimeoutOnSleepingServer),
		call("cancel_after_begin", interop.DoCancelAfterBegin),
		call("cancel_after_first_response", interop.DoCancelAfterFirstResponse),
		call("custom_metadata", interop.DoCustomMetadata),
		call("status_code_and_message", interop.DoStatusCodeAndMessage),
		call("special_status_message", interop.DoSpecialStatusMessage),
		{"unimplemented_method", func(ctx context.Context, t *testing.T, w *grpcWorld) {
			interopCall(t, func() { interop.DoUnimplementedMethod(ctx, w.cc) })
		}},
		{"unimplemented_service", func(ctx context.Context, t *testing.T, w *grpcWorld) {
			interopCall(t, func() { interop.DoUnimplementedService(ctx, testgrpc.NewUnimplementedServiceClient(w.cc)) })
		}},
	}
}

// interopCall runs a case of package interop, which would exit the process on failure. See panicOnFatal.
func interopCall(t *testing.T, run func()) {
	t.Helper()
	defer func() {
		if v := recover(); v != nil {
			t.Fatal(v)
		}
	}()
	run()
}

// fatal is the failure message of an interop case.
type fatal string

// panicOnFatal makes grpc's logger panic instead of exiting, and discards all other output.
var panicOnFatal = sync.OnceFunc(func() {
	grpclog.SetLoggerV2(fatalLogger{grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard)})
})

type fatalLogger struct{ grpclog.LoggerV2 }

func (fatalLogger) Fatal(args ...any)                 { panic(fatal(fmt.Sprint(args...))) }
func (fatalLogger) Fatalln(args ...any)               { panic(fatal(fmt.Sprintln(args...))) }
func (fatalLogger) Fatalf(format string, args ...any) { panic(fatal(fmt.Sprintf(format, args...))) }

// grpcService extends the gRPC interop test server with the behavior that this package's additional cases need.
type grpcService struct {
	testgrpc.TestServiceServer
	began chan struct{} // receives a value each time an RPC starts blocking in the wait method
	ended chan error    // receives the context errors of waiting calls
}

// wait blocks until the call's context ends, and reports its start and end.
func (s *grpcService) wait(ctx context.Context) error {
	s.began <- struct{}{}
	select {
	case <-ctx.Done():
	case <-time.After(testTimeout):
	}
	err := ctx.Err()
	s.ended <- err
	return err
}
