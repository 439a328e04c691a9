package datagram

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/bubble"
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
	ctx, cancel := context.WithTimeout(context.Background(), 400*time.Millisecond)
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
	bubble.Test(t, func(t *testing.T) {
		a, b, r := newEcho("a", "c", key1), newEcho("b", "c", key1), rand.New(rand.NewPCG(1, 2))
		pass := always
		for i := range 1000 {
			if got, err := call(a, b, pass); got != "a:hello" {
				t.Fatalf("call %d returned %q, %v", i, got, err)
			}
			pass = func([]byte) bool { return r.IntN(5) > 0 }
			time.Sleep(150 * time.Millisecond)
		}
		time.Sleep(tokenLife)
		sent := 0
		if _, err := call(a, b, func([]byte) bool { sent++; return false }); err == nil || sent != 1 {
			t.Errorf("a call to a silent node sent %d packets and returned %v, want one packet and an error", sent, err)
		}
	})
}

func TestReceive_authentication(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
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
	bubble.Test(t, func(t *testing.T) {
		a, b := newEcho("a", "c", key1), newEcho("b", "c", key1)
		var recorded [][]byte
		if _, err := call(a, b, func(p []byte) bool { recorded = append(recorded, p); return true }); err != nil {
			t.Fatal(err)
		}
		restarted := newEcho("b", "c", key1)
		for _, p := range recorded {
			restarted.Receive(p, func([]byte) {})
		}
		time.Sleep(tokenLife)
		for _, p := range recorded {
			b.Receive(p, func([]byte) {})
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
