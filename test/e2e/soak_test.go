package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/linear"
	"github.com/lbnode/lbnode/test/testenv"
)

// soakLength returns the duration and random seed of the soak test, from SOAK_SECONDS and SOAK_SEED.
//
// The soak test runs API clients against all nodes while processes are killed and frozen, disks fail, and members join
// and leave. It then checks that the clients' history is linearizable.
func soakLength(t *testing.T) (time.Duration, uint64) {
	t.Helper()
	var numbers [2]uint64
	for i, v := range []struct{ name, def string }{{"SOAK_SECONDS", "10"}, {"SOAK_SEED", "1"}} {
		s := os.Getenv(v.name)
		if s == "" {
			s = v.def
		}
		n, err := strconv.ParseUint(s, 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", v.name, err)
		}
		numbers[i] = n
	}
	numbers[1] = testenv.Seed(t, numbers[1])
	t.Logf("SOAK_SECONDS=%d SOAK_SEED=%d", numbers[0], numbers[1])
	return time.Duration(numbers[0]) * time.Second, numbers[1]
}

// soaker is the state shared by the clients of a soak test.
type soaker struct {
	t      *testing.T
	c      *cluster
	h      *linear.History
	seed   uint64
	values atomic.Int64
	epoch  atomic.Int64

	clients sync.WaitGroup
	over    chan struct{} // closed to stop the clients
	stop    func()        // stops the clients and waits for them
	stale   atomic.Int64  // number of stale reads

	mu    sync.Mutex
	nodes []*node // the nodes that the clients call
}

func (s *soaker) pick(rng *rand.Rand) *node {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.nodes[rng.IntN(len(s.nodes))]
}

func (s *soaker) setNodes(nodes ...*node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodes = append([]*node(nil), nodes...)
}

// soakClient makes sequential API calls to random nodes.
type soakClient struct {
	*soaker
	number int
	rng    *rand.Rand
	seen   map[string]seenValue // last value read, by register name
}

// seenValue is the last value that a client read from a register. The client uses it as the expected value of its next
// compare-and-set.
type seenValue struct {
	value int
	index uint64
}

func (c *soakClient) run(stop <-chan struct{}) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for i := 0; ; i++ {
		select {
		case <-stop:
			return
		case <-tick.C:
		}
		// Each register (a key under test) is used only briefly, because the cost of the linearizability check grows
		// with the number of operations per register.
		register := fmt.Sprintf("r%d-%d", c.rng.IntN(3), c.epoch.Load())
		switch c.rng.IntN(4) {
		case 0, 1:
			c.read(c.pick(c.rng), register, []linear.Level{linear.Linearizable, linear.Leader}[c.rng.IntN(2)])
		case 2:
			c.write(register, linear.Op{Kind: linear.Write}, i)
		case 3:
			c.write(register, linear.Op{Kind: linear.CAS, Old: c.seen[register].value}, i)
		}
	}
}

// read reads a register through n at the given consistency level.
func (c *soakClient) read(n *node, register string, level linear.Level) bool {
	op := linear.Op{Client: c.number, Register: register, Kind: linear.Read, Level: level, Outcome: linear.Done, Call: c.h.Now()}
	got, err := n.register(register, "consistency="+cmp.Or(string(level), api.ReadLinearizable)+"&timeout=2s")
	if err != nil {
		return false // the node was unavailable or did not respond
	}
	op.Got, op.Return = got.value, c.h.Now()
	c.seen[register] = got
	c.h.Add(op)
	return true
}

// register reads one register. A missing register has the value 0.
func (n *node) register(name, query string) (got seenValue, err error) {
	a, err := n.call(http.MethodGet, "/backends/"+name+"?"+query, nil)
	switch {
	case err != nil:
		return got, err
	case a.status == http.StatusNotFound:
		return got, nil
	case a.status != http.StatusOK:
		return got, fmt.Errorf("GET = %s", a)
	}
	var b api.Backend
	if err := json.Unmarshal(a.body, &b); err != nil {
		return got, err
	}
	if len(b.Tags) != 1 {
		return got, fmt.Errorf("tags of %s are %q", name, b.Tags)
	}
	got.index = b.ModifyIndex
	got.value, err = strconv.Atoi(b.Tags[0])
	return got, err
}

// write performs a write or compare-and-set. While the outcome is unknown, it retries on random nodes with the same
// idempotency key.
func (c *soakClient) write(register string, op linear.Op, i int) {
	op.Client, op.Register, op.New = c.number, register, int(c.values.Add(1))
	body := map[string]any{"address": "127.0.0.1:1", "pool": "soak", "tags": []string{strconv.Itoa(op.New)}}
	headers := []string{api.HeaderIdempotencyKey, fmt.Sprintf("soak-%d-%d-%d", c.seed, c.number, i)}
	if op.Kind == linear.CAS {
		if index := c.seen[register].index; index > 0 {
			headers = append(headers, "If-Match", api.ETag(index))
		} else {
			headers = append(headers, "If-None-Match", "*")
		}
	}
	op.Call = c.h.Now()
	tried := false // whether an earlier attempt may have taken effect
	for range 4 {
		a, sent, err := c.pick(c.rng).send(http.MethodPut, "/backends/"+register, body, headers...)
		switch {
		case err != nil:
			tried = tried || sent
		case a.status/100 == 2:
			op.OK, op.Outcome, op.Return = true, linear.Done, c.h.Now()
			c.h.Add(op)
			if index, ok := api.ParseETag(a.header.Get("ETag")); ok {
				c.seen[register] = seenValue{op.New, index}
				c.readYourWrite(register, index)
			}
			return
		case a.status == http.StatusPreconditionFailed && op.Kind == linear.CAS:
			op.Outcome, op.Return = linear.Done, c.h.Now()
			c.h.Add(op)
			return
		case a.status == http.StatusGatewayTimeout:
			tried = true
		case a.status != http.StatusServiceUnavailable:
			c.t.Errorf("%s: %s", op, a)
			return
		}
		if !tried {
			return // the write was definitely not applied
		}
	}
	op.Outcome = linear.Unknown
	c.h.Add(op)
}

// send is like call, but also reports whether any part of the request may have been sent. A refused connection does not
// rule that out, because net/http retries a request with an Idempotency-Key after a keep-alive connection breaks.
func (n *node) send(method, path string, body any, headers ...string) (a answer, sent bool, err error) {
	var connected atomic.Bool
	ctx := httptrace.WithClientTrace(context.Background(), &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	a, err = exchangeIn(ctx, n.client, method, "http://"+n.api+path, body, headers...)
	return a, connected.Load(), err
}

// readYourWrite reads from a random node, requiring a state at least as new as the write.
func (c *soakClient) readYourWrite(register string, index uint64) {
	n := c.pick(c.rng)
	got, err := n.register(register, fmt.Sprintf("min_index=%d&timeout=1s", index))
	if err == nil && got.index < index {
		c.t.Errorf("%s shows %s as of entry %d to one who asked for %d", n.name, register, got.index, index)
	}
}

// staleReads reads the local state of one node process. The state may be stale but must never go backward.
func (s *soaker) staleReads(n *node, stop <-chan struct{}) (count int) {
	last := map[string]uint64{}
	exited := n.exited
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return count
		case <-exited:
			return count
		case <-tick.C:
		}
		var list []api.Backend
		a, err := n.call(http.MethodGet, "/backends?consistency=stale", nil)
		if err != nil || json.Unmarshal(a.body, &list) != nil {
			continue
		}
		for _, b := range list {
			count++
			if b.ModifyIndex < last[b.ID] {
				s.t.Errorf("%s went back from entry %d to %d of %s", n.name, last[b.ID], b.ModifyIndex, b.ID)
			}
			last[b.ID] = b.ModifyIndex
		}
	}
}

// settled continuously checks whether all running nodes are in the same term, and records the result in the history.
func (s *soaker) settled(stop <-chan struct{}) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
		}
		s.mu.Lock()
		nodes := s.nodes
		s.mu.Unlock()
		at := s.h.Now()
		if oneTerm(nodes) {
			s.h.Settled(at)
		}
	}
}

// oneTerm reports whether all nodes are in the same term. A node that refuses connections is ignored, because it is
// down or has not been leader since it started. An unresponsive node may be frozen and could resume as a stale leader.
func oneTerm(nodes []*node) bool {
	var term uint64
	answered := 0
	for _, n := range nodes {
		ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
		a, err := exchangeIn(ctx, n.client, http.MethodGet, "http://"+n.api+"/cluster", nil)
		cancel()
		var st api.Cluster
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			continue
		case err != nil || a.status != http.StatusOK || json.Unmarshal(a.body, &st) != nil || answered > 0 && st.Term != term:
			return false
		}
		term = st.Term
		answered++
	}
	return answered > len(nodes)/2
}

// soakFault is a temporary fault that the soak test injects and then repairs.
type soakFault struct {
	name string
	run  func(s *soaker, hold func())
}

func soakFaults() []soakFault {
	kill := func(pick func(*cluster) *node) func(*soaker, func()) {
		return func(s *soaker, hold func()) {
			n := pick(s.c)
			n.kill()
			hold()
			n.start()
		}
	}
	freeze := func(pick func(*cluster) *node) func(*soaker, func()) {
		return func(s *soaker, hold func()) {
			n := pick(s.c)
			n.pause()
			hold()
			n.resume()
			// Read from the resumed node right away, while it may still believe that it is the leader.
			last := soakClient{soaker: s, number: 6, rng: rand.New(rand.NewPCG(s.seed, 99)), seen: map[string]seenValue{}}
			for r := range 3 {
				last.read(n, fmt.Sprintf("r%d-%d", r, s.epoch.Load()), linear.Leader)
				last.read(n, fmt.Sprintf("r%d-%d", r, s.epoch.Load()), linear.Linearizable)
			}
		}
	}
	follower := func(c *cluster) *node { return c.followers()[0] }
	faults := []soakFault{
		{"the leader is frozen", freeze((*cluster).leader)},
		{"the leader is killed", kill((*cluster).leader)},
		{"a follower is frozen", freeze(follower)},
		{"a follower is killed", kill(follower)},
		{"a voter joins and is removed", joinAndRemove},
		{"leadership moves", func(s *soaker, hold func()) {
			n := follower(s.c)
			if _, err := n.call(http.MethodPost, "/cluster/transfer-leader", api.TransferInput{To: n.name}); err != nil {
				s.t.Logf("transfer: %v", err)
			}
			hold()
		}},
		{"all nodes are killed", func(s *soaker, hold func()) {
			for _, n := range s.c.nodes {
				n.kill()
			}
			hold()
			for _, n := range s.c.nodes {
				n.start()
			}
		}},
	}
	if canInject() {
		faults = append(
			faults,
			soakFault{"the leader's disk fails to sync", diskFault((*cluster).leader, "fdatasync:error=EIO")},
			soakFault{"the leader's disk hangs", diskFault((*cluster).leader, "fdatasync:delay_enter=30000000")},
			soakFault{"a follower's disk fails to sync", diskFault(follower, "fdatasync:error=EIO")},
		)
	}
	return faults
}

// diskFault returns a fault that makes a node's system calls fail for a while. The node resumes by itself.
func diskFault(pick func(*cluster) *node, fault string) func(*soaker, func()) {
	return func(s *soaker, hold func()) {
		defer pick(s.c).failDisk(fault)()
		hold()
	}
}

// joinAndRemove adds a fourth voter, lets the clients use it, and removes it.
func joinAndRemove(s *soaker, hold func()) {
	n := newNode(s.t, fmt.Sprintf("x%d", s.epoch.Load()), "--join", s.c.leader().cluster)
	s.c.nodes = append(s.c.nodes, n)
	n.start()
	s.c.formed(s.c.nodes...)
	s.setNodes(s.c.nodes...)
	hold()
	s.c.nodes = s.c.nodes[:len(s.c.nodes)-1]
	s.setNodes(s.c.nodes...)
	eventually(s.t, formTime, n.name+" is removed", func() error {
		a, err := s.c.nodes[0].call(http.MethodDelete, "/nodes/"+n.name, nil)
		if err == nil && a.status != http.StatusNoContent && a.status != http.StatusNotFound {
			err = fmt.Errorf("DELETE = %s", a)
		}
		return err
	})
	n.wait(formTime)
}

func TestSoak(t *testing.T) {
	t.Parallel()
	length, seed := soakLength(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	c := newCluster(t, 3)
	backends := c.serve(1)
	s := startSoak(t, c, seed)

	faults := soakFaults()
	begun := time.Now()
	for i := 0; i < 2 || time.Since(begun) < length; i++ {
		// Always run the first two faults in the list, which are the most likely to expose bugs. Then pick at random.
		f := faults[i%len(faults)]
		if i >= 2 {
			f = faults[rng.IntN(len(faults))]
		}
		lasts := time.Duration(500+rng.IntN(2500)) * time.Millisecond
		if length > time.Minute && i%5 == 0 {
			lasts = time.Duration(rng.IntN(10_000)) * time.Millisecond
		}
		at, lives := time.Now(), livesOf(c.nodes)
		f.run(s, func() { <-time.After(lasts) })
		c.formed(c.nodes...)
		put(t, c.nodes[i%3], fmt.Sprintf("probe-%d", i), formTime)
		t.Logf("%6.1fs %s for %v, mended after %v", at.Sub(begun).Seconds(), f.name, lasts, (time.Since(at) - lasts).Round(time.Millisecond))
		for _, n := range c.nodes {
			if lives[n] != n.exited {
				s.watch(n)
			}
		}
		s.epoch.Add(1)
	}
	s.finish()
	c.reach(backends, c.nodes...)
	c.same()
}

// startSoak starts five clients that call the nodes until finish is called.
func startSoak(t *testing.T, c *cluster, seed uint64) *soaker {
	t.Helper()
	c.nodes[0].must(2, http.MethodPut, "/pools/soak", api.PoolInput{ID: "soak", Health: &api.HealthCheckInput{Interval: "30s"}})
	s := &soaker{t: t, c: c, h: linear.New(), seed: seed, over: make(chan struct{})}
	s.setNodes(c.nodes...)
	s.stop = sync.OnceFunc(func() { close(s.over); s.clients.Wait() })
	t.Cleanup(s.stop)
	for i := range 5 {
		cl := &soakClient{soaker: s, number: i, rng: rand.New(rand.NewPCG(seed, uint64(i)+2)), seen: map[string]seenValue{}}
		s.clients.Go(func() { cl.run(s.over) })
	}
	s.watch(c.nodes...)
	s.clients.Go(func() { s.settled(s.over) })
	return s
}

// watch starts a client for each node that checks that its local reads never go backward.
func (s *soaker) watch(nodes ...*node) {
	for _, n := range nodes {
		s.clients.Go(func() { s.stale.Add(int64(s.staleReads(n, s.over))) })
	}
}

// finish stops the clients, reads every register once more, and checks that the history is linearizable.
func (s *soaker) finish() {
	s.t.Helper()
	s.stop()
	last := &soakClient{soaker: s, number: 5, rng: rand.New(rand.NewPCG(s.seed, 98)), seen: map[string]seenValue{}}
	for e := range s.epoch.Load() + 1 {
		for r := range 3 {
			last.read(s.c.nodes[int(e)%3], fmt.Sprintf("r%d-%d", r, e), linear.Linearizable)
		}
	}
	all, unknown := s.h.Count()
	s.t.Logf("%d calls, %d of unknown outcome; %d stale reads", all, unknown, s.stale.Load())
	if err := s.h.Check(time.Minute, filepath.Join(os.TempDir(), fmt.Sprintf("lbnode-e2e-soak-%d.html", s.seed))); err != nil {
		s.t.Error(err)
	}
}

// livesOf returns a value for each node that identifies its current process.
func livesOf(nodes []*node) map[*node]chan struct{} {
	lives := map[*node]chan struct{}{}
	for _, n := range nodes {
		lives[n] = n.exited
	}
	return lives
}
