//go:build linux

package main

import (
	"bytes"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/test/explore/plan"
)

// visitHeader carries the ID of a visit, by which the backend learns what to do and records what it saw.
const visitHeader = "X-Visit"

// relativeLink is the Content-Location of each page.
const relativeLink = "next"

// beat is the time between the messages of a connection that stays open.
const beat = 700 * time.Millisecond

// filler returns text that compresses, but does not repeat.
var filler = sync.OnceValue(func() []byte {
	rng := rand.New(rand.NewPCG(1, 1))
	text := make([]byte, 1<<20)
	for i := range text {
		text[i] = "abcdefghijklmno\n"[rng.IntN(16)]
	}
	return text
})

// content returns the body with a name. Its first line is that name.
func content(name string, size int) []byte {
	h := fnv.New32()
	h.Write([]byte(name))
	start := int(h.Sum32()) % (len(filler()) - size)
	return append([]byte(name+"\n"), filler()[start:start+size]...)[:size]
}

func (b *backend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	seen := sighting{backend: b.address, at: time.Now(), behavior: b.currentBehavior(), method: r.Method, host: r.Host, path: r.URL.EscapedPath(), header: r.Header, h2: r.ProtoMajor == 2}
	if c, ok := r.Context().Value(connKey{}).(*backendConn); ok {
		seen.source = c.source
	}
	id := r.Header.Get(visitHeader)
	if id == "" || r.Header.Get("X-Lbnode-Shadow") != "" {
		b.serveProbe(w, r, seen)
		return
	}
	v := b.lab.visit(id)
	if v == nil { // the client has left
		return
	}
	defer b.enter(v, r.RemoteAddr)()
	if v.kind == page && v.patience == 0 && b.stray.Swap(false) {
		seen.behavior = plan.Fails
	}
	index := v.saw(seen)
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	if !bytes.Equal(body, v.requestBody()) {
		v.sawAltered(index)
	}
	if b.misbehave(w, r, seen.behavior) {
		return
	}
	pause(r.Context(), v.wait)
	switch v.kind {
	case webSocket:
		b.serveWebSocket(w, r)
	case eventStream:
		serveEvents(w, r)
	default:
		servePage(w, r, v)
	}
}

// serveProbe responds to lbnode's own requests.
func (b *backend) serveProbe(w http.ResponseWriter, r *http.Request, seen sighting) {
	// lbctl expose sends these to recognize the application (docs/applications.md).
	isQuestion := r.URL.Path == "/lbnode-expose" || r.URL.Path == "/socket.io/" || r.Method == "PROPFIND"
	if strings.HasPrefix(r.UserAgent(), "lbnode-health") && r.Header.Get("Accept") == "*/*" && !isQuestion {
		b.mu.Lock()
		b.probe = seen
		b.mu.Unlock()
	}
	switch seen.behavior {
	case plan.Sick, plan.Empty, plan.Loops, plan.Frozen:
		b.misbehave(w, r, seen.behavior)
	default:
		fmt.Fprint(w, "ok")
	}
}

// misbehave reports whether the behavior has decided the response.
func (b *backend) misbehave(w http.ResponseWriter, r *http.Request, behavior plan.Behavior) bool {
	b.mu.Lock()
	young := time.Since(b.changed) < 4*time.Second
	odd := b.requests%2 == 1
	b.mu.Unlock()
	switch {
	case behavior == plan.Sick, behavior == plan.Fails, behavior == plan.Flaky && odd:
		http.Error(w, "broken", http.StatusInternalServerError)
	case behavior == plan.Empty, behavior == plan.NotFound:
		http.NotFound(w, r)
	case behavior == plan.Loops:
		http.Redirect(w, r, r.URL.String(), http.StatusFound)
	case behavior == plan.Frozen, behavior == plan.Hangs:
		poll(r.Context(), time.Hour, func() bool { return b.currentBehavior() != behavior })
		return r.Context().Err() != nil
	case behavior == plan.Cuts:
		w.Header().Set("Content-Type", "text/html")
		w.Header().Set("X-Powered-By", "explore")
		fmt.Fprint(w, "the first half")
		flush(w)
		panic(http.ErrAbortHandler)
	case behavior == plan.Resets:
		panic(http.ErrAbortHandler)
	case behavior == plan.Slow:
		pause(r.Context(), time.Second)
		return false
	case behavior == plan.Cold && young:
		pause(r.Context(), 400*time.Millisecond)
		return false
	default:
		return false
	}
	return true
}

func flush(w http.ResponseWriter) bool { return http.NewResponseController(w).Flush() == nil }

func servePage(w http.ResponseWriter, r *http.Request, v *visit) {
	w.Header().Set("Content-Type", "text/html")
	w.Header().Set("X-Powered-By", "explore")
	w.Header().Set("Content-Location", relativeLink)
	if v.viaCache {
		w.Header().Set("Cache-Control", cacheable)
	}
	body := v.responseBody()
	switch v.kind {
	case call:
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Trailer", "Grpc-Status")
		defer w.Header().Set("Grpc-Status", "0")
	case download:
		part := v.size / 4
		gap := beat
		if v.rest > 0 {
			part = 3000
			gap = 2 * time.Millisecond
		}
		for len(body) > part {
			_, _ = w.Write(body[:part]) // flush reports that the client has left
			body = body[part:]
			if !flush(w) {
				return
			}
			pause(r.Context(), gap)
		}
	default:
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		w.WriteHeader(v.pageStatus())
	}
	_, _ = w.Write(body) // the client may have left
}

// message returns the nth message of a connection that stays open.
func message(n int) []byte { return fmt.Appendf(nil, "message %07d\n", n) }

func serveEvents(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	for n := 0; r.Context().Err() == nil; n++ {
		if _, err := w.Write(message(n)); err != nil || !flush(w) {
			return
		}
		pause(r.Context(), beat)
	}
}

// clientFrame and serverFrame start a binary WebSocket frame with one message. The client's mask is zero.
var (
	clientFrame = []byte{0x82, 0x80 | 16, 0, 0, 0, 0}
	serverFrame = []byte{0x82, 16}
)

func (b *backend) serveWebSocket(w http.ResponseWriter, r *http.Request) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	defer conn.Close()
	accept := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n\r\n",
		base64.StdEncoding.EncodeToString(accept[:]))
	frame := make([]byte, len(clientFrame)+len(message(0)))
	for {
		if _, err := io.ReadFull(buffered, frame); err != nil {
			return
		}
		if _, err := conn.Write(append(bytes.Clone(serverFrame), frame[len(clientFrame):]...)); err != nil {
			return
		}
	}
}
