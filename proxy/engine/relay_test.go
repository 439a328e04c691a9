//go:build linux

package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/enginetest"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/proxyproto"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/test/testenv"
)

// connect opens a connection through a new stream "s", and returns both of its ends.
func (w *streamLab) connect(members string) (client, server *net.TCPConn) {
	w.t.Helper()
	addr, conns := w.accepting()
	w.pool("s", "", addr)
	w.stream("s", w.addr, members)
	client, server = w.dial(w.addr), receive(w.t, conns)
	w.send(server, "hi")
	w.expect(client, "hi")
	return client, server
}

func TestRelay_countsAndLogs(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		client, server := w.connect("")
		w.send(client, "hello")
		w.expect(server, "hello")
		open := w.proxy.Stats().Snapshot("n").Streams["s"]
		if open.Active != 1 || open.BytesIn != 5 || open.BytesOut != 2 || w.proxy.Set().InFlight("s0") != 1 {
			t.Errorf("counters of the open stream = %+v", open)
		}
		client.Close()
		server.Close()
		e := w.logged("")
		if e.Stream != "s" || e.Proto != "TCP" || e.Pool != "s" || e.Backend != "s0" || e.BytesIn != 5 || e.BytesOut != 2 || e.Client.String() != "127.0.0.1" || e.Result != stats.OK {
			t.Errorf("access log entry = %+v", e)
		}
		s := w.proxy.Stats().Snapshot("n")
		if got := s.Streams["s"]; got.Active != 0 || got.Requests() != 1 || got.BytesIn != 5 || s.Total.BytesIn != 5 || s.Total.FailedMilli+s.Backends["s0"].FailedMilli != 0 {
			t.Errorf("counters after the stream = %+v", s)
		}
		w.await("the connection is released", func() bool { return w.engine.connLimit.Conns() == 0 })
	})
}

func TestRelay_halfClose(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		for _, clientFirst := range []bool{true, false} {
			first, second := w.connect("")
			if !clientFirst {
				first, second = second, first
			}
			w.send(first, "last")
			_ = first.CloseWrite()
			w.expect(second, "last")
			w.expectEnd(second, io.EOF)
			w.send(second, "reply")
			second.Close()
			w.expect(first, "reply")
			w.expectEnd(first, io.EOF)
			w.logged("")
		}
	})
}

func TestRelay_passesOnReset(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		for _, reason := range []string{"client_gone", "reset"} {
			broken, other := w.connect("")
			if reason == "reset" {
				broken, other = other, broken
			}
			w.send(broken, "fatal error")
			_ = broken.SetLinger(0)
			broken.Close()
			w.expect(other, "fatal error")
			w.expectEnd(other, syscall.ECONNRESET)
			w.logged(reason)
		}
	})
}

// TestRelay_backPressure fills each direction until the sender blocks. The sender stays blocked for longer than
// StallTimeout, which must not apply to streams.
func TestRelay_backPressure(t *testing.T) {
	const stall = 40 * time.Millisecond
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		client, server := w.connect("")
		data := make([]byte, 1<<20)
		_, _ = rand.NewChaCha8([32]byte{}).Read(data)
		for _, ends := range [][2]*net.TCPConn{{client, server}, {server, client}} {
			sent := 0
			for err := error(nil); !errors.Is(err, os.ErrDeadlineExceeded); {
				if err != nil || sent > 128<<20 {
					t.Fatalf("the sender was not blocked after %d bytes: %v", sent, err)
				}
				var n int
				_ = ends[0].SetWriteDeadline(time.Now().Add(4 * stall))
				n, err = ends[0].Write(data[sent%len(data):])
				sent += n
			}
			_ = ends[0].CloseWrite()
			got, err := io.ReadAll(ends[1])
			if want := bytes.Repeat(data, sent/len(data)+1)[:sent]; err != nil || !bytes.Equal(got, want) {
				t.Fatalf("received %d of %d bytes: %v", len(got), sent, err)
			}
		}
		w.logged("")
	}, func(c *Config) {
		if !c.Portable { // without epoll, StallTimeout also limits the final writes after a close
			c.Limits.StallTimeout = stall
		}
	})
}

// TestRelay_manySmallMessages checks that batched reads and writes keep each connection's bytes in order.
func TestRelay_manySmallMessages(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		w.pool("s", "", w.greeter(""))
		w.stream("s", w.addr, "")
		const clients = 20
		done := make(chan error, clients)
		for i := range clients {
			c := w.dial(w.addr)
			go func() {
				var want []byte
				for n := range 200 {
					message := bytes.Repeat([]byte{byte(i + n)}, 1+n*n%3000)
					want = append(want, message...)
					_, _ = c.Write(message) // the comparison below detects a failure
				}
				_ = c.CloseWrite()
				got, err := io.ReadAll(c)
				if err == nil && !bytes.Equal(got, want) {
					err = fmt.Errorf("the echo has %d bytes and differs from the %d bytes sent", len(got), len(want))
				}
				done <- err
			}()
		}
		for range clients {
			if err := receive(t, done); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestRelay_idleTimeout(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		w.pool("s", "", w.greeter(""))
		w.stream("s", w.addr, `,"timeouts":{"connect":"1m","idle":"50ms"}`)
		w.expectEnd(w.dial(w.addr), io.EOF)
		w.logged("idle_timeout")
		if errs := w.proxy.Stats().Snapshot("n").Backends["s0"].Errors; len(errs) > 0 {
			t.Errorf("the idle connection counted against its backend: %v", errs)
		}
	})
}

// TestRelay_deadPeer makes one peer drop all packets, like a host that has lost power.
func TestRelay_deadPeer(t *testing.T) {
	testenv.Long(t) // the kernel needs four seconds, because keep-alive times are whole seconds
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		deadClient, server := w.connect("")
		client, deadServer := w.connect("")
		for _, c := range []*net.TCPConn{deadClient, deadServer} {
			w.await("all data is acknowledged", func() (done bool) {
				raw, _ := c.SyscallConn()
				_ = raw.Control(func(fd uintptr) {
					_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1)
					dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
					unacked, _ := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
					done = unacked == 0 && unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll) == nil
				})
				return done
			})
		}
		w.expectEnd(server, syscall.ECONNRESET)
		w.expectEnd(client, syscall.ECONNRESET)
	}, func(c *Config) { c.Limits.PingAfter, c.Limits.PingWait = time.Second, time.Second })
}

func TestRelay_picksBackends(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		count := func(n int) map[string]int {
			seen := map[string]int{}
			for range n {
				name := make([]byte, 1)
				_, _ = io.ReadFull(w.dial(w.addr), name)
				seen[string(name)]++
			}
			return seen
		}
		want := func(what string, got map[string]int, text string) {
			t.Helper()
			if fmt.Sprint(got) != text {
				t.Errorf("%s: connections by backend = %v, want %s", what, got, text)
			}
		}
		_, port, _ := net.SplitHostPort(w.greeter("f"))
		w.pool("spare", "", "localhost:"+port)
		w.pool("s", `,"fallback":"spare"`, w.greeter("a"))
		w.put(state.KindBackend, fmt.Sprintf(`{"id":"heavy","pool":"s","address":%q,"weight":%d}`, w.greeter("b"), 3*w.weightOf("s0")),
			fmt.Sprintf(`{"id":"backup","pool":"s","address":%q,"backup":true}`, w.greeter("c")))
		w.stream("s", w.addr, `,"algorithm":"round_robin"`)
		want("weights", count(8), "map[a:2 b:6]")
		w.stream("s", w.addr, `,"algorithm":"ip_hash"`)
		if got := count(8); len(got) != 1 {
			t.Errorf("ip_hash sent one client to %v", got)
		}
		w.view.Admin(state.AdminStopped, "s0", "heavy")
		w.update()
		want("backup", count(2), "map[c:2]")
		w.view.Admin(state.AdminStopped, "backup")
		w.update()
		want("fallback", count(2), "map[f:2]")
		w.pool("other", "", w.greeter("o"))
		w.stream("s", w.addr, `,"split":[{"pool":"s","weight":1},{"pool":"other","weight":1}]`)
		if got := count(40); len(got) != 2 || got["f"]+got["o"] != 40 {
			t.Errorf("split: connections by backend = %v", got)
		}
	})
}

func (w *streamLab) weightOf(id string) int {
	b, _ := w.view.View().Backend(id)
	return b.Weight
}

func TestRelay_retriesConnect(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		w.pool("s", "", testenv.Addr(t), testenv.Addr(t), w.greeter("ok"))
		w.stream("s", w.addr, `,"algorithm":"round_robin"`)
		for range 3 {
			c := w.dial(w.addr)
			w.send(c, "early")
			_ = c.CloseWrite()
			w.expect(c, "okearly")
			if e := w.logged(""); e.Backend != "s2" || e.Error != "" {
				t.Errorf("access log entry = %+v", e)
			}
		}
		w.view.Admin(state.AdminStopped, "s2")
		w.update()
		w.expectEnd(w.dial(w.addr), io.EOF) // waits for a restart
		w.logged("connect_failed")
		w.expectEnd(w.dial(w.addr), io.EOF)
		if e := w.logged("connect_failed"); e.Attempts != 2 || e.Error == "" {
			t.Errorf("access log entry = %+v", e)
		}
		w.view.Admin(state.AdminStopped, "s0", "s1")
		w.update()
		w.expectEnd(w.dial(w.addr), io.EOF)
		w.logged("no_backend")
	})
}

func TestRelay_queue(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		w.pool("s", `,"max_connections":1,"queue":{"size":1,"timeout":"1m"}`, w.greeter("hi"))
		w.stream("s", w.addr, "")
		first := w.dial(w.addr)
		w.expect(first, "hi")
		queued := w.dial(w.addr)
		w.send(queued, "early")
		_ = queued.CloseWrite()
		w.await("the connection is queued", func() bool { _, n, _ := w.proxy.Set().Pool("s").Queue(); return n == 1 })
		w.expectEnd(w.dial(w.addr), io.EOF)
		w.logged("queue_full")
		first.Close()
		w.expect(queued, "hiearly")
		w.logged("")
		w.logged("")

		w.pool("s", `,"max_connections":1,"queue":{"size":1,"timeout":"30ms"}`)
		w.expect(w.dial(w.addr), "hi")
		w.expectEnd(w.dial(w.addr), io.EOF)
		w.logged("queue_timeout")
	})
}

func TestRelay_accessAndLimits(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		rejected := func(ip, reason string) {
			t.Helper()
			w.expectEnd(w.dialFrom(ip, w.addr), io.EOF)
			w.logged(reason)
		}
		w.pool("s", "", w.greeter("hi"))
		w.put(state.KindNetwork, `{"id":"bad","addresses":["127.0.0.9"]}`)
		w.stream("s", w.addr, `,"access":{"deny":["@bad"]}`)
		rejected("127.0.0.9", "access_denied")
		w.put(state.KindNetwork, `{"id":"bad","addresses":["127.0.0.8"]}`)
		rejected("127.0.0.8", "access_denied")
		first := w.dial(w.addr)
		w.expect(first, "hi")
		w.stream("s", w.addr, `,"max_connections":2,"max_connections_per_client":1`)
		rejected("127.0.0.1", "client_connections")
		w.expect(w.dialFrom("127.0.0.2", w.addr), "hi")
		rejected("127.0.0.3", "connection_refused")
		first.Close()
		w.logged("")
		w.expect(w.dial(w.addr), "hi")
	})
}

func TestRelay_proxyProtocol(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		w.pool("s", `,"proxy_protocol":"v1"`, w.greeter(""))
		w.stream("s", w.addr, `,"access":{"deny":["192.0.2.66"]}`)
		direct := w.dial(w.addr)
		w.expect(direct, fmt.Sprintf("PROXY TCP4 127.0.0.1 127.0.0.1 %d %d\r\n", addrPortOf(direct.LocalAddr()).Port(), w.addr.Port()))
		behind := w.dialFrom("127.0.0.2", w.addr)
		w.send(behind, "PROXY TCP4 192.0.2.7 192.0.2.1 1234 80\r\nearly")
		w.expect(behind, "PROXY TCP4 192.0.2.7 192.0.2.1 1234 80\r\nearly")
		denied := w.dialFrom("127.0.0.2", w.addr)
		w.send(denied, "PROXY TCP4 192.0.2.66 192.0.2.1 1234 80\r\n")
		w.expectEnd(denied, io.EOF)
		w.logged("access_denied")
		direct.Close()
		behind.Close()
		w.await("the connections are released", func() bool { return w.engine.connLimit.Conns() == 0 })
	}, func(c *Config) { c.ProxyFrom = proxyproto.Trust{netip.MustParsePrefix("127.0.0.2/32")} })
}

func TestRelay_addressAndRange(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		at := func(ip string) netip.AddrPort { return netip.AddrPortFrom(netip.MustParseAddr(ip), w.addr.Port()) }
		if err := w.engine.OpenPort(ports.Socket{Addr: at("127.0.0.2"), Protocol: ports.TCP}); err != nil {
			t.Fatal(err)
		}
		w.backendAt(at("127.0.0.3").String(), func(c *net.TCPConn) { greet(c, "same port") })
		w.pool("range", "", "127.0.0.3:1")
		w.stream("range", netip.AddrPortFrom(w.addr.Addr(), w.addr.Port()-5), fmt.Sprintf(`,"last_port":%d,"same_port":true`, w.addr.Port()))
		w.pool("vip", "", w.greeter("vip"))
		w.stream("vip", w.addr, `,"address":"127.0.0.2"`)
		w.expect(w.dial(w.addr), "same port")
		w.expect(w.dial(at("127.0.0.2")), "vip")
	})
}

func TestRelay_survivesChanges(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		w.pool("s", "", w.greeter("a"))
		w.stream("s", w.addr, "")
		c := w.dial(w.addr)
		w.expect(c, "a")
		w.pool("s", "", w.greeter("b"))
		w.expect(w.dial(w.addr), "b")
		w.view.Admin(state.AdminStopped, "s0").Delete(state.KindStream, "s").Delete(state.KindBackend, "s0")
		w.update()
		w.expectEnd(w.dial(w.addr), io.EOF)
		w.logged("no_stream")
		w.engine.ClosePort(ports.Socket{Addr: w.addr, Protocol: ports.TCP})
		w.engine.DrainAddr(w.addr.Addr(), time.Nanosecond, time.Hour)
		w.engine.Drain()
		w.echo(c)
		if n := w.proxy.Set().InFlight("s0"); n != 2 {
			t.Errorf("InFlight() = %d, want 2", n)
		}
	})
}

func TestRelay_resetWhenAddressIsLost(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		client, server := w.connect("")
		w.engine.DrainAddr(w.addr.Addr(), 0, time.Millisecond)
		w.expectEnd(client, syscall.ECONNRESET)
		w.expectEnd(server, syscall.ECONNRESET)
		w.logged("drain_closed")
	})
}

func TestRelay_shutdownWaits(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		client, server := w.connect("")
		ctx, cancel := context.WithTimeout(context.Background(), enginetest.TestTimeout)
		defer cancel()
		done := make(chan error, 1)
		go func() { done <- w.engine.HandOver(ctx) }()
		w.await("the loop is shutting down", func() bool {
			l, stage := w.engine.allLoops()[0], make(chan int, 1)
			return !l.post(func() { stage <- l.stage }) || <-stage != stageServe
		})
		w.send(client, "still there")
		w.expect(server, "still there")
		client.Close()
		server.Close()
		if err := receive(t, done); err != nil {
			t.Errorf("HandOver() = %v", err)
		}
	})
}

func TestRelay_cutOff(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		client, server := w.connect("")
		w.engine.CutOff("s0")
		w.expectEnd(client, syscall.ECONNRESET)
		w.expectEnd(server, syscall.ECONNRESET)
		w.logged("drain_closed")

		client, _ = w.connect("")
		for _, closes := range []bool{false, true} {
			w.put(state.KindPool, fmt.Sprintf(`{"id":"s","health":{"type":"tcp"},"close_on_down":%t}`, closes))
			up := w.view.Verdict(state.VerdictUp).View()
			down := w.view.Verdict(state.VerdictDown).View()
			if ids := proxy.VotedDown(up, down); (len(ids) == 1) != closes || len(proxy.VotedDown(down, up)) > 0 {
				t.Errorf("with close_on_down %t, VotedDown() = %v", closes, ids)
			}
		}
		w.update()
		w.engine.CutOffStreams("s0")
		w.expectEnd(client, syscall.ECONNRESET)
		w.logged("backend_down")
	})
}

func TestRelay_cutOffStreamsSparesHTTP(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		addr, conns := w.accepting()
		w.pool("s", "", addr)
		w.stream("s", w.addr, "")
		w.put(state.KindRoute, `{"id":"web","backend_pool":"s"}`)
		web := w.dial(addrPortOf(w.engine.Addrs()[0]))
		w.send(web, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		server := receive(t, conns)
		w.expect(server, "GET /")
		client := w.dial(w.addr)
		w.send(receive(t, conns), "hi")
		w.expect(client, "hi")
		w.engine.CutOffStreams("s0")
		w.expectEnd(client, syscall.ECONNRESET)
		w.send(server, "HTTP/1.1 204 No Content\r\n\r\n")
		w.expect(web, "HTTP/1.1 204")
	})
}

func TestRelay_fenced(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		client, server := w.connect("")
		w.proxy.Set().SetLease(time.Now().Add(-time.Second))
		w.expectEnd(w.dial(w.addr), io.EOF)
		w.logged("fenced")
		w.send(client, "still there")
		w.expect(server, "still there")
	})
}

// TestRelay_idleMemory is not parallel, because it measures the whole process. Both peers use bare descriptors, which
// take no heap.
func TestRelay_idleMemory(t *testing.T) {
	const conns, most = 500, 2500
	w := newStreamLab(t)
	socket := func() int {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		return fd
	}
	fds, backend := make([]int, 0, 2*conns+1), netip.MustParseAddrPort(testenv.Addr(t))
	t.Cleanup(func() {
		for _, fd := range fds {
			unix.Close(fd)
		}
	})
	ln := socket()
	fds = append(fds, ln)
	if err := errors.Join(unix.SetsockoptInt(ln, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1), unix.Bind(ln, &unix.SockaddrInet4{Addr: backend.Addr().As4(), Port: int(backend.Port())}), unix.Listen(ln, conns)); err != nil {
		t.Fatal(err)
	}
	w.pool("s", "", backend.String())
	w.stream("s", w.addr, "")
	before, _ := processMemory()
	for range conns {
		fd := socket()
		fds = append(fds, fd)
		if err := unix.Connect(fd, &unix.SockaddrInet4{Addr: w.addr.Addr().As4(), Port: int(w.addr.Port())}); err != nil {
			t.Fatal(err)
		}
		if _, err := unix.Write(fd, []byte("hello")); err != nil {
			t.Fatal(err)
		}
	}
	w.await("all connections are relayed", func() bool { return w.proxy.Stats().Snapshot("n").Streams["s"].BytesIn == 5*conns })
	after, _ := processMemory()
	per := (after - before) / conns
	t.Logf("an idle stream holds %d bytes", per)
	if per > most {
		t.Errorf("want at most %d", most)
	}
}
