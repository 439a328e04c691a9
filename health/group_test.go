package health

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
)

func TestPlain(t *testing.T) {
	t.Parallel()
	if !canGroup {
		t.Skip("probes are not grouped on this system")
	}
	for _, tc := range []struct {
		address string
		tune    func(*state.PoolSpec)
		want    bool
	}{
		{"10.0.0.1:80", nil, true},
		{"[2001:db8::1]:80", nil, true},
		{"10.0.0.1:80", func(p *state.PoolSpec) { p.Health.Type = state.CheckTCP }, true},
		{"10.0.0.1:80", func(p *state.PoolSpec) { p.Protocol = state.ProtocolH2C }, false},
		{"10.0.0.1:80", func(p *state.PoolSpec) { p.Health.Type = state.CheckGRPC }, false},
		{"https://10.0.0.1:443", nil, false},
		{"web1.example.org:80", nil, false},
	} {
		if got := newPlainProbe(newCheck(backend(tc.address), pool(tc.tune), "")); got != nil != tc.want {
			t.Errorf("plain(%s) = %v, want one: %v", tc.address, got, tc.want)
		}
	}
}

// silent starts a server that accepts connections and never responds.
func silent(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String()
}

// When responsive, unresponsive and connection-refusing backends are probed in one batch, no probe waits for another.
func TestProbeAll_slowOnes(t *testing.T) {
	t.Parallel()
	if !canGroup {
		t.Skip("probes are not grouped on this system")
	}
	good, mute := raw(t, "HTTP/1.1 204 No Content\r\n\r\n"), silent(t)
	short := pool(func(p *state.PoolSpec) { p.Health.Timeout = state.Duration(200 * time.Millisecond) })
	order := make(chan string, 40)
	var all []*plainProbe
	add := func(address string, settings *state.Pool) {
		p := newPlainProbe(newCheck(backend(address), settings, ""))
		p.done = func(o outcome) {
			if o.ok {
				order <- "up"
			} else {
				order <- o.reason
			}
		}
		all = append(all, p)
	}
	add(mute, pool(nil))
	add(mute, short)
	for range 30 {
		add(good, short)
	}
	add("127.0.0.1:1", short)

	ctx, cancel := context.WithCancel(t.Context())
	over := make(chan struct{})
	go func() {
		probeAll(ctx, all)
		close(over)
	}()
	got := map[string]int{}
	for range len(all) - 2 {
		got[<-order]++
	}
	if got["up"] != 30 || got["connection refused"] != 1 {
		t.Errorf("outcomes before the first timeout are %v, want 30 up and one refused", got)
	}
	if o := <-order; o != "no answer within 200ms" {
		t.Errorf("the silent backend's outcome is %q", o)
	}
	select {
	case <-over:
		t.Error("the group ended before the probe that has a minute")
	default:
	}
	cancel()
	<-over
	if o := <-order; o == "up" {
		t.Error("a probe that was broken off has passed")
	}
}

// FuzzAnswer checks that parsing a response in one piece and byte by byte gives the same result.
func FuzzAnswer(f *testing.F) {
	for _, s := range []string{
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", "HTTP/1.1 200 OK\r\n\r\nuntil the end", "HTTP/1.0 404 Not Found\n\n",
		"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", "SSH-2.0-OpenSSH\r\n",
		"HTTP/1.1 101 Switching Protocols\r\n\r\n", "HTTP/1.1 2", "HTTP/1.1 100 Continue\r\n\r\n", "\r\n", "",
	} {
		f.Add([]byte(s), false)
		f.Add([]byte(s), true)
	}
	f.Fuzz(func(t *testing.T, b []byte, head bool) {
		if len(b) > 4<<10 {
			t.Skip("reading it byte by byte takes too long")
		}
		method := map[bool]string{false: "GET", true: "HEAD"}[head]
		var whole, slow responseParser
		_, err := whole.add(b, method, true)
		var slowErr error
		over := false
		for i := 0; i < len(b) && !over; i++ {
			over, slowErr = slow.add(b[i:i+1], method, false)
		}
		if !over {
			_, slowErr = slow.add(nil, method, true)
		}
		if whole.status != slow.status || (err == nil) != (slowErr == nil) {
			t.Errorf("%q: at once %d, %v; byte by byte %d, %v", b, whole.status, err, slow.status, slowErr)
		}
	})
}

// If a backend keeps the connection open, the probe finishes as soon as the response is complete.
func TestResponseParser_doesNotWaitForClose(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]bool{
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok":                                   true,
		"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok":                                   false,
		"HTTP/1.1 204 No Content\r\n\r\n":                                                  true,
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n":                   true,
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n":                 false,
		"HTTP/1.1 200 OK\r\n\r\nok":                                                        false,
		"HTTP/1.1 200 OK\r\nContent-Length: 99999\r\n\r\n" + string(make([]byte, maxBody)): true,
	} {
		var a responseParser
		if whole, err := a.add([]byte(in), "GET", false); whole != want || err != nil || a.status/100 != 2 {
			t.Errorf("%.60q: whole is %v, %v, status %d; want %v", in, whole, err, a.status, want)
		}
	}
	var a responseParser
	if _, err := a.add(nil, "GET", true); err != io.ErrUnexpectedEOF {
		t.Errorf("nothing: %v, want %v", err, io.ErrUnexpectedEOF)
	}
}
