package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lbnode/lbnode/test/testenv"
)

var netnsNames atomic.Int32

// newNetnsName returns a unique name for a network namespace, or for the prefix of several. It skips the test if it
// cannot make namespaces.
func newNetnsName(t *testing.T) string {
	t.Helper()
	if os.Geteuid() != 0 {
		testenv.Missing(t, "needs root for network namespaces")
	}
	testenv.Program(t, "ip")
	name := fmt.Sprintf("lbe%d-%d", os.Getpid(), netnsNames.Add(1))
	if out, err := exec.CommandContext(t.Context(), "ip", "netns", "add", name).CombinedOutput(); err != nil {
		testenv.Missingf(t, "cannot make network namespaces here: %v: %s", err, out)
	}
	mustRun(t, "ip", "netns", "del", name)
	return name
}

// addNetns creates a network namespace that has only loopback, and lasts until the test ends.
func addNetns(t *testing.T, name string) {
	t.Helper()
	mustRun(t, "ip", "netns", "add", name)
	t.Cleanup(func() { mustRun(t, "ip", "netns", "del", name) })
	runIP(t, name, "link set lo up")
}

// runIP runs commands of ip(8), one per line, in a namespace, and returns their output.
func runIP(t *testing.T, netns, format string, args ...any) string {
	t.Helper()
	return mustFeed(t, fmt.Sprintf(format, args...)+"\n", "ip", "-n", netns, "-batch", "-")
}

// setSysctl sets a namespace's parameter below net/ipv4.
func setSysctl(t *testing.T, netns, name, value string) {
	t.Helper()
	if err := inNetns(netns, func() error { return os.WriteFile("/proc/sys/net/ipv4/"+name, []byte(value), 0o644) }); err != nil {
		t.Fatal(err)
	}
}

// listenerIn returns a function that opens TCP ports in a namespace.
func listenerIn(netns string) func(addr string) (net.Listener, error) {
	return func(addr string) (ln net.Listener, err error) {
		err = inNetns(netns, func() (err error) {
			ln, err = net.Listen("tcp", addr)
			return err
		})
		return ln, err
	}
}

// listenIn opens a TCP port in a namespace until the test ends.
func listenIn(t *testing.T, netns, addr string) net.Listener {
	t.Helper()
	ln, err := listenerIn(netns)(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return ln
}

// listenUDPIn opens a UDP port in a namespace until the test ends.
func listenUDPIn(t *testing.T, netns, addr string) (conn net.PacketConn) {
	t.Helper()
	if err := inNetns(netns, func() (err error) { conn, err = net.ListenPacket("udp", addr); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// serveIn serves HTTP in a namespace until the server is closed or the test ends.
func serveIn(t *testing.T, netns, addr string, h http.Handler) *http.Server {
	t.Helper()
	srv := &http.Server{Handler: h}
	go srv.Serve(listenIn(t, netns, addr))
	t.Cleanup(func() { srv.Close() })
	return srv
}

// inNetns runs f on a thread that temporarily enters the network namespace. Sockets that f creates stay in that
// namespace.
//
// The thread must not exit, because that would kill the nodes it has started (see childAttr).
func inNetns(name string, f func() error) error {
	leave, err := enterNetns(name)
	if err != nil {
		return err
	}
	defer leave()
	return f()
}

// enterNetns moves the calling goroutine to a network namespace, until it first calls leave.
func enterNetns(name string) (leave func(), err error) {
	other, err := openNetns("/run/netns/" + name)
	if err != nil {
		return nil, err
	}
	defer unix.Close(other)
	runtime.LockOSThread()
	own, err := openNetns("/proc/thread-self/ns/net")
	if err != nil {
		runtime.UnlockOSThread()
		return nil, err
	}
	leave = sync.OnceFunc(func() {
		if back := unix.Setns(own, unix.CLONE_NEWNET); back != nil {
			panic(fmt.Sprintf("a thread cannot return from network namespace %s: %v", name, back))
		}
		unix.Close(own)
		runtime.UnlockOSThread()
	})
	if err := unix.Setns(other, unix.CLONE_NEWNET); err != nil {
		leave()
		return nil, err
	}
	return leave, nil
}

func openNetns(path string) (int, error) {
	return unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
}

// dialFrom returns a dial function that connects from within a network namespace.
func dialFrom(netns string) dialFunc {
	return func(ctx context.Context, network, addr string) (conn net.Conn, err error) {
		err = inNetns(netns, func() (err error) {
			conn, err = (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, network, addr)
			return err
		})
		return conn, err
	}
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// dialIn is like dialFrom, but uses d, and only dials IP addresses. It occupies no thread while it waits for the server,
// so it suits a crowd. An empty name stands for the test's own namespace.
func dialIn(netns string, d net.Dialer) dialFunc {
	if netns == "" {
		return d.DialContext
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		leave, err := enterNetns(netns)
		if err != nil {
			return nil, err
		}
		defer leave()
		left := false
		once := d
		once.Control = func(network, addr string, c syscall.RawConn) error {
			if left {
				return fmt.Errorf("a second socket would not be in network namespace %s", netns)
			}
			left = true
			leave() // the socket stays in the namespace
			if d.Control == nil {
				return nil
			}
			return d.Control(network, addr, c)
		}
		return once.DialContext(ctx, network, addr)
	}
}
