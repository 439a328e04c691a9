package datagram

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

var key1, key2 = bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)

// echo is an Endpoint that responds with the sender's ID and the request.
type echo struct {
	*Endpoint
	handled atomic.Int64
}

func newEcho(node, cluster string, keys ...[]byte) *echo {
	e := &echo{}
	e.Endpoint = New(Config{
		NodeID: node, ClusterID: func() string { return cluster }, Keys: func() [][]byte { return keys },
		Handle: func(from string, request []byte) ([]byte, error) {
			e.handled.Add(1)
			return append([]byte(from+":"), request...), nil
		},
	})
	return e
}

// call sends a request to node b through a network that delivers a packet if pass returns true.
func call(from, to *echo, pass func(packet []byte) bool) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	reply, err := from.Call(ctx, "b", []byte("hello"), func(packet []byte) {
		if pass(packet) {
			to.Receive(packet, func(packet []byte) {
				if pass(packet) {
					from.Receive(packet, nil)
				}
			})
		}
	})
	return string(reply), err
}

func always([]byte) bool { return true }

func TestCall_loss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, r := newEcho("a", "c", key1), newEcho("b", "c", key1), rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
		pass := always
		slow := 0
		for range 1000 {
			begun := time.Now()
			if got, _ := call(a, b, pass); got != "a:hello" || time.Since(begun) > 100*time.Millisecond {
				slow++
			}
			pass = func([]byte) bool { return r.IntN(5) > 0 }
			time.Sleep(150 * time.Millisecond)
		}
		if slow > 85 { // three copies are all lost with a probability of 4.7 %
			t.Errorf("%d of 1,000 calls took longer than 100 ms", slow)
		}
		time.Sleep(worksFor)
		sent := 0
		if _, err := call(a, b, func([]byte) bool { sent++; return false }); err == nil || sent != 1 {
			t.Errorf("a call to a silent node sent %d packets and returned %v, want one packet and an error", sent, err)
		}
	})
}

// A node that answers late gets one copy of each request, and handles each request once.
func TestCall_lateReceiver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newEcho("a", "c", key1)
		b := newEcho("b", "c", key1)
		calls := func(delay time.Duration) (packets int) {
			for range 20 {
				_, err := a.Call(t.Context(), "b", nil, func(packet []byte) {
					packets++
					time.AfterFunc(delay, func() { b.Receive(packet, func(reply []byte) { a.Receive(reply, nil) }) })
				})
				if err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(delay)
			return packets
		}
		calls(0)
		if got := calls(300 * time.Millisecond); got > 25 {
			t.Errorf("20 late calls sent %d packets, want at most 25", got)
		}
		if got := b.handled.Load(); got != 40 {
			t.Errorf("40 requests were handled %d times", got)
		}
		if got := a.Delay("b"); got.Round(100*time.Millisecond) != 300*time.Millisecond {
			t.Errorf("Delay = %s, want about 300ms", got)
		}
		time.Sleep(worksFor)
		if got := a.Delay("b"); got != 0 {
			t.Errorf("after the replies have stopped, Delay = %s, want 0", got)
		}
		calls(0)
		calls(0)
		if got := a.Patience("b"); got > 2*minTimeout {
			t.Errorf("after the delay has ended, a request is repeated after %s", got)
		}
	})
}

func TestReceive_authentication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newEcho("a", "c", key1, key2)
		for name, b := range map[string]*echo{"key": newEcho("b", "c", key2), "cluster": newEcho("b", "d", key1), "node": newEcho("x", "c", key1)} {
			if _, err := call(a, b, always); err == nil || b.handled.Load() > 0 {
				t.Errorf("a receiver with another %s handled the request", name)
			}
		}
		if _, err := call(a, newEcho("b", "c", key2, key1), always); err != nil {
			t.Errorf("during a key rotation: %v", err)
		}
		if _, err := a.Call(t.Context(), "b", make([]byte, MaxBody+1), nil); !errors.Is(err, ErrTooLarge) {
			t.Errorf("an oversized request returned %v", err)
		}
	})
}

func TestReceive_recordedRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newEcho("a", "c", key1), newEcho("b", "c", key1)
		var recorded [][]byte
		if _, err := call(a, b, func(p []byte) bool { recorded = append(recorded, p); return true }); err != nil {
			t.Fatal(err)
		}
		restarted := newEcho("b", "c", key1)
		for _, p := range recorded {
			restarted.Receive(p, func([]byte) {})
		}
		for range 30 {
			for _, p := range recorded {
				b.Receive(p, func([]byte) {})
			}
			time.Sleep(tokenLife / 10)
		}
		if b.handled.Load() != 1 || restarted.handled.Load() != 0 {
			t.Errorf("the node handled %d requests and its successor %d, want 1 and 0", b.handled.Load(), restarted.handled.Load())
		}
	})
}

func FuzzReceive(f *testing.F) {
	b := newEcho("b", "c", key1)
	f.Add([]byte{magic})
	f.Add(newEcho("a", "c", key1).seal(message{body: []byte("hello")}, "b"))
	f.Fuzz(func(t *testing.T, packet []byte) {
		if b.Receive(packet, func([]byte) {}); b.handled.Load() > 0 {
			t.Error("a request without a token was handled")
		}
	})
}
