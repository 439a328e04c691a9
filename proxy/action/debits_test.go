package action

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

// simulated is a node that admits requests and reports its usage to the other nodes.
type simulated struct {
	l    *Limit
	d    *Debits
	next time.Duration // time of the next report
}

func newSimulated(per string) *simulated {
	d := NewDebits()
	l := limitOf(&state.RouteSpec{ID: "r", RateLimit: state.RateLimit{RequestsPerSecond: 100, Burst: 100, Per: per, Status: 429, Scope: state.ScopeCluster}}, nil, &Env{Clients: NewClients(), Debits: d}).(*Limit)
	return &simulated{l: l, d: d}
}

// TestDebits simulates one minute of nodes sharing a limit of 100 requests per second with a burst of 100.
func TestDebits(t *testing.T) {
	t.Parallel()
	const length, delay = 60 * time.Second, 20 * time.Millisecond
	for _, tc := range []struct {
		name  string
		rates []int // requests per second, for each node
		cut   bool  // the last node is partitioned from the others
		want  float64
	}{
		{"even", []int{100, 100, 100}, false, 100},
		{"uneven", []int{280, 10, 10}, false, 100},
		{"each below the limit", []int{60, 60, 60}, false, 100},
		{"all below the limit", []int{30, 30, 30}, false, 90},
		{"fifty times the limit", []int{1700, 1700, 1700}, false, 100},
		{"cut off", []int{300, 300, 300}, true, 200},
	} {
		for _, per := range []string{state.PerRoute, "client_ip"} {
			r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
			type message struct {
				to   *simulated
				at   time.Duration
				list []Debit
			}
			var nodes []*simulated
			for range tc.rates {
				nodes = append(nodes, newSimulated(per))
			}
			var under []message
			var bySecond [int(length / time.Second)]int
			for now := time.Millisecond; now < length; now += time.Millisecond {
				for len(under) > 0 && under[0].at <= now {
					under[0].to.d.Charge(under[0].list, now)
					under = under[1:]
				}
				for i, n := range nodes {
					for range 4 { // up to four requests per millisecond
						if r.IntN(4000) < tc.rates[i] && n.l.Allow("\x0a\x00\x00\x01", now) == 0 {
							bySecond[int(now/time.Second)]++
						}
					}
					if now < n.next {
						continue
					}
					n.next = now + 50*time.Millisecond + rand.N(100*time.Millisecond)
					list := n.d.Take()
					for j, other := range nodes {
						if alone := len(nodes) - 1; i != j && list != nil && !(tc.cut && (i == alone || j == alone)) {
							under = append(under, message{other, now + delay, list})
						}
					}
				}
			}
			sum, most := 0, 0
			for s, n := range bySecond {
				if most = max(most, n); s >= 10 {
					sum += n
				}
			}
			rate := float64(sum) / float64(len(bySecond)-10)
			if rate < 0.95*tc.want || rate > 1.05*tc.want {
				t.Errorf("%s per %s: %.1f requests a second are let through, want %.0f", tc.name, per, rate, tc.want)
			}
			if bound := int(tc.want*1.05) + 100*len(nodes); most > bound {
				t.Errorf("%s per %s: %d in one second, want at most %d: the rate and a burst of each node", tc.name, per, most, bound)
			}
		}
	}
}

// TestDebits_bounded checks that a client's single request is not reported to the other nodes, and that a usage report
// never has more than maxDebits entries.
func TestDebits_bounded(t *testing.T) {
	t.Parallel()
	n := newSimulated("client_ip")
	for i := range 3 * maxDebits {
		n.l.Allow(fmt.Sprint(i), 0)
	}
	if list := n.d.Take(); list != nil {
		t.Errorf("%d debits for clients that ask once", len(list))
	}
	for i := range 2 * maxDebits {
		n.d.owe(n.l, fmt.Sprint(i), 1)
	}
	if list := n.d.Take(); len(list) != maxDebits {
		t.Errorf("%d debits, want %d", len(list), maxDebits)
	}
	n.d.Charge([]Debit{{Limit: "other", N: 1}, {Limit: "r", N: -1}, {Limit: "r", Key: []byte("x"), N: 1 << 60}}, 0)
	if n.l.Allow("x", time.Second) == 0 || n.l.Allow("y", time.Second) != 0 {
		t.Error("a debit was not charged to its client alone")
	}
}

// The News channel is signaled only when there is usage to report, and no signal is lost.
func TestDebits_news(t *testing.T) {
	t.Parallel()
	s := newSimulated(state.PerRoute)
	for round := range 3 {
		if len(s.d.News()) != 0 {
			t.Fatalf("round %d: news without a debit", round)
		}
		s.d.owe(s.l, "a", 1)
		if len(s.d.News()) != 1 {
			t.Fatalf("round %d: a debit without news", round)
		}
		<-s.d.News()
		s.d.owe(s.l, "b", 1)
		if got := s.d.Take(); len(got) != 2 {
			t.Fatalf("round %d: Take() = %v, want both", round, got)
		}
	}
}
