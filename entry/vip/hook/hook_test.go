package hook

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/entry/vip/gate"
)

var address = netip.MustParseAddr("10.0.0.100")

// recorder is a fake hook program that records its runs.
type recorder struct {
	mu   sync.Mutex
	runs []string
	took time.Duration // duration of each run
	err  error
}

func (r *recorder) run(ctx context.Context, args ...string) error {
	r.mu.Lock()
	r.runs = append(r.runs, strings.Join(args, " "))
	took, err := r.took, r.err
	r.mu.Unlock()
	select {
	case <-time.After(took):
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *recorder) want(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if d := cmp.Diff(want, r.runs); d != "" {
		t.Errorf("runs (-want +got):\n%s", d)
	}
	r.runs = nil
}

// node simulates a node that holds an address, in fake time.
type node struct {
	*Runner
	epoch uint64
	begun time.Time
}

func newNode(r *recorder) *node {
	n := &node{epoch: 5, begun: time.Now()}
	n.Runner = New(Config{Run: r.run, Now: n.now, Logger: slog.New(slog.DiscardHandler)})
	return n
}

func (n *node) now() time.Duration { return time.Hour + time.Since(n.begun) }

// hold keeps renewing the lease for the duration d, and returns the last result.
func (n *node) hold(d time.Duration) (result Result) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(150 * time.Millisecond) {
		result = n.Hold(address, n.epoch, n.now()+700*time.Millisecond)
	}
	return result
}

func TestHook(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		do   func(t *testing.T, n *node, r *recorder)
	}{
		{"takes at once, soon again and then each minute, and releases once", func(t *testing.T, n *node, r *recorder) {
			n.hold(time.Second)
			r.want(t, "take 10.0.0.100 5")
			n.hold(6 * time.Second) // the hook program runs at 2 and 6 s
			r.want(t, "take 10.0.0.100 5", "take 10.0.0.100 5")
			n.hold(time.Minute) // and at 14, 30 and 62 s
			r.want(t, slices.Repeat([]string{"take 10.0.0.100 5"}, 3)...)
			n.hold(2 * time.Minute)
			r.want(t, "take 10.0.0.100 5", "take 10.0.0.100 5")
			n.epoch = 0 // the address is assigned to another node
			n.hold(time.Second)
			r.want(t)
			n.Release(address)
			r.want(t, "release 10.0.0.100 5")
			time.Sleep(time.Hour)
			n.Release(address)
			r.want(t)
		}},
		{"takes nothing after its lease, and again with a new one", func(t *testing.T, n *node, r *recorder) {
			n.hold(time.Second)
			r.want(t, "take 10.0.0.100 5")
			time.Sleep(time.Hour)
			r.want(t)
			n.hold(time.Second)
			r.want(t, "take 10.0.0.100 5")
		}},
		{"tells each epoch", func(t *testing.T, n *node, r *recorder) {
			n.hold(time.Second)
			n.epoch = 9
			n.hold(time.Second)
			r.want(t, "take 10.0.0.100 5", "take 10.0.0.100 9")
		}},
		{"tries again after a failure, ever more slowly", func(t *testing.T, n *node, r *recorder) {
			r.err = errors.New("the cloud is away")
			n.hold(16 * time.Second) // the hook program runs at 0, 1, 3, 7 and 15 s
			r.want(t, slices.Repeat([]string{"take 10.0.0.100 5"}, 5)...)
			n.Release(address)
			time.Sleep(time.Hour)
			r.want(t, slices.Repeat([]string{"release 10.0.0.100 5"}, maxReleases)...)
		}},
		{"reports an error only if the retries fail too", func(t *testing.T, n *node, r *recorder) {
			r.err = errors.New("the cloud is away")
			if got := n.hold(2 * time.Second); got != (Result{}) {
				t.Errorf("after two runs, the result is %+v", got)
			}
			if got := n.hold(2 * time.Second); got.Taken || got.Err == nil {
				t.Errorf("after three runs, the result is %+v", got)
			}
			r.mu.Lock()
			r.err = nil
			r.mu.Unlock()
			if got := n.hold(4 * time.Second); got != (Result{Taken: true}) {
				t.Errorf("after a success, the result is %+v", got)
			}
		}},
		{"releases what it has handed over when the node stops", func(t *testing.T, n *node, r *recorder) {
			n.hold(time.Second)
			n.Yield(address)
			time.Sleep(time.Hour)
			r.want(t, "take 10.0.0.100 5")
			n.Close()
			r.want(t, "release 10.0.0.100 5")
		}},
		{"releases what it holds when the node stops", func(t *testing.T, n *node, r *recorder) {
			n.hold(time.Second)
			n.Close()
			r.want(t, "take 10.0.0.100 5", "release 10.0.0.100 5")
		}},
		{"and not what it has lost", func(t *testing.T, n *node, r *recorder) {
			n.hold(time.Second)
			time.Sleep(time.Second)
			n.Close()
			r.want(t, "take 10.0.0.100 5")
		}},
		{"waits for the program, but not for ever", func(t *testing.T, n *node, r *recorder) {
			n.hold(time.Second)
			r.mu.Lock()
			r.took = 20 * time.Second
			r.mu.Unlock()
			begun := time.Now()
			n.Close()
			if took := time.Since(begun); took != shutdownTimeout {
				t.Errorf("the end took %s, want %s", took, shutdownTimeout)
			}
			r.want(t, "take 10.0.0.100 5", "release 10.0.0.100 5")
		}},
		{"ends a run that is out of date before the next", func(t *testing.T, n *node, r *recorder) {
			r.took = 20 * time.Second
			n.hold(time.Second)
			n.Release(address)
			r.want(t, "take 10.0.0.100 5", "release 10.0.0.100 5")
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				r := &recorder{}
				n := newNode(r)
				defer n.Detach()
				c.do(t, n, r)
			})
		})
	}
}

func TestProgram(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	script := filepath.Join(dir, "hook")
	text := fmt.Sprintf("#!/bin/sh\necho \"$@\" >> %s/log\n[ $1 = take ] || { echo no such address >&2; exit 3; }\n", dir)
	if err := os.WriteFile(script, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Program(script)(t.Context(), "take", "10.0.0.100", "5"); err != nil {
		t.Errorf("take: %v", err)
	}
	if err := Program(script)(t.Context(), "release", "10.0.0.100", "5"); err == nil || !strings.Contains(err.Error(), "no such address") {
		t.Errorf("release: %v, want what the program says", err)
	}
	if b, err := os.ReadFile(filepath.Join(dir, "log")); string(b) != "take 10.0.0.100 5\nrelease 10.0.0.100 5\n" {
		t.Errorf("the program got %q, %v", b, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	finished := filepath.Join(dir, "finished")
	if err := Program("/bin/sh")(ctx, "-c", `(sleep 60; touch "$0") & wait`, finished); err == nil {
		t.Error("a program that hangs returned no error")
	}
	if _, err := os.Stat(finished); err == nil {
		t.Error("the call waited for the child of a program that hangs")
	}
}

// If a hook program is configured, Gate does not probe the network for address conflicts. The wrapped gate.Gate is nil
// in this test, so a probe would panic or fail.
func TestGate_doesNotProbe(t *testing.T) {
	t.Parallel()
	if mac, err := new(Gate).Taken(t.Context(), address, gate.Link{}); mac != nil || err != nil {
		t.Errorf("Taken() = %v, %v, want nil, nil", mac, err)
	}
}
