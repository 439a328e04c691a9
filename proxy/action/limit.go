package action

import (
	"cmp"
	"crypto/sha256"
	"hash/maphash"
	"math"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/clientid"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// Limit is a rate limit with bursts. It implements the generic cell rate algorithm (GCRA), which stores one number per
// bucket: the theoretical arrival time (tat), when the bucket will be empty again. A Limit is safe for concurrent use.
type Limit struct {
	Per state.HashKey // an empty Source means one bucket for the whole route

	spec     state.RateLimit
	interval int64 // nanoseconds per request
	slack    int64 // burst allowance in nanoseconds: (burst-1) * interval
	route    atomic.Int64
	id       string
	clients  *Clients

	shared     *Debits // reports usage to the other nodes; nil for a per-node limit
	batch      int32   // number of admitted requests that are reported to the other nodes at once
	unreported atomic.Int32

	registry *Debits // nil unless the limit is registered
	rejected rejectedClients
}

const (
	// batchesPerBurst is the number of usage reports that a full burst of requests causes. Reporting usage in batches
	// avoids sending a message to the other nodes for every request.
	batchesPerBurst = 16
	maxCharge       = 1 << 20 // limits the number of requests in one Debit
	// byUser is the key source of per-user limits.
	byUser state.HashSource = state.PerUser
	// longKey is the maximum length of a client key that is sent to other nodes verbatim. Longer keys are hashed.
	longKey = 16
)

func compileLimit(r *state.RouteSpec, old Action, env *Env) Action {
	if r.RateLimit.Per == state.PerUser {
		return nil
	}
	return limitOf(r, old, env)
}

// compileUserLimit compiles a per-user rate limit, which must run after authentication.
func compileUserLimit(r *state.RouteSpec, old Action, env *Env) Action {
	if r.RateLimit.Per != state.PerUser {
		return nil
	}
	return limitOf(r, old, env)
}

func limitOf(r *state.RouteSpec, old Action, env *Env) Action {
	if r.RateLimit.RequestsPerSecond <= 0 {
		return nil
	}
	id := cmp.Or(env.LimitOwners[r.ID], r.ID)
	l, _ := old.(*Limit)
	if env.Debits != nil {
		l = env.Debits.limit(id)
	}
	if l != nil && l.id == id && l.spec == r.RateLimit {
		return l // reuse an unchanged rate limit, so that its buckets are not reset
	}
	l = newLimit(id, r.RateLimit, env.Clients)
	if env.Debits != nil {
		if env.Debits.register(l); r.RateLimit.Scope == state.ScopeCluster {
			l.share(env.Debits)
		}
	}
	return l
}

func (l *Limit) share(d *Debits) {
	l.shared, l.batch = d, int32(max(l.spec.Burst/batchesPerBurst, 1))
}

func newLimit(routeID string, l state.RateLimit, clients *Clients) *Limit {
	interval := int64(float64(time.Second) / l.RequestsPerSecond)
	out := &Limit{spec: l, interval: max(interval, 1), id: routeID, clients: clients}
	out.slack = int64(min(float64(l.Burst-1)*float64(out.interval), math.MaxInt64/4))
	if l.Per == state.PerUser {
		out.Per.Source = byUser
	} else if l.Per != state.PerRoute {
		out.Per, _ = state.KeyOf(l.Per) // validated when the route was stored
	}
	return out
}

// Do implements [Action].
func (l *Limit) Do(q *Request) *reply.Refusal {
	key, ask := "", l.Allow
	switch {
	case l.Per.Source == "":
	case l.Per.Source != byUser:
		key = q.Parts.Part(l.Per)
	case q.User != "":
		key = q.User
	default:
		key = clientid.Of(q.Client).Key()
	}
	if l.shared != nil && len(key) > longKey {
		sum := sha256.Sum256([]byte(key))
		key = string(sum[:longKey])
	}
	if q.Dry {
		ask = l.Peek
	}
	wait := ask(key, q.Now)
	if wait <= 0 {
		return nil
	}
	l.noteRejection(q)
	return reply.New(l.spec.Status, "rate_limited", "the route's rate limit was exceeded", stats.RateLimited,
		reply.Field{Name: "Retry-After", Value: strconv.FormatInt(int64((wait+time.Second-1)/time.Second), 10)})
}

// take tries to admit one request from a bucket. tat is the bucket's theoretical arrival time, at which it will be
// empty again. take returns the new tat, and how long to wait if the request is rejected.
func (l *Limit) take(tat, now int64) (next int64, wait time.Duration) {
	tat = max(tat, now)
	if ahead := tat - now; ahead > l.slack {
		return tat, time.Duration(ahead - l.slack)
	}
	return tat + l.interval, 0
}

// Allow admits a request and returns 0, or returns how long the client must wait. key identifies the client, and now is
// monotonic time since an arbitrary origin.
func (l *Limit) Allow(key string, now time.Duration) time.Duration {
	if l.Per.Source == "" {
		for {
			tat := l.route.Load()
			next, wait := l.take(tat, int64(now))
			if wait > 0 {
				return wait
			}
			if l.route.CompareAndSwap(tat, next) {
				if l.shared != nil && l.unreported.Add(1) >= l.batch {
					l.shared.owe(l, "", int(l.unreported.Swap(0)))
				}
				return 0
			}
		}
	}
	wait, owed := l.clients.allow(l, key, int64(now))
	if owed > 0 {
		l.shared.owe(l, strings.Clone(key), int(owed))
	}
	return wait
}

// charge deducts n requests that other nodes have admitted.
func (l *Limit) charge(key string, n, now int64) {
	if l.Per.Source != "" {
		l.clients.charge(l, key, n, now)
		return
	}
	for {
		tat := l.route.Load()
		if l.route.CompareAndSwap(tat, l.after(tat, n, now)) {
			return
		}
	}
}

// after returns a bucket's theoretical arrival time (tat) after it is charged for n requests that other nodes admitted.
func (l *Limit) after(tat, n, now int64) int64 {
	return min(max(tat, now)+n*min(l.interval, math.MaxInt64/8/maxCharge), now+math.MaxInt64/4)
}

// Peek returns what Allow would return, without using up the limit.
func (l *Limit) Peek(key string, now time.Duration) time.Duration {
	tat := l.route.Load()
	if l.Per.Source != "" {
		tat = l.clients.peek(l, key)
	}
	_, wait := l.take(tat, int64(now))
	return wait
}

const (
	clientShards = 256
	clientSets   = 32 // sets per shard
	clientWays   = 8  // entries per set
	// MaxClients is the number of clients that all rate limits of a node can track at once.
	MaxClients = clientShards * clientSets * clientWays
)

// Clients holds the per-client buckets of all routes in a fixed-size, 8-way set-associative table, so memory does not
// grow with the number of clients. The table is allocated on first use.
//
// When a set is full, the emptiest bucket is evicted, so a client that is over its limit is forgotten last. Evicting it
// would take 8 equally busy clients in the same set, and a secret seed decides which clients share a set.
type Clients struct {
	seed   maphash.Seed
	once   sync.Once
	shards *[clientShards]clientShard
}

type clientShard struct {
	mu   sync.Mutex // guards sets
	sets [clientSets][clientWays]client
	_    [64]byte
}

type client struct {
	key        uint64 // 0 marks a free entry
	tat        int64
	unreported int32 // requests not yet reported to other nodes
}

// NewClients returns an empty table.
func NewClients() *Clients { return &Clients{seed: maphash.MakeSeed()} }

// find returns the shard and set for a client, and the hash that identifies the client within the set.
func (c *Clients) find(l *Limit, key string) (s *clientShard, set *[clientWays]client, sum uint64) {
	c.once.Do(func() { c.shards = new([clientShards]clientShard) })
	var h maphash.Hash
	h.SetSeed(c.seed)
	_, _ = h.WriteString(l.id)
	_ = h.WriteByte(0)
	_, _ = h.WriteString(key)
	sum = h.Sum64()
	s = &c.shards[sum>>56]
	return s, &s.sets[sum>>48%clientSets], sum | 1 // set the low bit, because a hash of 0 marks a free entry
}

// peek returns when a client's bucket will be empty, or 0 if the client is unknown.
func (c *Clients) peek(l *Limit, key string) int64 {
	s, set, sum := c.find(l, key)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range set {
		if set[i].key == sum {
			return set[i].tat
		}
	}
	return 0
}

// allow implements Limit.Allow for a per-client limit. owed is the number of requests to report to the other nodes.
func (c *Clients) allow(l *Limit, key string, now int64) (wait time.Duration, owed int32) {
	s, set, sum := c.find(l, key)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := entry(set, sum)
	e.tat, wait = l.take(e.tat, now)
	if wait > 0 || l.shared == nil {
		return wait, 0
	}
	if e.unreported++; e.unreported >= l.batch {
		owed, e.unreported = e.unreported, 0
	}
	return 0, owed
}

func (c *Clients) charge(l *Limit, key string, n, now int64) {
	s, set, sum := c.find(l, key)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := entry(set, sum)
	e.tat = l.after(e.tat, n, now)
}

// entry returns the entry in set for the client whose hash is sum. If there is none, it reuses the entry with the
// emptiest bucket.
func entry(set *[clientWays]client, sum uint64) *client {
	at := 0
	for i := range set {
		if set[i].key == sum {
			return &set[i]
		}
		if set[i].tat < set[at].tat {
			at = i
		}
	}
	set[at] = client{key: sum}
	return &set[at]
}
