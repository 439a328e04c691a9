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

// What Flooded does, and what it wants.
const (
	attackTime   = 100 * time.Millisecond // of each kind, and longer until there is enough to judge
	attackSample = 20                     // requests of others, at least
	attackMedian = time.Second            // of them; only a loop that stands still takes that long
	attackHeap   = 64 << 20               // more in use than before, with what attackers, clients and backends hold themselves
	restHeap     = 32 << 20               // the same when they have gone: loops keep some buffers
)

// Flooded has hostile clients, and then hostile backends, keep an engine at work in each way that there is, while others
// make requests: all are answered, soon, and memory stays bounded. It looks at the heap of the whole process, so
// that nothing may run beside it.
func Flooded(t *testing.T, mk New) {
	testenv.Long(t)
	set := defaultSettings()
	set.Idle = time.Minute
	small, large := []byte(hello), []byte("HTTP/1.1 200 OK\r\nContent-Length: 1048576\r\n\r\n"+strings.Repeat("x", 1<<20)) // one for all: it counts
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
			if resp, err := client.Do(r); err == nil { // else it was cut, or the time is over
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

// others are clients without guile, of HTTP/1.1 and of HTTP/2.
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

// endure has attackers at work, again and again, while others make requests. cut: some are to be cut off as floods.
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

// attack is one hostile connection. It ends without a trace, or ports would run out.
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
	_, _ = c.Write(frames) // may be cut off meanwhile
	then(ctx, c)
}

func untilCut(_ context.Context, c net.Conn) { _, _ = io.Copy(io.Discard, c) }

// sip reads a little now and then.
func sip(ctx context.Context, c net.Conn) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for b := make([]byte, 1<<10); ctx.Err() == nil; <-tick.C {
		if _, err := c.Read(b); err != nil {
			return
		}
	}
}

// bombs are a hundred blocks of 16 KB that stand for 64 MB each.
func bombs(t testing.TB) []byte {
	f := newFrames(t, nil).greet()
	f.get(1, "a: "+strings.Repeat("b", 4000))
	block := append(bytes.Clone(f.fields()), bytes.Repeat([]byte{0x80 | 62}, 16_000)...)
	for i := range 100 {
		_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: odd(i + 1), BlockFragment: block, EndHeaders: true, EndStream: true})
	}
	return f.out.Bytes()
}

// crumbs is a body in as many frames as it has bytes, and a last word.
func crumbs(t testing.TB) []byte {
	f := newFrames(t, nil).greet().post(1)
	for range 100_000 {
		f.data(1, "x", false)
	}
	return lastWord(f)
}

// lastWord ends a connection by an error.
func lastWord(f *frames) []byte {
	_ = f.fr.WriteData(0, true, nil)
	return f.out.Bytes()
}

// greedy asks for 25 MiB at once, for which it opens this window.
func greedy(t testing.TB, window uint32) []byte {
	f := newFrames(t, nil).greet(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
	_ = f.fr.WriteWindowUpdate(0, 1<<31-1-65535)
	for i := range 25 {
		f.get(odd(i), ":method: GET", ":scheme: http", ":path: /large", ":authority: a")
	}
	return f.out.Bytes()
}

// backendFloods are what hostile backends do with a request.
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
	"no windows": func(*frames, uint32) {}, // for a body larger than the first
}

func again(step func()) {
	for range 3000 {
		step()
	}
}

// hostileBackend is a backend of HTTP/2 that has this done with each request.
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

// heapInUse is what the process holds.
func heapInUse() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func mib(n int64) float64 { return float64(n) / (1 << 20) }
