package resolve

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// zone is a fake DNS server that returns the same response for every name.
type zone struct {
	mu      sync.Mutex // guards the fields below
	addrs   []netip.Addr
	ttl     time.Duration
	err     error
	hang    bool
	latency time.Duration
	asked   map[string]int
}

func (z *zone) set(change func()) {
	z.mu.Lock()
	defer z.mu.Unlock()
	change()
}

func (z *zone) lookup(ctx context.Context, host string) (Answer, error) {
	z.mu.Lock()
	if z.asked == nil {
		z.asked = map[string]int{}
	}
	z.asked[host]++
	a, err, hang, latency := Answer{Addrs: z.addrs, TTL: z.ttl, Queries: 2}, z.err, z.hang, z.latency
	z.mu.Unlock()
	if hang {
		<-ctx.Done()
		return Answer{Queries: 2, Lost4: true, Lost6: true}, ctx.Err()
	}
	time.Sleep(latency)
	if err != nil {
		a.Addrs = nil
	}
	return a, err
}

func (z *zone) times(host string) int {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.asked[host]
}

// known returns the addresses that r has cached for host.
func known(r *Resolver, host string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := r.names[host]; n != nil {
		return strings.Trim(fmt.Sprint(n.addrs), "[]")
	}
	return "forgotten"
}

// simulate runs a test in fake time.
func simulate(t *testing.T, z *zone, cfg Config, run func(t *testing.T, r *Resolver)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cfg.Lookup = z.lookup
		if cfg.Logger == nil {
			cfg.Logger = slog.New(slog.DiscardHandler)
		}
		r := New(cfg)
		defer r.Close()
		run(t, r)
	})
}

// pass advances fake time and waits for the work that became due.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestResolver_followsTTL(t *testing.T) {
	t.Parallel()
	z := &zone{addrs: addrs("10.0.0.1"), ttl: 20 * time.Second}
	simulate(t, z, Config{}, func(t *testing.T, r *Resolver) {
		r.Hold("app.test")
		r.Hold("app.test") // another backend on the same host
		r.Hold("10.0.0.9") // an IP address needs no lookup
		pass(0)
		if got := known(r, "app.test"); got != "10.0.0.1" {
			t.Fatalf("known: %s", got)
		}
		z.set(func() { z.addrs = addrs("10.0.0.2") })
		pass(20*time.Second - 1)
		if n := z.times("app.test"); n != 1 {
			t.Errorf("asked %d times within the TTL", n)
		}
		pass(1)
		if got := known(r, "app.test"); got != "10.0.0.2" {
			t.Errorf("after the TTL: %s", got)
		}
		r.Release("app.test")
		pass(time.Minute)
		if c := r.Counts(); c.Names != 1 || c.Lookups != 5 {
			t.Errorf("with one backend left: %+v", c)
		}
		r.Release("app.test")
		pass(time.Minute)
		if c := r.Counts(); c.Names != 0 || c.Lookups != 5 {
			t.Errorf("without a backend: %+v", c)
		}
	})
}

// TestResolver_outage checks that the cached addresses stay in use and are reported as stale during each kind of DNS
// failure.
func TestResolver_outage(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*zone){
		"fails": func(z *zone) { z.err = errDown },
		"hangs": func(z *zone) { z.hang = true },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			z := &zone{addrs: addrs("10.0.0.1"), ttl: 5 * time.Second}
			var log strings.Builder
			simulate(t, z, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, func(t *testing.T, r *Resolver) {
				r.Hold("app.test")
				pass(time.Second)
				z.set(func() { fail(z) })
				pass(time.Hour)
				if got := known(r, "app.test"); got != "10.0.0.1" {
					t.Errorf("known in the outage: %s", got)
				}
				if why, since := r.Old("app.test"); why == "" || time.Since(since) < 59*time.Minute || r.Counts().Old != 1 {
					t.Errorf("old: %q, for %s, %+v", why, time.Since(since), r.Counts())
				}
				z.set(func() { z.addrs, z.err, z.hang = addrs("10.0.0.2"), nil, false })
				pass(lookupTimeout + maxRetry)
				if why, _ := r.Old("app.test"); why != "" || known(r, "app.test") != "10.0.0.2" || r.Counts().Old != 0 {
					t.Errorf("after the outage: %q, %s", why, known(r, "app.test"))
				}
			})
			if got := log.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "name=app.test") {
				t.Errorf("log: %s", got)
			}
		})
	}
}

// TestResolver_manyNames checks that 10,000 names with a very short TTL stay within the query rate, and that each is
// still refreshed.
func TestResolver_manyNames(t *testing.T) {
	t.Parallel()
	const names = 10_000
	z := &zone{addrs: addrs("10.0.0.1"), ttl: time.Second, latency: time.Millisecond}
	simulate(t, z, Config{}, func(t *testing.T, r *Resolver) {
		for i := range names {
			r.Hold(fmt.Sprintf("app-%d.test", i))
		}
		pass(time.Second)
		if c := r.Counts(); c.Lookups < names {
			t.Fatalf("after a second %d of %d names are known", c.Lookups, names)
		}
		before := r.Counts()
		const period = 250 * time.Second
		pass(period)
		after := r.Counts()
		if rate := float64(after.Queries-before.Queries) / period.Seconds(); rate >= 100 || rate < 70 {
			t.Errorf("%.1f queries a second", rate)
		}
		if n := z.times("app-77.test"); n < 2 || n > 3 {
			t.Errorf("one of the names was looked up %d times", n)
		}
	})
}

// TestResolver_restart checks that a Resolver can start from its file while DNS is down.
func TestResolver_restart(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "names.json")
	z := &zone{addrs: addrs("10.0.0.1", "fd00::1"), ttl: time.Minute}
	simulate(t, z, Config{File: file}, func(_ *testing.T, r *Resolver) {
		r.Hold("app.test")
		pass(0)
	})
	z.hang = true
	simulate(t, z, Config{File: file}, func(t *testing.T, r *Resolver) {
		r.Hold("app.test")
		r.Hold("new.test")
		pass(time.Hour)
		if got := known(r, "app.test"); got != "10.0.0.1 fd00::1" {
			t.Errorf("known after the restart: %s", got)
		}
		if why, _ := r.Old("app.test"); why == "" {
			t.Error("they do not count as old")
		}
	})
	z.hang = false
	simulate(t, z, Config{File: file}, func(_ *testing.T, r *Resolver) {
		r.Hold("new.test")
		pass(time.Minute)
	})
	b, err := os.ReadFile(file)
	if err != nil || strings.Contains(string(b), "app.test") || !strings.Contains(string(b), "new.test") {
		t.Errorf("kept: %s, %v; want the names that are in use", b, err)
	}
}

// TestResolver_damagedFile checks that a damaged address file does not prevent startup.
func TestResolver_damagedFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "names.json")
	if err := os.WriteFile(file, []byte(`{"names":{"app.test":["10.0`), 0o600); err != nil {
		t.Fatal(err)
	}
	z := &zone{addrs: addrs("10.0.0.2"), ttl: time.Minute}
	var log strings.Builder
	simulate(t, z, Config{File: file, Logger: slog.New(slog.NewTextHandler(&log, nil))}, func(t *testing.T, r *Resolver) {
		r.Hold("app.test")
		pass(0)
		if got := known(r, "app.test"); got != "10.0.0.2" {
			t.Errorf("known: %s", got)
		}
	})
	if !strings.Contains(log.String(), file) {
		t.Errorf("log: %s", log.String())
	}
}
