package enginetest

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/test/testenv"
)

// Parameters and limits of [Flooded].
const (
	attackTime   = 100 * time.Millisecond // minimum duration of each attack
	attackSample = 20                     // minimum number of ordinary requests per attack
	attackMedian = time.Second            // maximum median latency of ordinary requests; only a stall exceeds it
	attackHeap   = 64 << 20               // allowed heap growth, including the test's own clients and backends
	restHeap     = 32 << 20               // allowed heap growth after the attacks; event loops keep some buffers
)

// Flooded attacks an engine with hostile clients and then hostile backends while ordinary clients make requests. All
// ordinary requests must succeed promptly, and memory must stay bounded. It measures the whole process's heap, so it
// must not run in parallel.
func Flooded(t *testing.T, mk New) {
	testenv.Long(t)
	set := defaultSettings()
	set.Idle = time.Minute
	small, large := []byte(hello), []byte("HTTP/1.1 200 OK\r\nContent-Length: 1048576\r\n\r\n"+strings.Repeat("x", 1<<20)) // all backend connections share these responses, to keep the test's heap small
	b := rawBackend(t, func(c *conn, _ int) {
		for h := c.head(); h != ""; h = c.head() {
			answer := small
			if strings.HasPrefix(h, "GET /large ") {
				answer = large
			}
			if _, err := c.Write(answer); err != nil {
				return
			}
		}
	})
	w := newWorldWith(t, mk, set, "", b.addr)
	others := w.others()
	before := heapInUse()
	for _, name := range slices.Sorted(maps.Keys(floods)) {
		f := newFrames(t, nil).greet()
		for i := range 3000 {
			floods[name](f, i)
		}
		w.endure(others, name, before, true, func(ctx context.Context) { w.attack(ctx, f.out.Bytes(), untilCut) })
	}
	for _, a := range []struct {
		name   string
		frames []byte
		then   func(context.Context, net.Conn)
		cut    bool
	}{
		{"HPACK bombs", bombs(t), untilCut, true},
		{"single bytes", crumbs(t), untilCut, false},
		{"zero windows", greedy(t, 0), func(ctx context.Context, _ net.Conn) { <-ctx.Done() }, false},
		{"slow readers", greedy(t, 1<<31-1), sip, false},
	} {
		w.endure(others, a.name, before, a.cut, func(ctx context.Context) { w.attack(ctx, a.frames, a.then) })
	}

	for i, name := range slices.Sorted(maps.Keys(backendFloods)) {
		id := "bad" + strconv.Itoa(i)
		w.views.Put(state.KindPool, `{"id":"`+id+`","protocol":"h2c","health":{"type":"none"}}`)
		w.views.Put(state.KindBackend, `{"id":"`+id+`","address":"`+hostileBackend(t, backendFloods[name])+`","pool":"`+id+`"}`)
		w.views.Put(state.KindRoute, `{"id":"`+id+`","match":{"path":"/`+id+`"},"backend_pool":"`+id+`"}`)
		w.update()
		client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: attackers}}
		body := strings.Repeat("x", 300_000)
		w.endure(others, "backend: "+name, before, false, func(ctx context.Context) {
			r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+w.addr+"/"+id, strings.NewReader(body))
			if err != nil {
				t.Error(err)
				return
			}
			if resp, err := client.Do(r); err == nil { // an error means that the engine aborted the request or ctx expired
				_, _ = io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
			}
		})
		client.CloseIdleConnections()
	}
	rest := heapInUse() - before
	t.Logf("in the end %.1f MiB more are in use than before", mib(rest))
	if rest > restHeap {
		t.Errorf("%.1f MiB more are in use than before, want at most %.0f", mib(rest), mib(restHeap))
	}
}

// others returns well-behaved HTTP/1.1 and HTTP/2 clients.
func (w *world) others() []*http.Client {
	h2 := &http.Transport{Protocols: new(http.Protocols)}
	h2.Protocols.SetUnencryptedHTTP2(true)
	var cs []*http.Client
	for _, tr := range []*http.Transport{{}, h2} {
		w.t.Cleanup(tr.CloseIdleConnections)
		cs = append(cs, &http.Client{Transport: tr, Timeout: testTimeout})
	}
	return cs
}

// endure runs attack repeatedly while ordinary clients make requests. If cut is true, the engine must disconnect some
// of the attackers for flooding.
func (w *world) endure(others []*http.Client, name string, before int64, cut bool, attack func(context.Context)) {
	w.t.Helper()
	ctx, stop := context.WithCancel(w.t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	had := w.counted(stats.HTTP2Flood)
	for range attackers {
		wg.Go(func() {
			for ctx.Err() == nil {
				attack(ctx)
			}
		})
	}
	var took []time.Duration
	begun := time.Now()
	enough := func() bool {
		d := time.Since(begun)
		return d > testTimeout || d > attackTime && len(took) >= attackSample && (!cut || w.counted(stats.HTTP2Flood) > had)
	}
	for !enough() {
		for _, c := range others {
			start := time.Now()
			resp, err := c.Get("http://" + w.addr)
			if err != nil {
				w.t.Fatalf("%s: another client: %v", name, err)
			}
			_, err = io.Copy(io.Discard, resp.Body)
			resp.Body.Close()
			if err != nil || resp.StatusCode != http.StatusOK {
				w.t.Fatalf("%s: another client got %d, %v", name, resp.StatusCode, err)
			}
			took = append(took, time.Since(start))
		}
	}
	cutOff := w.counted(stats.HTTP2Flood) - had
	held := heapInUse() - before
	slices.Sort(took)
	median := took[len(took)/2]
	w.t.Logf("%-24s %5d requests of others: median %8s, slowest %8s; %5d attackers cut off; %5.1f MiB more in use", name, len(took),
		median.Round(time.Microsecond), took[len(took)-1].Round(time.Microsecond), cutOff, mib(held))
	if median > attackMedian {
		w.t.Errorf("%s: the median of other clients is %s, want at most %s", name, median, attackMedian)
	}
	if held > attackHeap {
		w.t.Errorf("%s: %.1f MiB more are in use than before, want at most %.0f", name, mib(held), mib(attackHeap))
	}
	if cut && cutOff == 0 {
		w.t.Errorf("%s: nobody was cut off", name)
	}
}

// attack opens a connection, sends the given frames and runs the callback. It closes the connection with RST, because
// sockets in TIME_WAIT would exhaust the ports.
func (w *world) attack(ctx context.Context, frames []byte, then func(context.Context, net.Conn)) {
	c, err := net.Dial("tcp", w.addr)
	if err != nil {
		w.t.Errorf("an attacker cannot connect: %v", err)
		<-ctx.Done()
		return
	}
	_ = c.(*net.TCPConn).SetReadBuffer(64 << 10)
	_ = c.(*net.TCPConn).SetLinger(0)
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	_, _ = c.Write(frames) // the engine may close the connection
	then(ctx, c)
}

func untilCut(_ context.Context, c net.Conn) { _, _ = io.Copy(io.Discard, c) }

// sip reads slowly from c.
func sip(ctx context.Context, c net.Conn) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for b := make([]byte, 1<<10); ctx.Err() == nil; <-tick.C {
		if _, err := c.Read(b); err != nil {
			return
		}
	}
}

// bombs returns 100 header blocks of 16 KB that each decode to 64 MB.
func bombs(t testing.TB) []byte {
	f := newFrames(t, nil).greet()
	f.get(1, "a: "+strings.Repeat("b", 4000))
	block := append(bytes.Clone(f.fields()), bytes.Repeat([]byte{0x80 | 62}, 16_000)...)
	for i := range 100 {
		_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: odd(i + 1), BlockFragment: block, EndHeaders: true, EndStream: true})
	}
	return f.out.Bytes()
}

// crumbs returns a request whose body has one frame per byte, followed by a connection error.
func crumbs(t testing.TB) []byte {
	f := newFrames(t, nil).greet().post(1)
	for range 100_000 {
		f.data(1, "x", false)
	}
	return lastWord(f)
}

// lastWord appends a frame that causes a connection error.
func lastWord(f *frames) []byte {
	_ = f.fr.WriteData(0, true, nil)
	return f.out.Bytes()
}

// greedy returns HTTP/2 frames that set the given initial window size and request 25 responses of 1 MiB each.
func greedy(t testing.TB, window uint32) []byte {
	f := newFrames(t, nil).greet(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
	_ = f.fr.WriteWindowUpdate(0, 1<<31-1-65535)
	for i := range 25 {
		f.get(odd(i), ":method: GET", ":scheme: http", ":path: /large", ":authority: a")
	}
	return f.out.Bytes()
}

// backendFloods are the ways in which a hostile backend responds to a request.
var backendFloods = map[string]func(f *frames, id uint32){
	"resets":         func(f *frames, id uint32) { _ = f.fr.WriteRSTStream(id, http2.ErrCodeInternal) },
	"refusals":       func(f *frames, id uint32) { _ = f.fr.WriteRSTStream(id, http2.ErrCodeRefusedStream) },
	"made us reset":  func(f *frames, id uint32) { _ = f.fr.WriteWindowUpdate(id, 0) },
	"settings":       func(f *frames, _ uint32) { again(func() { _ = f.fr.WriteSettings() }) },
	"ping":           func(f *frames, _ uint32) { again(func() { _ = f.fr.WritePing(false, [8]byte{}) }) },
	"priority":       func(f *frames, id uint32) { again(func() { _ = f.fr.WritePriority(id, http2.PriorityParam{}) }) },
	"window updates": func(f *frames, _ uint32) { again(func() { _ = f.fr.WriteWindowUpdate(0, 1) }) },
	"empty data": func(f *frames, id uint32) {
		f.post(id, ":status: 200")
		again(func() { f.data(id, "", false) })
	},
	"continuation": func(f *frames, id uint32) {
		_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: f.fields(":status: 200")})
		again(func() { _ = f.fr.WriteContinuation(id, false, nil) })
	},
	"HPACK bombs": func(f *frames, id uint32) {
		block := append(bytes.Clone(f.fields(":status: 200", "a: "+strings.Repeat("b", 4000))), bytes.Repeat([]byte{0x80 | 62}, 12_000)...)
		_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: block, EndHeaders: true})
	},
	"no windows": func(*frames, uint32) {}, // sends no WINDOW_UPDATE, so a large request body stalls
}

func again(step func()) {
	for range 3000 {
		step()
	}
}

// hostileBackend starts an HTTP/2 backend that calls flood for each request.
func hostileBackend(t testing.TB, flood func(f *frames, id uint32)) string {
	return rawBackend(t, func(c *conn, _ int) {
		if _, err := io.ReadFull(c, make([]byte, len(http2.ClientPreface))); err != nil {
			return
		}
		f := newFrames(t, c.Conn)
		_ = f.fr.WriteSettings()
		f.flush()
		for {
			x, err := f.fr.ReadFrame()
			if err != nil {
				return
			}
			if h, ok := x.(*http2.MetaHeadersFrame); ok {
				flood(f, h.StreamID)
				f.flush()
			}
		}
	}).addr
}

// heapInUse returns the process's live heap size.
func heapInUse() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func mib(n int64) float64 { return float64(n) / (1 << 20) }
