package sourcesync_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/sourcesync"
	"github.com/lbnode/lbnode/state"
)

// lab is an admin API with an in-memory store and the source "s".
type lab struct {
	t     *testing.T
	store *apitest.Store
	c     *client.Client

	newWrites atomic.Int64 // the number of writes of the group "new"
}

func newLab(t *testing.T) *lab {
	t.Helper()
	l := &lab{t: t, store: apitest.NewStore()}
	fake := apitest.NewFake()
	fake.Nodes[0].AppliedIndex = 1 << 40 // the node serves every change at once
	srv, err := httpapi.New(apitest.NewConfig(l.store, fake))
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, "/groups/new") {
			l.newWrites.Add(1)
		}
		srv.ServeHTTP(w, r)
	}))
	t.Cleanup(web.Close)
	cfg := client.DefaultConfig()
	cfg.URLs = []string{web.URL}
	if l.c, err = client.New(cfg); err != nil {
		t.Fatal(err)
	}
	if _, err := l.c.Sources().Put(t.Context(), "s", api.SourceInput{Hosts: []string{"*"}, Ports: []string{"8000"}}, client.Write{}); err != nil {
		t.Fatal(err)
	}
	return l
}

// start runs a Syncer until stop is called or the test ends.
func (l *lab) start() (s *sourcesync.Syncer, stop func()) {
	s = sourcesync.New(sourcesync.Config{Client: l.c, Source: "s", Writer: "w"})
	ctx, cancel := context.WithCancel(l.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { s.Run(ctx) })
	stop = func() { cancel(); wg.Wait() }
	l.t.Cleanup(stop)
	return s, stop
}

func (l *lab) eventually(what string, holds func() bool) {
	l.t.Helper()
	tick, limit := time.NewTicker(2*time.Millisecond), time.After(time.Minute)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-limit:
			l.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (l *lab) awaitServing(s *sourcesync.Syncer, name string) {
	l.t.Helper()
	l.eventually("group "+name+" to be served", func() bool { st, _ := s.Status(name); return st.Serving })
}

// groups lists the source's groups. A held group is marked with "?".
func (l *lab) groups() string {
	var names []string
	for g := range l.store.View().Groups("s") {
		if names = append(names, g.Name); !g.Held.IsZero() {
			names[len(names)-1] += "?"
		}
	}
	return strings.Join(names, " ")
}

func route(id, more string) sourcesync.Group {
	raw := fmt.Appendf(nil, `{"id":%q,"match":{"host":"a.example"},"backend_pool":"p"%s}`, id, more)
	return sourcesync.Group{Objects: &api.GroupObjects{Routes: []json.RawMessage{raw}}}
}

func TestSyncer_restart(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	s, stop := l.start()
	s.Replace(map[string]sourcesync.Group{"a": route("a", ""), "b": route("b", ""), "c": route("c", ""), "d": route("d", "")})
	l.awaitServing(s, "d")
	written, _ := l.store.View().Group("s", "a")

	next, _ := l.start()
	next.Delete("d")
	next.Set("a", route("a", ""))
	next.Fail(errors.New("engine is down"))
	stop()
	l.awaitServing(next, "a")
	if g, _ := l.store.View().Group("s", "a"); g != written || l.groups() != "a b c d" {
		t.Errorf("before a complete list, the groups are %q, and the unchanged group is %+v", l.groups(), g)
	}
	if w, _ := l.store.View().Writer("s", "w"); w.Error != "engine is down" {
		t.Errorf("writer = %+v, want its failure", w)
	}

	next.Replace(map[string]sourcesync.Group{"a": route("a", "")})
	l.eventually("the mass removal to be held", func() bool { return l.groups() == "a b? c?" })
	next.Set("b", route("b", ""))
	next.Delete("c")
	l.eventually("the events to act at once", func() bool { return l.groups() == "a b" })
}

func TestSyncer_failures(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	s, _ := l.start()
	s.Replace(map[string]sourcesync.Group{"bad": route("bad", `,"retries":-5`), "bound": route("bound", `,"listeners":["l"]`), "good": route("good", "")})
	l.awaitServing(s, "good")
	if st, _ := s.Status("bad"); !errors.Is(st.Err, client.ErrInvalid) || st.Written {
		t.Errorf("status of the invalid group = %+v", st)
	}

	l.store.Fail(apitest.Failure{Err: errors.New("disk failure"), Applied: true})
	s.Set("gateway", sourcesync.Group{Objects: &api.GroupObjects{Listeners: []json.RawMessage{[]byte(`{"id":"l","port":8000}`)}}})
	l.awaitServing(s, "bound")

	s.Set("good", sourcesync.Group{Error: "bad label"})
	l.eventually("the error to be written", func() bool { st, _ := s.Status("good"); return st.Group.Error == "bad label" })
	if l.store.View().Get(state.KindRoute, "good") == nil {
		t.Error("a translation error removed the group's route")
	}
	s.Set("good", route("good", ""))
	l.awaitServing(s, "good")
	if g, _ := l.store.View().Group("s", "good"); g.Error != "" {
		t.Errorf("the corrected group still has the error %q", g.Error)
	}
}

func TestSyncer_deletesInOrder(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	s, _ := l.start()
	var names []string
	groups := map[string]sourcesync.Group{}
	for i := range 200 { // enough groups for the test to see some intermediate states
		name := fmt.Sprintf("g%03d", i)
		names, groups[name] = append(names, name), route(name, "")
	}
	s.Replace(groups)
	l.awaitServing(s, names[len(names)-1])
	for _, name := range names {
		s.Delete(name)
	}
	l.eventually("the groups to be deleted", func() bool {
		left := l.groups()
		if !strings.HasSuffix(strings.Join(names, " "), left) {
			t.Fatalf("the remaining groups are %q, want the deletions in the order of the calls", left)
		}
		return left == ""
	})
}

func TestSyncer_retriesConflict(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	first, _ := l.start()
	first.Replace(map[string]sourcesync.Group{"old": route("r", "")})
	l.awaitServing(first, "old")

	s := sourcesync.New(sourcesync.Config{Client: l.c, Source: "s", Writer: "other", TTL: state.MaxLeaseTTL, Retry: time.Millisecond})
	var wg sync.WaitGroup
	wg.Go(func() { s.Run(t.Context()) })
	t.Cleanup(wg.Wait)
	s.Replace(map[string]sourcesync.Group{"new": route("r", `,"retries":1`)})
	l.eventually("the conflict", func() bool { st, _ := s.Status("new"); return len(st.Group.Conflicts) > 0 })
	before := l.newWrites.Load() // the default interval would not allow this many writes within the time limit
	l.eventually("the retries", func() bool { return l.newWrites.Load() > before+10 })
	first.Delete("old")
	l.eventually("the conflict to end", func() bool { st, _ := s.Status("new"); return st.Written && len(st.Group.Conflicts) == 0 })
}
