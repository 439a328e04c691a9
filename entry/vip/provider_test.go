package vip

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/entry/vip/hook"
	"github.com/lbnode/lbnode/state"
)

// provider is a cloud that routes the lab's address to the node whose take succeeded last. Its fields are guarded by
// lab.mu.
type provider struct {
	route  string
	delay  time.Duration
	broken map[string]bool
	mute   string   // a node that runs no hook
	calls  []string // the runs that have succeeded
}

// hookOf returns the hook for a host, or nil. The caller must not hold l.mu.
func (l *lab) hookOf(host string) *hook.Runner {
	if l.cloud == nil || l.cloud.mute == host {
		return nil
	}
	run := func(ctx context.Context, args ...string) (err error) {
		var delay time.Duration
		l.set(func() {
			if args[0] == "take" {
				delay = l.cloud.delay
			}
			if l.cloud.broken[host] {
				err = errors.New("exit status 1: the token\nhas expired")
			}
		})
		if err != nil {
			return err
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return ctx.Err()
		}
		l.set(func() {
			l.cloud.calls = append(l.cloud.calls, host+" "+args[0])
			if args[0] == "take" {
				l.cloud.route = host
			}
		})
		return nil
	}
	return hook.New(hook.Config{Run: run, Now: l.now, Logger: slog.New(slog.DiscardHandler)})
}

// inCloud runs a test on three nodes with hooks, of which n2 holds the address. A take lasts 6 s.
func inCloud(t *testing.T, test func(*testing.T, *lab)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.cloud = &provider{broken: map[string]bool{}}
		l.idle = true
		for _, id := range l.members {
			l.restart(id, nil)
		}
		time.Sleep(2 * time.Second)
		l.add()
		l.moved("")
		l.to("n2")
		time.Sleep(steadyAfter)
		l.set(func() {
			l.cloud.delay = 6 * time.Second
			l.cloud.calls = nil
		})
		test(t, l)
	})
}

func (l *lab) breakHooks(hosts ...string) {
	l.set(func() {
		clear(l.cloud.broken)
		for _, host := range hosts {
			l.cloud.broken[host] = true
		}
	})
}

// served fails the test unless the node to which the provider routes accepts connections throughout d. It returns that
// node.
func (l *lab) served(d time.Duration) (route string) {
	l.t.Helper()
	for begun := time.Now(); time.Since(begun) < d; time.Sleep(25 * time.Millisecond) {
		accepts := false
		l.set(func() {
			route = l.cloud.route
			accepts = l.now() < l.permits[route].AcceptUntil
		})
		if !accepts {
			l.t.Fatalf("after %s, the provider routes to %s, which accepts no connections; the moves are %+v", time.Since(begun), route, l.recorded().Moves)
		}
	}
	return route
}

// settles fails the test unless the node holds and serves the address within 20 s, and it then never moves.
func (l *lab) settles(node string) {
	l.t.Helper()
	l.served(20 * time.Second)
	epoch := l.recorded().Epoch
	route := l.served(retryHookAfter + 10*time.Second)
	if v := l.recorded(); route != node || l.only() != node || v.Epoch != epoch {
		l.t.Fatalf("the provider routes to %s, want %s for good; the moves are %+v", route, node, v.Moves)
	}
}

func (l *lab) wantCalls(want ...string) {
	l.t.Helper()
	var got []string
	l.set(func() { got = slices.Clone(l.cloud.calls) })
	if !slices.Equal(got, want) {
		l.t.Errorf("the provider got %q, want %q", got, want)
	}
}

func TestProvider_slowMove(t *testing.T) {
	inCloud(t, func(t *testing.T, l *lab) {
		l.to("n3")
		l.served(10 * time.Second)
		l.wantCalls("n3 take", "n2 release")
		if l.keeper("n2").Holds() {
			t.Error("the previous holder still has the address, although it has no connections")
		}
	})
}

func TestProvider_stop(t *testing.T) {
	inCloud(t, func(t *testing.T, l *lab) {
		l.breakHooks("n1")
		l.patch(`{"nodes":["n2","n1","n3"]}`)
		l.set(func() { l.drains["n2"] = true })
		left := make(chan struct{})
		go func() {
			l.keeper("n2").Leave(t.Context())
			l.keeper("n2").LeaveProvider(t.Context())
			l.wantCalls("n3 take", "n2 release")
			close(left)
		}()
		l.served(20 * time.Second)
		<-left
	})
}

func TestProvider_stopWithoutSuccessor(t *testing.T) {
	inCloud(t, func(t *testing.T, l *lab) {
		l.breakHooks("n1", "n3")
		l.set(func() { l.drains["n2"] = true })
		ctx, cancel := context.WithTimeout(t.Context(), hook.MaxRun)
		defer cancel()
		l.keeper("n2").Leave(ctx)
		l.keeper("n2").LeaveProvider(ctx)
		if ctx.Err() != nil || len(l.keeper("n2").Answered()) != 1 {
			t.Errorf("the wait ended with %v, and n2 answers for %v", ctx.Err(), l.keeper("n2").Answered())
		}
		l.served(retryHookAfter + 10*time.Second)
		l.wantCalls()
	})
}

func TestProvider_failingTarget(t *testing.T) {
	inCloud(t, func(t *testing.T, l *lab) {
		l.breakHooks("n3")
		l.to("n3")
		l.settles("n2")
		want := NodeStatus{Node: "n3", Why: reasonHookFailed, Connections: -1, Hook: HookFailed, HookError: "exit status 1: the token has expired"}
		if got := l.keeper("n1").Status(l.recorded())[2]; got != want {
			t.Errorf("the status is %+v, want %+v", got, want)
		}
		if got := l.keeper("n3").Troubles(); !slices.Equal(got.HookFailed, []string{"web"}) || !strings.Contains(got.HookError, "expired") {
			t.Errorf("the troubles are %+v", got)
		}

		l.breakHooks()
		l.to("n3")
		l.settles("n3")
		if got := l.keeper("n3").Troubles().HookFailed; got != nil {
			t.Errorf("after the repair, the hook has failed for %v", got)
		}
	})
}

func TestProvider_failsEverywhere(t *testing.T) {
	inCloud(t, func(t *testing.T, l *lab) {
		l.breakHooks(l.members...)
		l.stays("n2", 70*time.Second)
		if got := l.keeper("n2").Troubles().HookFailed; len(got) != 1 {
			t.Errorf("the hook has failed for %v, want web", got)
		}
		l.to("n3")
		l.settles("n2")

		l.upgradeInPlace("n2")
		l.settles("n2")
		l.breakHooks()
		l.served(70 * time.Second)
		if got := l.keeper("n2").Troubles().HookFailed; got != nil {
			t.Errorf("after the provider has recovered, the hook has failed for %v", got)
		}
	})
}

func (l *lab) upgradeInPlace(host string) {
	l.t.Helper()
	k := l.keeper(host)
	if !k.Pause(l.t.Context()) {
		l.t.Fatal("the keeper does not pause")
	}
	k.Stop(l.t.Context())
	in, err := DecodeInheritance(k.Bequeath())
	if err != nil {
		l.t.Fatal(err)
	}
	l.restart(host, in)
}

func TestProvider_upgradeDuringMove(t *testing.T) {
	inCloud(t, func(_ *testing.T, l *lab) {
		l.to("n3")
		l.upgradeInPlace("n2")
		l.served(10 * time.Second)
		l.wantCalls("n3 take", "n2 release")
	})
}

// After a failure of the holder, the nodes try until one hook works, also if it works only later.
func TestProvider_failover(t *testing.T) {
	inCloud(t, func(t *testing.T, l *lab) {
		l.patch(`{"nodes":["n2","n1","n3"]}`)
		l.breakHooks("n1", "n3")
		l.set(func() { l.cut["n2"] = true })
		time.Sleep(20 * time.Second)
		if got := l.only(); got != "n3" {
			t.Fatalf("%s holds the address, want the last node that tried", got)
		}
		l.breakHooks("n3")
		time.Sleep(retryHookAfter)
		l.settles("n1")
	})
}

// The provider may have switched to a new holder that has failed since, so the previous holder cannot rely on its route.
func TestProvider_successorFails(t *testing.T) {
	inCloud(t, func(_ *testing.T, l *lab) {
		l.breakHooks("n2")
		l.to("n3")
		time.Sleep(time.Second)
		l.set(func() { l.cut["n3"] = true })
		time.Sleep(20 * time.Second)
		l.settles("n1")
	})
}

// A new holder leaves as soon as its take has succeeded, and the previous holder misses that heartbeat. When the address
// returns to it, it must not rely on its old route.
func TestProvider_briefSuccessor(t *testing.T) {
	inCloud(t, func(t *testing.T, l *lab) {
		l.patch(`{"nodes":["n3","n2","n1"]}`)
		l.breakHooks("n2")
		l.to("n3")
		begun := time.Now()
		step := func() {
			if time.Since(begun) > time.Minute {
				t.Fatalf("the address does not move; the moves are %+v", l.recorded().Moves)
			}
			time.Sleep(time.Millisecond)
		}
		for route := ""; route != "n3"; l.set(func() { route = l.cloud.route }) {
			step()
		}
		l.set(func() {
			l.deaf["n2"] = true
			l.drains["n3"] = true
		})
		for l.holder() == "n3" {
			step()
		}
		l.set(func() { l.deaf["n2"] = false })
		if got := l.served(20 * time.Second); got != "n1" {
			t.Errorf("the provider routes to %s, want n1; the moves are %+v", got, l.recorded().Moves)
		}
	})
}

// The call of an interrupted move takes effect after the previous holder has taken the address back.
func TestProvider_interruptedMove(t *testing.T) {
	inCloud(t, func(t *testing.T, l *lab) {
		l.to("n3")
		time.Sleep(time.Second)
		l.set(func() { l.cloud.delay = 0 })
		l.to("n2")
		time.Sleep(3 * time.Second)
		l.set(func() { l.cloud.route = "n3" })
		time.Sleep(5 * time.Second)
		if route := l.served(time.Second); route != "n2" {
			t.Errorf("the provider routes to %s, want n2", route)
		}
	})
}

// An impaired holder is better than a node to which the provider does not route.
func TestProvider_impairedHolder(t *testing.T) {
	inCloud(t, func(_ *testing.T, l *lab) {
		l.breakHooks("n1", "n3")
		l.set(func() { l.noBackends["n2"] = true })
		l.served(20 * time.Second)
		l.settles("n2")
	})
}

func TestProvider_withoutLeader(t *testing.T) {
	inCloud(t, func(t *testing.T, l *lab) {
		l.patch(`{"nodes":["n2","n1","n3"]}`)
		l.breakHooks("n1")
		l.set(func() {
			l.stalled = true
			l.drains["n2"] = true
		})
		if got := l.served(20 * time.Second); got != "n3" {
			t.Errorf("the provider routes to %s, want n3", got)
		}
	})
}

// Like a node of version 0.4.0, the new holder does not report the result of its take.
func TestProvider_muteSuccessor(t *testing.T) {
	inCloud(t, func(_ *testing.T, l *lab) {
		l.set(func() { l.cloud.mute = "n3" })
		l.restart("n3", nil)
		time.Sleep(steadyAfter)
		l.to("n3")
		l.served(hook.MaxRun)
		l.wantCalls()
		l.served(time.Minute)
		l.wantCalls("n2 release")
	})
}

func TestProvider_withoutFilter(t *testing.T) {
	inCloud(t, func(t *testing.T, l *lab) {
		l.set(func() { l.inexact = true })
		l.to("n3") // the address is in the nodes' subnet, so the lab fails if both answer for it
		time.Sleep(10 * time.Second)
		l.wantCalls("n3 take", "n2 release")

		l.set(func() { l.mayShare = true })
		l.patch(`{"address":"203.0.113.100"}`)
		time.Sleep(20 * time.Second)
		from := l.only()
		l.set(func() { l.drains[from] = true })
		if got := l.served(20 * time.Second); got == from {
			t.Errorf("the provider still routes to %s", got)
		}
	})
}

func TestProvider_delete(t *testing.T) {
	inCloud(t, func(t *testing.T, l *lab) {
		l.breakHooks("n3")
		l.to("n3")
		if _, err := l.Do(t.Context(), state.Command{Type: state.TypeTxn, Ops: []state.Op{{Verb: state.VerbDelete, Kind: state.KindVIP, ID: "web"}}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		l.wantCalls("n2 release")
		if l.keeper("n2").Holds() {
			t.Error("n2 still serves the address")
		}
	})
}

func TestProvider_lateHolder(t *testing.T) {
	inCloud(t, func(t *testing.T, l *lab) {
		l.patch(`{"lease":"700ms"}`)
		l.set(func() { l.queueIn["n2"] = time.Second })
		l.moved("n2")
		time.Sleep(time.Second)
		if got := l.served(10 * time.Second); got == "n2" {
			t.Error("the provider still routes to n2")
		}
	})
}
