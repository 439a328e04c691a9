package verdict

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/visits"
	"github.com/lbnode/lbnode/test/testenv"
)

// lab is a cluster of three judges in fake time, with the site shop.test and its clients.
type lab struct {
	t       *testing.T
	random  *rand.Rand
	clients []client
	// respond returns the outcome of a request under a configuration.
	respond func(v *state.View, c client) stats.Outcome
	resign  func()

	mu      sync.Mutex // guards the fields below
	view    *state.View
	views   chan *state.View
	judges  []*Judge
	leader  *Judge
	down    string // a node that does not respond
	queries int
}

// client sends requests at random times.
type client struct {
	address int // 0 for a new address in each request
	rate    float64
	scans   bool
	host    string // shop.test if empty
}

func crowd(size int, rate float64) (out []client) {
	for i := range size {
		out = append(out, client{address: i + 1, rate: rate / float64(size)})
	}
	return out
}

func status(code int) stats.Outcome { return stats.Outcome{Status: code} }

// Patches of the route: the site fails while it has 9 retries.
const (
	mistake  = `{"retries":9}`
	harmless = `{"priority":5}`
)

func isBroken(v *state.View) bool {
	r, ok := v.Route("shop")
	return !ok || r.Retries == 9
}

// failsWith makes the given share of the requests end with o while the site is broken.
func (l *lab) failsWith(o stats.Outcome, share float64) {
	l.respond = func(v *state.View, c client) stats.Outcome {
		if c.scans {
			return status(404)
		}
		if isBroken(v) && l.random.Float64() < share {
			return o
		}
		return status(200)
	}
}

// runLab runs a test in a lab whose five clients send ten requests per second in all.
func runLab(t *testing.T, test func(*lab)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &lab{t: t, random: rand.New(rand.NewPCG(testenv.Seed(t, 1), 2)), clients: crowd(5, 10), view: state.NewView()}
		l.failsWith(status(502), 1)
		for i := range 3 {
			l.judges = append(l.judges, l.newJudge(i))
		}
		l.write(false, put(state.KindRoute, "shop", `{"match":{"host":"shop.test"},"backend_pool":"shop"}`),
			put(state.KindBackend, "b1", `{"address":"10.0.0.1:80","pool":"shop"}`))
		time.Sleep(time.Hour)
		l.elect(0)
		defer func() { l.resign() }()
		test(l)
	})
}

func (l *lab) newJudge(i int) *Judge {
	log := visits.New(time.Now())
	log.SetConfig(l.view.ConfigGen)
	return New(Config{NodeID: fmt.Sprint("n", i), Store: l, Visits: log, Collect: l.collect, Members: func() int { return 3 }, Log: slog.New(slog.DiscardHandler)})
}

func (l *lab) elect(i int) {
	if l.resign != nil {
		l.resign()
	}
	term, cancel := context.WithCancel(context.Background())
	var leading sync.WaitGroup
	l.leader = l.judges[i]
	leading.Go(func() { l.judges[i].Lead(term) })
	l.resign = func() {
		cancel()
		leading.Wait()
	}
	synctest.Wait()
}

func (l *lab) collect(_ context.Context, q Query) (byNode map[string]Report, missing []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queries++
	byNode = map[string]Report{}
	for _, j := range l.judges {
		if j.cfg.NodeID == l.down {
			missing = append(missing, l.down)
		} else {
			byNode[j.cfg.NodeID] = j.Answer(q)
		}
	}
	return byNode, missing
}

func (l *lab) View() *state.View {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.view
}

func (l *lab) Watch(ctx context.Context) <-chan *state.View {
	l.mu.Lock()
	defer l.mu.Unlock()
	views := make(chan *state.View, 1000)
	l.views = views
	context.AfterFunc(ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.views = nil
		close(views)
	})
	return views
}

func (l *lab) Do(_ context.Context, c state.Command) (state.Result, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.At = time.Now()
	c.Protocol = state.CommandProtocol
	next, res := state.Apply(l.view, l.view.Index+1, 1, c)
	l.view = next
	for _, j := range l.judges {
		j.cfg.Visits.SetConfig(next.ConfigGen)
	}
	if l.views != nil {
		l.views <- next
	}
	if res.Refusal != nil {
		return res, res.Refusal
	}
	return res, nil
}

func put(k state.Kind, id, value string) state.Op {
	return state.Op{Verb: state.VerbPut, Kind: k, ID: id, Value: json.RawMessage(value)}
}

func patch(k state.Kind, id, value string) state.Op {
	return state.Op{Verb: state.VerbPatch, Kind: k, ID: id, Value: json.RawMessage(value)}
}

func route(value string) state.Op { return patch(state.KindRoute, "shop", value) }

// write makes an operator's change, and returns its index.
func (l *lab) write(undo bool, ops ...state.Op) uint64 {
	l.t.Helper()
	return l.commit(state.Command{Type: state.TypeTxn, Actor: "local", Ops: ops, UndoOnFailure: undo})
}

func (l *lab) commit(c state.Command) uint64 {
	l.t.Helper()
	res, err := l.Do(context.Background(), c)
	if err != nil {
		l.t.Fatalf("%v %v", err, res.Refusal.Errors)
	}
	synctest.Wait()
	return res.Index
}

// run sends the clients' requests for the given number of seconds.
func (l *lab) run(seconds int) {
	const steps = 10
	for range seconds * steps {
		time.Sleep(time.Second / steps)
		synctest.Wait()
		v := l.View()
		for _, c := range l.clients {
			for left := l.random.ExpFloat64(); left < c.rate/steps; left += l.random.ExpFloat64() {
				l.send(v, c)
			}
		}
	}
}

func (l *lab) send(v *state.View, c client) {
	address := c.address
	if address == 0 {
		address = l.random.IntN(1 << 24)
	}
	from := netip.AddrFrom4([4]byte{10, byte(address >> 16), byte(address >> 8), byte(address)})
	visit := l.judges[address%3].cfg.Visits.Begin(visits.Request{Host: cmp.Or(c.host, "shop.test"), Client: from, Routed: true}, time.Now())
	o := l.respond(v, c)
	o.End = time.Now().Add(o.Duration)
	if o.Duration == 0 {
		visit.End(&o)
	} else {
		time.AfterFunc(o.Duration, func() { visit.End(&o) })
	}
}

// await runs the traffic until a change has its verdict, and returns the verdict and the seconds that it took.
func (l *lab) await(index uint64) (state.Judgment, int) {
	l.t.Helper()
	for seconds := range 130 {
		if change, _ := l.View().Change(index); !change.AwaitsJudgment() {
			return *change.Judgment, seconds
		}
		l.run(1)
	}
	l.t.Fatalf("change %d has no verdict", index)
	return state.Judgment{}, 0
}

// expect checks the verdict on a change, and returns the seconds that it took.
func (l *lab) expect(index uint64, want state.JudgmentState, text string) int {
	l.t.Helper()
	got, seconds := l.await(index)
	if got.State != want || !strings.Contains(got.Text, text) {
		l.t.Errorf("change %d after %d s: %s: %s\nwant %s: ...%s...", index, seconds, got.State, got.Text, want, text)
	}
	return seconds
}

// expectFindings checks that there is one failure for each text, which its problem or fix contains.
func (l *lab) expectFindings(texts ...string) {
	l.t.Helper()
	got := l.leader.Failures()
	if len(got) != len(texts) {
		l.t.Fatalf("failures = %+v, want %q", got, texts)
	}
	for i, f := range got {
		if all := f.Problem + "; " + f.Fix; !strings.Contains(all, texts[i]) {
			l.t.Errorf("failure = %s\nwant ...%s...", all, texts[i])
		}
	}
}

// expectIdle checks that the leader has stopped calling the nodes.
func (l *lab) expectIdle() {
	l.t.Helper()
	l.run(50)
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.queries
	}
	before := count()
	time.Sleep(time.Hour)
	if n := count() - before; n > 0 {
		l.t.Errorf("%d queries in an idle hour", n)
	}
}
