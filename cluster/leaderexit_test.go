package cluster

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// patientThree starts a cluster whose followers wait for hours before a regular election. While wall is set,
// connections between a and b are refused, as by a firewall.
func patientThree(t *testing.T) (a *member, all []*member, wall *atomic.Bool) {
	t.Helper()
	wall = new(atomic.Bool)
	var atA, atB atomic.Value // cluster addresses of a and b
	behind := func(other *atomic.Value) func(context.Context, string) (net.Conn, error) {
		return func(ctx context.Context, addr string) (net.Conn, error) {
			if wall.Load() && addr == other.Load() {
				return nil, syscall.ECONNREFUSED
			}
			var d net.Dialer
			return d.DialContext(ctx, "tcp", addr)
		}
	}
	cfg := testConfig(t, "a")
	cfg.dial = behind(&atB)
	a = start(t, cfg)
	a.waitJoined()
	atA.Store(a.Advertise())
	all = []*member{a}
	for _, id := range []string{"b", "c"} {
		cfg := testConfig(t, id)
		cfg.Join = []string{a.Advertise()}
		cfg.Timing.Heartbeat, cfg.Timing.Election = 5*time.Hour, 5*time.Hour
		if id == "b" {
			cfg.dial = behind(&atA)
		} else {
			cfg.Timing.Lease = 5 * time.Hour // a long lease keeps c from running for leader, so that b and c cannot split the vote
		}
		all = append(all, start(t, cfg))
	}
	atB.Store(all[1].Advertise())
	waitVoters(t, all, "a", "b", "c")
	return a, all, wall
}

// noneStood checks that no follower started an election. The leader may have done so if the machine was paused.
func noneStood(t *testing.T, followers []*member) {
	t.Helper()
	for _, m := range followers {
		if strings.Contains(m.log.String(), "entering candidate state") {
			t.Errorf("%s stood for election", m.ID())
		}
	}
}

func TestLeaderExit_leaderEnds(t *testing.T) {
	t.Parallel()
	a, all, _ := patientThree(t)
	a.kill()
	begun := time.Now()
	next := leaderOf(t, all[1:])
	t.Logf("%s leads after %v", next.ID(), time.Since(begun))
	next.propose("without a")
	sameState(t, all[1:])
}

// Broken connections must not trigger an election while the leader is alive.
func TestLeaderExit_leaderLives(t *testing.T) {
	t.Parallel()
	a, all, _ := patientThree(t)
	b := all[1]
	for range 5 {
		b.layer.Load().drop(raft.ServerID("a"))
		if b.shouldCampaign("a") {
			t.Error("the leader is taken for ended")
		}
	}
	a.propose("still here")
	noneStood(t, all[1:])
}

// A firewall between the leader and one follower resets and refuses their connections. The third voter still reaches
// the leader, so there must be no election.
func TestLeaderExit_refusedByAFirewall(t *testing.T) {
	t.Parallel()
	a, all, wall := patientThree(t)
	b := all[1]
	wall.Store(true)
	quiet := b.timing.Lease / 4
	eventually(t, "b finds that a has ended", func() bool {
		// A connection that was dialed before the wall went up can finish its handshake later, so one drop is not enough.
		a.layer.Load().drop("b")
		b.layer.Load().drop("a")
		return b.leaderSilent("a", quiet) && b.connRefused(a.Advertise(), quiet)
	})
	if b.shouldCampaign("a") {
		t.Error("the leader is taken for ended, and one of two followers hears it")
	}
	a.propose("with c")
	noneStood(t, all[1:])
	wall.Store(false)
	sameState(t, all)
}
