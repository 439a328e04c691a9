package flood

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http/cookiejar"
	"net/netip"
	"sync"
	"time"
)

// Config describes a site and its clients.
type Config struct {
	Host string
	// Addrs are the loopback addresses of the site's proxies, which speak plain HTTP. Each client keeps to one of them.
	Addrs []netip.AddrPort
	// MoveAt, unless it is 0, is the time at which all clients move from the first address to the second, as when a
	// virtual IP moves.
	MoveAt time.Duration
	Groups []Group
	Seed   uint64 // determines the times and requests of the visits, but not the clients' addresses
	// Duration is the period whose visits are reported. The load continues until they have ended, so that the last of
	// them do not find an idle site.
	Duration time.Duration
	// SystemAddress lets the system choose the clients' address. Otherwise they are spread over 127.0.0.0/8. See
	// [HasManyAddresses].
	SystemAddress bool
	// Observe receives the result of each planned request of the measured groups. It is called concurrently.
	Observe func(Result)
}

// Validate returns an error if the clients would connect to anything but loopback, or to nothing.
func (c Config) Validate() error {
	if len(c.Addrs) == 0 {
		return errors.New("the site has no address")
	}
	for _, addr := range c.Addrs {
		if !addr.Addr().IsLoopback() {
			return fmt.Errorf("%s is not a loopback address", addr)
		}
	}
	return nil
}

// run is the state of one call of Run.
type run struct {
	Config
	began    time.Time
	reported sync.WaitGroup // the visits that are reported, and the groups that may still start one
	all      sync.WaitGroup
}

// Run runs the clients, and returns when the reported visits have ended or ctx is done.
func Run(ctx context.Context, cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	r := &run{Config: cfg, began: time.Now()}
	active, stop := context.WithCancel(ctx)
	for i, g := range cfg.Groups {
		r.reported.Add(1)
		r.all.Go(func() { r.arrive(active, g, rand.New(rand.NewPCG(cfg.Seed, uint64(i)))) })
	}
	sleep(ctx, cfg.Duration)
	r.reported.Wait()
	stop()
	r.all.Wait()
	return context.Cause(ctx)
}

// arrive starts the visits of a group, as a Poisson process.
func (r *run) arrive(ctx context.Context, g Group, random *rand.Rand) {
	lastReported := sync.OnceFunc(r.reported.Done)
	defer lastReported()
	clients := newClients(g, random)
	defer clients.leave()
	due := g.From
	for {
		due += time.Duration(random.ExpFloat64() / g.visitsPerSecond() * float64(time.Second))
		if due >= r.Duration {
			lastReported()
		}
		hasEnded := g.To > 0 && due >= g.To
		if hasEnded || !sleep(ctx, due-time.Since(r.began)) {
			return
		}
		if g.Growth > 0 && time.Duration(random.Int64N(int64(g.Growth))) > due-g.From {
			continue
		}
		v := visit{run: r, group: g, requests: g.plan(random), due: due}
		v.client, v.isFirst = clients.next()
		v.isReported = g.Measured && v.at() < r.Duration
		if v.isReported {
			r.reported.Add(1)
		}
		r.all.Go(func() {
			v.play(ctx)
			if v.isReported {
				r.reported.Done()
			}
		})
	}
}

// client is a browser or a program.
type client struct {
	addr    netip.Addr
	proxy   int            // selects one of Config.Addrs
	jar     *cookiejar.Jar // nil if the client sends no cookies
	borrows bool           // the jar belongs to another client, and is only read
	reloads bool
	idle    *idleConns // nil if the client closes its connection after each request
}

// clients are the current clients of a group.
type clients struct {
	Group
	random *rand.Rand
	active []*client // a new client replaces a random one
	first  *client   // has the address or the cookies that the group shares
}

func newClients(g Group, random *rand.Rand) *clients {
	const secondsBetweenVisits = 8
	c := &clients{Group: g, random: random}
	const mostClients = 200
	c.active = make([]*client, min(1+int(g.visitsPerSecond()*secondsBetweenVisits), mostClients))
	c.first = &client{addr: randomAddress(), jar: newJar(), reloads: true}
	return c
}

// next returns the client of the next visit, and reports whether it is new.
func (c *clients) next() (*client, bool) {
	if c.Kind == SharingCrawlers && c.random.IntN(100) == 0 {
		return c.first, false
	}
	i := c.random.IntN(len(c.active))
	isNew := c.random.Float64() < c.newShare() || c.active[i] == nil
	if isNew {
		if c.active[i] != nil {
			c.active[i].idle.close()
		}
		c.active[i] = c.create()
	}
	return c.active[i], isNew
}

func (c *clients) create() *client {
	created := &client{addr: randomAddress(), proxy: c.random.Int()}
	if c.OneAddress {
		created.addr = c.first.addr
	}
	if c.newShare() < 1 {
		created.idle = new(idleConns)
	}
	switch c.Kind {
	case Browsers, Readers, Pollers, ReloadingCrawlers:
		created.jar = newJar()
		created.reloads = true
	case SharingCrawlers:
		created.jar = c.first.jar
		created.borrows = true
	case Programs, Crawlers, Scrapers, Webhooks, Bots:
	}
	return created
}

// leave closes the idle connections of all clients.
func (c *clients) leave() {
	for _, one := range c.active {
		if one != nil {
			one.idle.close()
		}
	}
}

func newJar() *cookiejar.Jar {
	jar, _ := cookiejar.New(nil) // never fails
	return jar
}

// sleep waits for d, and reports whether ctx is still active.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return ctx.Err() == nil
}
