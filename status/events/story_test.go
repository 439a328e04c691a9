package events

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/verdict"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/timeline"
	"github.com/lbnode/lbnode/status"
	"github.com/lbnode/lbnode/test/population"
	"github.com/lbnode/lbnode/test/testenv"
)

// fault is the state of a simulated site's backends.
type fault struct {
	failing float64 // the share of the requests that fail
	hangs   bool    // their clients give up, instead of getting a 500
	down    bool    // the health checks fail too
}

// site simulates the clients of a route with two backends. Everything from the counters to the events is real.
type site struct {
	rng      *rand.Rand
	rate     int // requests per second
	now      time.Time
	view     *state.View
	requests *stats.Registry
	recorder *timeline.Recorder
	watcher  Watcher

	pool   string // the pool that receives the requests
	blamed []verdict.Failure

	lastFailure time.Time
	messages    []api.Event
}

// busy is a rate at which both backends have enough failures in every step, even if few requests fail. At lower rates,
// chance decides which finding comes first.
const busy = 100

func newSite(t *testing.T, seed uint64, rate int) *site {
	s := &site{rng: rand.New(rand.NewPCG(seed, 0)), rate: rate, pool: "web", now: time.Unix(1e9, 0), watcher: Watcher{Node: "n1", Log: &Log{}}}
	var res state.Result
	s.view, res = state.Apply(state.NewView(), 1, 1, state.Command{Type: state.TypeTxn, Ops: []state.Op{
		{Verb: state.VerbCreate, Kind: state.KindPool, ID: "web", Value: []byte(`{}`)},
		{Verb: state.VerbCreate, Kind: state.KindRoute, ID: "shop", Value: []byte(`{"backend_pool":"web","match":{"host":"shop.test"}}`)},
	}})
	if res.Refusal != nil {
		t.Fatal(res.Refusal)
	}
	var err error
	s.requests, err = stats.New(stats.Config{Now: func() time.Time { return s.now }, Shards: 1})
	if err != nil {
		t.Fatal(err)
	}
	source := timeline.Source{Stats: s.requests, PoolOf: poolOf, Queued: func() map[string]uint64 { return nil }}
	s.recorder = timeline.New(source, s.now.Unix()/5)
	return s
}

// poolOf returns the pool of a backend. Only a mistaken change sends requests to pool other.
func poolOf(backend string) string {
	if backend == "c" {
		return "other"
	}
	return "web"
}

// run lets some seconds pass.
func (s *site) run(seconds int, f fault) {
	for range seconds {
		s.now = s.now.Add(time.Second)
		for range s.rate {
			s.request(byte(s.rng.IntN(200)), f)
		}
		switch s.now.Unix() % 5 {
		case 0:
			s.recorder.Record(s.now.Unix() / 5)
		case 3:
			s.messages = append(s.messages, Public(s.watcher.Observe(Survey{Diagnosis: status.Diagnose(s.facts(f)), Now: s.now, Leads: true}))...)
		}
	}
}

func (s *site) request(client byte, f fault) {
	o := stats.Outcome{Status: http.StatusOK, Client: netip.AddrFrom4([4]byte{192, 0, 2, client})}
	if s.rng.Float64() < f.failing {
		s.lastFailure = s.now
		o.Status = http.StatusInternalServerError
		if f.hangs {
			o.Status = 0
			o.Class = stats.Unanswered
		}
	}
	s.requests.Route("shop").Add(o)
	if s.pool == "other" {
		s.requests.Backend("c").Add(o)
		return
	}
	s.requests.Backend([]string{"a", "b"}[s.rng.IntN(2)]).Add(o)
}

func (s *site) facts(f fault) status.Facts {
	pool := status.Pool{ID: "web", Routes: []string{"shop"}, Backends: 2, Usable: 2, UsableIDs: []string{"a", "b"}}
	if f.down {
		pool = status.Pool{ID: "web", Routes: pool.Routes, Backends: 2, Panics: true, Failing: []status.Failing{{ID: "a"}, {ID: "b"}}}
	}
	other := status.Pool{ID: "other", Backends: 1, Usable: 1, UsableIDs: []string{"c"}}
	if s.pool == other.ID {
		other.Routes = pool.Routes
		pool.Routes = nil
	}
	facts := status.Facts{
		Now: s.now, Pools: []status.Pool{pool, other},
		Cluster: api.Cluster{ID: "c", Leader: &api.Leader{}, Healthy: true, Voters: []string{"n1", "n2", "n3"}, LiveVoters: 3},
	}
	var conditions status.Conditions
	conditions.WatchChanges(func() []verdict.Failure { return s.blamed })
	r := status.Report{Conditions: conditions.Current()}
	r.AddTraffic(s.recorder, s.requests)
	facts.AddReports(s.view, status.Reports{ByNode: map[string]status.Report{"n1": r}})
	return facts
}

// expect checks the messages since the last call.
func (s *site) expect(t *testing.T, want string) {
	t.Helper()
	if got := s.story(); got != want {
		t.Fatalf("the messages are %q, want %q", got, want)
	}
	s.messages = nil
}

func (s *site) story() string {
	var all []string
	for _, e := range s.messages {
		all = append(all, strings.TrimPrefix(e.Type, "finding_")+" "+e.Code+" "+e.ID+" "+e.Level)
	}
	return strings.Join(all, ", ")
}

// Random faults begin, change and end, and the messages must tell the same story as the clients. At these rates, chance
// makes about one outage in 10,000 look as if it had ended or moved, so one story may differ.
func TestStory_randomFaults(t *testing.T) {
	t.Parallel()
	faults := []fault{{failing: 0.3}, {failing: 1}, {failing: 0.6, hangs: true}, {failing: 1, hangs: true}, {failing: 1, down: true}}
	first := testenv.Seed(t, 0)
	var wrong []string
	for seed := first; seed < first+300; seed++ {
		s := newSite(t, seed, []int{2, 5, 20}[seed%3])
		s.run(s.rng.IntN(30), fault{})
		var script []fault
		for range 1 + s.rng.IntN(3) {
			script = append(script, faults[s.rng.IntN(len(faults))])
			s.run(40+s.rng.IntN(40), script[len(script)-1])
		}
		s.run(70, fault{})
		early := len(s.messages)
		s.run(300, fault{})
		found := population.Outage{LastFailure: s.lastFailure, Grace: 15 * time.Second}.Contradictions(s.messages)
		if len(s.messages) > early {
			found = append(found, "a message came over 70 s after the repair")
		}
		if len(found) > 0 {
			wrong = append(wrong, fmt.Sprintf("seed %d, faults %+v: %s\nmessages: %s", seed, script, strings.Join(found, "; "), s.story()))
		}
	}
	if len(wrong) > 1 {
		t.Errorf("%d stories are wrong:\n%s", len(wrong), strings.Join(wrong, "\n"))
	}
}

// The last failure of an outage can make its step bad for one backend, but not for the whole pool.
func TestStory_lastFailureIsNoNewAlarm(t *testing.T) {
	t.Parallel()
	for seed := range uint64(60) {
		s := newSite(t, seed, 2)
		s.run(61, fault{failing: 1, hangs: true})
		s.run(59, fault{failing: 0.6, hangs: true})
		s.request(1, fault{failing: 1, hangs: true})
		s.messages = nil
		s.run(70, fault{})
		if strings.Contains(s.story(), "started") {
			t.Errorf("seed %d: the messages after the repair are %q", seed, s.story())
		}
	}
}

// One more request fails some seconds after the repair, so that one backend shows the recovery later than the other, or
// than the route. The seeds are among the few in a thousand that bring this about.
func TestStory_lateFailureWhileOutageEnds(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		hangs   bool
		rate    int
		longest int // the most seconds from the repair to the failure
		seeds   []uint64
	}{
		{true, 2, 10, []uint64{324, 860, 1232, 1280, 1482, 1640}},
		{false, 2, 14, []uint64{7233, 8859}},
		{false, 4, 14, []uint64{7352, 8681}},
	} {
		for _, seed := range tt.seeds {
			outage := fault{failing: 1, hangs: tt.hangs}
			s := newSite(t, seed, tt.rate)
			s.run(s.rng.IntN(5), fault{})
			s.run(22, outage)
			s.messages = nil
			s.run(3+s.rng.IntN(tt.longest-2), fault{})
			s.request(1, outage)
			s.run(70, fault{})
			if strings.Contains(s.story(), "started") {
				t.Errorf("seed %d: the messages after the repair are %q", seed, s.story())
			}
		}
	}
}

// A backend that keeps failing after an outage is reported, although retries hide it from the clients.
func TestStory_backendStaysBrokenAfterOutage(t *testing.T) {
	t.Parallel()
	s := newSite(t, testenv.Seed(t, 1), busy)
	s.run(30, fault{failing: 1})
	s.messages = nil
	for range 40 {
		for range 10 {
			s.requests.Backend("a").Add(stats.Outcome{Status: http.StatusBadGateway})
		}
		s.run(1, fault{})
	}
	if !strings.Contains(s.story(), "started errors a warning") {
		t.Errorf("the messages are %q, want a warning about backend a", s.story())
	}
}

func TestStory_crashIsRepaired(t *testing.T) {
	t.Parallel()
	s := newSite(t, testenv.Seed(t, 1), 5)
	s.run(60, fault{failing: 1, down: true})
	s.expect(t, "started pool_failing web critical")
	s.run(30, fault{})
	s.expect(t, "ended pool_failing web critical")
	s.run(300, fault{})
	s.expect(t, "")
}

// Repeated outages keep the route's finding open for longer than those of its backends.
func TestStory_strayFailureWhileOutageIsOpen(t *testing.T) {
	t.Parallel()
	for pause := 20; pause < 60; pause += 5 {
		s := newSite(t, testenv.Seed(t, 1), 5)
		failRoute := func() { // without its backends
			for range 100 {
				s.requests.Route("shop").Add(stats.Outcome{Status: http.StatusBadGateway, Kind: stats.ConnectFailed})
			}
		}
		failRoute()
		s.run(30, fault{})
		s.run(25, fault{failing: 1})
		failRoute()
		s.run(pause, fault{})
		s.messages = nil
		s.requests.Backend("a").Add(stats.Outcome{Status: http.StatusBadGateway})
		s.run(60, fault{})
		if strings.Contains(s.story(), "started errors a") {
			t.Errorf("after %d s, the messages are %q", pause, s.story())
		}
	}
}

// A download can break off when the backends of a pool that is no longer used are shut down.
func TestStory_strayFailureInAbandonedPool(t *testing.T) {
	t.Parallel()
	s := newSite(t, testenv.Seed(t, 1), 5)
	s.run(50, fault{failing: 1})
	s.run(5, fault{})
	s.pool = "other"
	s.run(35, fault{})
	s.messages = nil
	s.requests.Backend("a").Add(stats.Outcome{Status: http.StatusBadGateway})
	s.run(60, fault{})
	if strings.Contains(s.story(), "started") {
		t.Errorf("the messages are %q", s.story())
	}
}

func TestStory_strayFailureAfterOutage(t *testing.T) {
	t.Parallel()
	s := newSite(t, testenv.Seed(t, 1), 2)
	s.run(60, fault{failing: 1, down: true})
	s.run(40, fault{})
	s.expect(t, "started pool_failing web critical, ended pool_failing web critical")
	s.request(1, fault{failing: 1})
	s.run(60, fault{})
	s.expect(t, "")
	s.run(30, fault{failing: 1})
	if !strings.HasPrefix(s.story(), "started errors") {
		t.Errorf("the messages about the next outage are %q", s.story())
	}
}

func TestStory_repairWithoutTraffic(t *testing.T) {
	t.Parallel()
	s := newSite(t, testenv.Seed(t, 1), 1)
	s.run(30, fault{failing: 1, down: true})
	s.rate = 0
	s.run(55, fault{})
	s.expect(t, "started pool_failing web critical, ended pool_failing web critical")
	s.run(300, fault{})
	s.expect(t, "")
}

func TestStory_burstsAreOneOutage(t *testing.T) {
	t.Parallel()
	s := newSite(t, testenv.Seed(t, 1), 10)
	for range 10 {
		s.run(4, fault{failing: 1})
		s.run(26, fault{})
	}
	if strings.Count(s.story(), "started") == 0 || strings.Count(s.story(), "ended") > 1 {
		t.Errorf("the messages are %q, want an alarm that stays", s.story())
	}
}

// Lasting errors must not keep the alarm of an outage open, which would hide the next one.
func TestStory_lastingErrorsGetTheirOwnAlarm(t *testing.T) {
	t.Parallel()
	s := newSite(t, testenv.Seed(t, 1), busy)
	s.run(60, fault{failing: 1, down: true})
	s.run(300, fault{failing: 0.1})
	s.expect(t, "started pool_failing web critical")
	s.run(90, fault{failing: 0.1})
	s.expect(t, "started errors shop warning, ended pool_failing web critical")
	s.run(20, fault{failing: 1, down: true})
	s.expect(t, "started pool_failing web critical")
}

// afterMistake calls story 6 s after a change has made all requests fail, which is when the judge blames it. The change
// comes at each second between two surveys, and does or does not send the requests to another pool.
func afterMistake(t *testing.T, story func(*testing.T, *site)) {
	for _, pool := range []string{"web", "other"} {
		for offset := range 5 {
			t.Run(fmt.Sprint(pool, offset), func(t *testing.T) {
				s := newSite(t, testenv.Seed(t, 1), 10)
				s.run(60+offset, fault{})
				s.pool = pool
				s.run(6, fault{failing: 1})
				story(t, s)
			})
		}
	}
}

// undo reports that the cluster has undone a change that made the requests to host fail.
func (s *site) undo(host string) {
	s.pool = "web"
	s.blamed = []verdict.Failure{{Changes: []uint64{7}, Undone: true, Since: s.now, Restored: []string{host}}}
}

func TestStory_noAlarmAfterUndo(t *testing.T) {
	t.Parallel()
	afterMistake(t, func(t *testing.T, s *site) {
		s.undo("shop.test")
		s.run(120, fault{})
		s.expect(t, "started change_undone 7 warning")
	})
}

func TestStory_strayFailureAfterUndo(t *testing.T) {
	t.Parallel()
	afterMistake(t, func(t *testing.T, s *site) {
		s.undo("shop.test")
		s.run(30, fault{})
		s.request(1, fault{failing: 1})
		s.run(60, fault{})
		s.expect(t, "started change_undone 7 warning")
		s.run(45, fault{failing: 0.2})
		if !strings.Contains(s.story(), "started errors") {
			t.Errorf("the messages about new failures are %q, want an alarm", s.story())
		}
	})
}

func TestStory_undoDoesNotHelp(t *testing.T) {
	t.Parallel()
	afterMistake(t, func(t *testing.T, s *site) {
		s.undo("shop.test")
		s.run(25, fault{failing: 1})
		if !strings.Contains(s.story(), "started errors shop") {
			t.Errorf("the messages are %q, want an alarm", s.story())
		}
	})
}

// A quiet site has too few failures at a time to make a finding, but they are all of its requests.
func TestStory_undoDoesNotHelpQuietSite(t *testing.T) {
	t.Parallel()
	afterMistake(t, func(t *testing.T, s *site) {
		s.undo("shop.test")
		s.rate = 0
		s.run(20, fault{})
		for client := range byte(5) {
			s.request(client, fault{failing: 1})
			s.run(5, fault{})
		}
		if !strings.Contains(s.story(), "started errors") {
			t.Errorf("the messages are %q, want an alarm", s.story())
		}
	})
}

func TestStory_undoOnAnotherSite(t *testing.T) {
	t.Parallel()
	s := newSite(t, testenv.Seed(t, 1), 10)
	s.undo("blog.test")
	s.run(14, fault{failing: 1})
	s.expect(t, "started change_undone 7 warning, started errors shop critical")
}

func TestStory_failingChangeIsOneAlarm(t *testing.T) {
	t.Parallel()
	afterMistake(t, func(t *testing.T, s *site) {
		s.blamed = []verdict.Failure{{Changes: []uint64{7}, Severe: true, Hosts: []verdict.FailingHost{{Name: "shop.test"}}}}
		s.run(90, fault{failing: 1})
		s.expect(t, "started change_failing 7 critical")
		s.blamed = nil
		s.pool = "web"
		s.run(120, fault{})
		s.expect(t, "ended change_failing 7 critical")
	})
}

// The verdict on a change can outlast the repair of the backends.
func TestStory_strayFailureWhileChangeIsBlamed(t *testing.T) {
	t.Parallel()
	afterMistake(t, func(t *testing.T, s *site) {
		s.blamed = []verdict.Failure{{Changes: []uint64{7}, Severe: true, Hosts: []verdict.FailingHost{{Name: "shop.test"}}}}
		s.run(40, fault{failing: 1})
		s.run(35, fault{})
		for _, backend := range []string{"a", "c"} {
			s.requests.Backend(backend).Add(stats.Outcome{Status: http.StatusInternalServerError})
		}
		s.run(60, fault{})
		s.expect(t, "started change_failing 7 critical")
	})
}

func TestStory_rollbackDoesNotHelp(t *testing.T) {
	t.Parallel()
	afterMistake(t, func(t *testing.T, s *site) {
		s.blamed = []verdict.Failure{{Changes: []uint64{7}, Severe: true, Hosts: []verdict.FailingHost{{Name: "shop.test"}}}}
		s.run(20, fault{failing: 1})
		s.blamed = nil
		s.run(60, fault{failing: 1})
		s.expect(t, "started change_failing 7 critical")
	})
}

// A change that refuses requests on purpose is reported for an hour, and must not hide failures meanwhile.
func TestStory_refusalsHideNoErrors(t *testing.T) {
	t.Parallel()
	s := newSite(t, testenv.Seed(t, 1), busy)
	s.blamed = []verdict.Failure{{Changes: []uint64{7}, Expires: s.now.Add(time.Hour), Hosts: []verdict.FailingHost{{Name: "shop.test"}}}}
	s.run(30, fault{failing: 0.2})
	s.expect(t, "started change_failing 7 warning, started errors shop warning")
}

func TestStory_outageDeepens(t *testing.T) {
	t.Parallel()
	for offset := range 5 {
		s := newSite(t, testenv.Seed(t, 1), busy)
		s.run(90+offset, fault{failing: 0.14})
		s.expect(t, "started errors shop warning")
		s.run(20, fault{failing: 1})
		s.expect(t, "started errors shop critical")
	}
}

func TestStory_certificateExpires(t *testing.T) {
	t.Parallel()
	s := newSite(t, testenv.Seed(t, 1), 0)
	from := s.now.Add(-time.Hour)
	to := s.now.Add(time.Minute)
	for range 24 {
		s.now = s.now.Add(5 * time.Second)
		f := s.facts(fault{})
		f.Certificates = []api.Certificate{{ID: "c", NotBefore: &from, NotAfter: &to}}
		d := status.Diagnose(f)
		if s.now.Before(to) != d.Changes.Equal(to) {
			t.Fatalf("at %v, the next change is at %v", s.now, d.Changes)
		}
		s.messages = append(s.messages, Public(s.watcher.Observe(Survey{Diagnosis: d, Now: s.now, Leads: true}))...)
	}
	s.expect(t, "started certificate_expires c warning, started certificate_expired c critical")
}
