package verdict

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

func TestJudge_undoesMistake(t *testing.T) {
	hang := stats.Outcome{Kind: stats.ClientGone, Class: stats.Unanswered, Duration: 5 * time.Second}
	for name, tt := range map[string]struct {
		clients []client
		outcome stats.Outcome
		share   float64
		within  int
	}{
		"five clients":          {crowd(5, 10), status(502), 1, 7},
		"one outer proxy":       {crowd(1, 10), status(404), 1, 10},
		"only new visitors":     {[]client{{rate: 10}}, status(400), 1, 7},
		"a part of a busy site": {crowd(300, 1000), status(404), 0.3, 7},
		"half of the requests":  {crowd(5, 10), status(504), 0.5, 20},
		"requests that hang":    {crowd(5, 10), hang, 1, 15},
		"half of them hang":     {crowd(20, 40), hang, 0.5, 20},
		"a quiet site":          {crowd(3, 0.5), status(502), 1, 60},
	} {
		t.Run(name, func(t *testing.T) {
			runLab(t, func(l *lab) {
				l.clients = tt.clients
				l.failsWith(tt.outcome, tt.share)
				l.run(240) // longer than a busy node's ring lasts, and enough to know the rate of a quiet site
				index := l.write(true, route(mistake))
				if took := l.expect(index, state.JudgmentUndone, "of the requests to shop.test got"); took > tt.within {
					t.Errorf("took %d s, want at most %d", took, tt.within)
				}
				if isBroken(l.View()) {
					t.Error("the route is still broken")
				}
				if f := l.leader.Failures(); len(f) != 1 || strings.Join(f[0].HostNames(), " ") != "shop.test" {
					t.Errorf("failures = %+v, want one that names shop.test", f)
				}
				l.run(20)
				l.expectFindings(fmt.Sprintf("the cluster undid change %d", index))
				l.clients = nil
				l.run(120)
				l.expectIdle()
				l.expectFindings()
			})
		})
	}
}

// A script repeats a failed command before any request can show that the undo has helped.
func TestJudge_undoesRepeatedMistake(t *testing.T) {
	runLab(t, func(l *lab) {
		l.run(60)
		for range 3 {
			l.expect(l.write(true, route(mistake)), state.JudgmentUndone, "")
		}
	})
}

// Two sites get a mistake each, just after a change that affects all hosts.
func TestJudge_keepsSitesApart(t *testing.T) {
	for _, blogStatus := range []int{500, 403} {
		runLab(t, func(l *lab) {
			l.write(false, put(state.KindRoute, "blog", `{"match":{"host":"blog.test"},"backend_pool":"shop"}`))
			l.clients = crowd(10, 40)
			for _, c := range crowd(5, 10) {
				c.host = "blog.test"
				l.clients = append(l.clients, c)
			}
			shop := l.respond
			l.respond = func(v *state.View, c client) stats.Outcome {
				if c.host == "" {
					return shop(v, c)
				}
				if r, _ := v.Route("blog"); r.Retries == 9 {
					return status(blogStatus)
				}
				return status(200)
			}
			l.run(60)
			l.write(false, put(state.KindListener, "a", `{"port":8081}`))
			ofShop := l.write(true, route(mistake))
			ofBlog := l.write(true, patch(state.KindRoute, "blog", mistake))
			if got, _ := l.await(ofShop); got.State != state.JudgmentUndone || strings.Contains(got.Text, "2 hosts") {
				l.t.Errorf("with status %d for the blog, the change of the shop is %s: %s", blogStatus, got.State, got.Text)
			}
			if blogStatus == 500 {
				l.expect(ofBlog, state.JudgmentUndone, "")
				l.expect(l.write(true, patch(state.KindRoute, "blog", mistake)), state.JudgmentUndone, "")
			}
		})
	}
}

func TestJudge_sparesChangesJustBeforeAnUndoneMistake(t *testing.T) {
	for _, attempts := range []int{1, 3} {
		runLab(t, func(l *lab) {
			l.run(60)
			l.write(false, put(state.KindListener, "a", `{"port":8081}`))
			l.write(false, put(state.KindListener, "b", `{"port":8082}`))
			for range attempts {
				l.expect(l.write(true, route(mistake)), state.JudgmentUndone, "")
			}
			for range 30 {
				for _, f := range l.leader.Failures() {
					if !f.Undone {
						l.t.Fatalf("after %d attempts: %s", attempts, f.Problem)
					}
				}
				l.run(1)
			}
		})
	}
}

func TestJudge_findingEnds(t *testing.T) {
	for name, end := range map[string]func(*lab){
		"rollback": func(l *lab) {
			l.write(false, route(`{"retries":null}`))
			l.run(2)
		},
		"another repair": func(l *lab) {
			l.write(false, route(`{"retries":4}`))
			l.run(10)
		},
		"no more traffic": func(l *lab) {
			l.clients = nil
			l.run(305)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runLab(t, func(l *lab) {
				l.run(30)
				index := l.write(false, route(mistake))
				want := fmt.Sprintf("since change %d, 100%% of the requests to shop.test get 502 (before: 0%% failed); if that is not intended, run `lbctl rollback %[1]d`", index)
				l.run(8)
				l.expectFindings(want)
				l.run(600)
				l.elect(1)
				l.expectFindings(want)
				l.run(5)
				l.expectFindings(want)
				if l.View().Index != index {
					t.Error("a change without undo_on_failure caused a write")
				}
				end(l)
				l.expectFindings()
				l.expectIdle()
			})
		})
	}
}

func TestJudge_partialFailureDoesNotFlap(t *testing.T) {
	runLab(t, func(l *lab) {
		l.failsWith(status(502), 0.4)
		l.run(60)
		l.write(false, route(mistake))
		l.run(6 * 3600) // every second is a chance to mistake a few good samples for a recovery
		l.expectFindings("get 502")
	})
}

func TestJudge_keeps(t *testing.T) {
	broken := route(mistake)
	for name, tt := range map[string]struct {
		ops     []state.Op
		outcome stats.Outcome
		why     string
	}{
		"a refusal":         {[]state.Op{broken}, status(403), "status 403 may be its purpose"},
		"no route":          {[]state.Op{broken}, stats.Outcome{Status: 404, Kind: stats.NoRoute}, "stops routing"},
		"authentication":    {[]state.Op{route(`{"retries":9,"auth":{"forward":{"pool":"sso"}}}`)}, status(503), "protection"},
		"a limit with 503":  {[]state.Op{route(`{"retries":9,"rate_limit":{"requests_per_second":1,"status":503}}`)}, status(503), "protection"},
		"verification":      {[]state.Op{broken, patch(state.KindPool, "shop", `{"tls":{"server_name":"a.test"}}`)}, status(502), "protection"},
		"a guard elsewhere": {[]state.Op{broken, put(state.KindFrontend, "f", `{"hosts":["a.test"],"access":{"allow":["10.0.0.1"]}}`)}, status(502), "frontend f"},
		"a drain":           {[]state.Op{broken, patch(state.KindBackend, "b1", `{"admin_state":"stopped"}`)}, status(503), "takes backend b1 out of service"},
	} {
		t.Run(name, func(t *testing.T) {
			runLab(t, func(l *lab) {
				l.failsWith(tt.outcome, 1)
				l.run(30)
				index := l.write(true, tt.ops...)
				l.expect(index, state.JudgmentFailed, tt.why)
				l.expectFindings(fmt.Sprintf("`lbctl rollback %d`", index))
				if !isBroken(l.View()) {
					t.Error("the change was undone")
				}
			})
		})
	}
}

func TestJudge_deletedRouteIsIntended(t *testing.T) {
	runLab(t, func(l *lab) {
		l.failsWith(stats.Outcome{Status: 404, Kind: stats.NoRoute}, 1)
		l.run(30)
		l.expect(l.write(true, state.Op{Verb: state.VerbDelete, Kind: state.KindRoute, ID: "shop"}), state.JudgmentUnjudged, "was deleted")
		l.expectFindings()
	})
}

// The end of the old backend's drain is a change of its own.
func TestJudge_undoesReplacedBackend(t *testing.T) {
	runLab(t, func(l *lab) {
		l.run(30)
		index := l.write(true, route(mistake), put(state.KindBackend, "typo", `{"address":"10.0.0.2:80","pool":"shop"}`),
			state.Op{Verb: state.VerbDelete, Kind: state.KindBackend, ID: "b1"})
		l.commit(state.Command{Type: state.TypeStates, Actor: "lbnode@n0", Changes: []state.StateChange{{ID: "b1", Drained: index}}})
		l.expect(index, state.JudgmentUndone, "")
		if b, ok := l.View().Backend("b1"); !ok || b.AdminState != state.AdminReady {
			t.Errorf("the old backend is %+v", b)
		}
	})
}

func TestJudge_blamesNoChangeForOneClient(t *testing.T) {
	scanner := client{address: 999, rate: 200, scans: true}
	for name, tt := range map[string]struct{ before, after []client }{
		"a scanner":                 {crowd(5, 10), append(crowd(5, 10), scanner)},
		"a scanner on a quiet site": {crowd(2, 0.5), append(crowd(2, 0.5), scanner)},
		"the visitors have left":    {crowd(5, 10), []client{scanner}},
		"the only client has left":  {crowd(1, 10), []client{scanner}},
		"the busiest client breaks": {append(crowd(3, 2), client{address: 999, rate: 200}), append(crowd(3, 2), scanner)},
	} {
		t.Run(name, func(t *testing.T) {
			runLab(t, func(l *lab) {
				for i := range 10 {
					l.clients = tt.before
					l.run(130)
					index := l.write(true, route(fmt.Sprintf(`{"priority":%d}`, i+1)))
					l.clients = tt.after
					l.await(index)
					l.expectFindings()
				}
			})
		})
	}
}

// A scanner that cannot be told from the regular clients differs from a fault only in that as many requests are served as
// before. That number varies by chance.
func TestJudge_seldomBlamesChangeForHiddenScanner(t *testing.T) {
	for name, tt := range map[string]struct {
		regulars int
		scanner  client
	}{
		"behind the outer proxy": {1, client{address: 1, rate: 200, scans: true}},
		"many addresses":         {100, client{rate: 500, scans: true}},
	} {
		t.Run(name, func(t *testing.T) {
			runLab(t, func(l *lab) {
				const changes = 50
				undone := 0
				for i := range changes {
					l.clients = crowd(tt.regulars, 10)
					l.run(130)
					index := l.write(true, route(fmt.Sprintf(`{"priority":%d}`, i+1)))
					l.clients = append(l.clients, tt.scanner)
					if got, _ := l.await(index); got.State == state.JudgmentUndone {
						undone++
					}
				}
				if undone > changes/10 {
					t.Errorf("%d of %d changes were undone", undone, changes)
				}
			})
		})
	}
}

func TestJudge_harmlessChangesOnNoisySites(t *testing.T) {
	for _, usual := range []float64{0.005, 0.05, 0.3} {
		for _, clients := range []int{1, 8} {
			runLab(t, func(l *lab) {
				l.clients = crowd(clients, 10)
				l.respond = func(*state.View, client) stats.Outcome {
					if l.random.Float64() < usual {
						return status(500)
					}
					return status(200)
				}
				l.run(30)
				const changes = 100
				passed := 0
				for i := range changes {
					if got, _ := l.await(l.write(true, route(fmt.Sprintf(`{"priority":%d}`, i+1)))); got.State == state.JudgmentPassed {
						passed++
					}
					l.expectFindings()
				}
				if passed < changes*9/10 {
					t.Errorf("%d clients, %g fail anyway: only %d of %d changes passed", clients, usual, passed, changes)
				}
			})
		}
	}
}

func TestJudge_unrelatedOutage(t *testing.T) {
	outage := func(*state.View, client) stats.Outcome { return status(502) }
	t.Run("a repair that does not help", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.run(60)
			l.respond = outage
			l.run(2)
			l.expect(l.write(true, route(harmless)), state.JudgmentUnjudged, "already failing")
			l.expectFindings()
		})
	})
	t.Run("after the verdict", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.run(60)
			l.write(false, route(harmless))
			l.run(18)
			l.respond = outage
			l.run(60)
			l.expectFindings()
		})
	})
	t.Run("a brief disturbance", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.run(60)
			index := l.write(true, route(harmless))
			l.respond = outage
			l.run(2)
			l.failsWith(status(502), 1)
			l.expect(index, state.JudgmentPassed, "")
		})
	})
	t.Run("before a mistake", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.respond = outage
			l.run(100)
			l.failsWith(status(502), 1)
			l.run(10)
			l.expect(l.write(true, route(mistake)), state.JudgmentUndone, "")
		})
	})
}

func TestJudge_quickSuccession(t *testing.T) {
	weight := patch(state.KindBackend, "b1", `{"weight":7}`)
	t.Run("harmless, then a mistake", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.run(30)
			first := l.write(true, weight)
			l.run(3)
			l.expect(l.write(true, route(mistake)), state.JudgmentUndone, "")
			l.expect(first, state.JudgmentPassed, "")
		})
	})
	t.Run("a mistake, then harmless", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.run(30)
			first := l.write(true, route(mistake))
			l.run(2)
			second := l.write(true, weight)
			l.expect(first, state.JudgmentUndone, "")
			l.await(second)
			if b, _ := l.View().Backend("b1"); b.Weight != 7 {
				t.Error("the harmless change was undone")
			}
		})
	})
	t.Run("at once", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.run(30)
			before, _ := l.View().Route("shop")
			first := l.write(true, route(mistake))
			second := l.write(true, route(harmless))
			l.expect(first, state.JudgmentUndone, "")
			l.expect(second, state.JudgmentUndone, "")
			if after, _ := l.View().Route("shop"); !same(after.RouteSpec, before.RouteSpec) {
				t.Errorf("route = %+v, want %+v", after, before)
			}
		})
	})
	t.Run("at once, without undo", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.run(30)
			first := l.write(false, route(mistake))
			second := l.write(false, route(harmless))
			l.run(10)
			l.expectFindings(fmt.Sprintf("run `lbctl rollback %d`, then run `lbctl rollback %d --force`", second, first))
		})
	})
	t.Run("the object has changed again", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.run(30)
			first := l.write(true, route(mistake))
			l.run(2)
			l.write(false, route(`{"access":{"deny":["192.0.2.1"]}}`))
			l.expect(first, state.JudgmentFailed, "route shop has changed again")
			l.run(30)
			l.expectFindings("--force")
		})
	})
	t.Run("a repair just in time", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.run(30)
			first := l.write(true, route(mistake))
			l.run(4)
			l.write(true, weight)
			l.failsWith(status(502), 0)
			l.await(first)
			l.expectFindings()
		})
	})
	t.Run("a deployment", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.run(30)
			first := l.write(true, route(harmless))
			l.write(false, state.Op{Verb: state.VerbCreate, Kind: state.KindRollout, ID: "r", Value: []byte(`{"pool":"shop","backends":[{"address":"10.0.0.2:80"}]}`)})
			l.respond = func(*state.View, client) stats.Outcome { return status(500) }
			l.expect(first, state.JudgmentUnjudged, "a rollout")
			l.run(30)
			l.expectFindings()
		})
	})
	t.Run("a flood", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.run(30)
			first := l.write(true, weight)
			for i := range maxSubjects {
				l.write(false, route(fmt.Sprintf(`{"priority":%d}`, i+1)))
			}
			l.expect(first, state.JudgmentUnjudged, "too many changes")
		})
	})
}

func TestJudge_onlyReportsSource(t *testing.T) {
	runLab(t, func(l *lab) {
		l.write(false, state.Op{Verb: state.VerbDelete, Kind: state.KindRoute, ID: "shop"}, put(state.KindSource, "docker", `{"hosts":["shop.test"]}`))
		lease := &state.SourceChange{Source: "docker", Action: state.SourceLease, Writer: "w", TTL: state.Duration(time.Hour)}
		l.commit(state.Command{Type: state.TypeStates, Source: lease})
		writer, _ := l.View().Writer("docker", "w")
		declare := func(retries string) {
			group := &state.SourceChange{Source: "docker", Action: state.SourceWrite, Writer: "w", Epoch: writer.Epoch, Group: "g", Digests: []string{retries}}
			op := put(state.KindRoute, "shop", `{"match":{"host":"shop.test"},"backend_pool":"owned","retries":`+retries+`}`)
			l.commit(state.Command{Type: state.TypeTxn, Source: group, Ops: []state.Op{op}})
		}
		declare("1")
		l.run(30)
		declare("9")
		l.run(30)
		l.expectFindings("since a change by source docker, 100%")
		if !isBroken(l.View()) {
			t.Error("the change was undone")
		}
		declare("1")
		l.run(10)
		l.expectFindings()
	})
}

func TestJudge_healthCheckActsLate(t *testing.T) {
	runLab(t, func(l *lab) {
		l.run(30)
		index := l.write(true, patch(state.KindPool, "shop", `{"health":{"path":"/typo","interval":"10s"}}`))
		l.run(30)
		l.respond = func(*state.View, client) stats.Outcome { return status(503) }
		l.expect(index, state.JudgmentUndone, "")
	})
}

func TestJudge_saysWhatItCannotJudge(t *testing.T) {
	runLab(t, func(l *lab) {
		l.clients = nil
		l.write(false, put(state.KindPool, "unused", `{}`))
		l.run(3)
		if l.queries > 0 {
			t.Errorf("%d queries for a change that affects no host", l.queries)
		}
		l.expect(l.write(true, route(harmless)), state.JudgmentUnjudged, "too little traffic before")
		l.expect(l.write(true, put(state.KindPool, "other", `{}`)), state.JudgmentUnjudged, "no HTTP route")
		l.clients = crowd(5, 10)
		l.run(30)
		l.clients = nil
		l.expect(l.write(true, route(`{"priority":1}`)), state.JudgmentUnjudged, "too little traffic after")
		l.clients = crowd(5, 10)
		l.run(30)
		l.down = "n2"
		l.expect(l.write(true, route(`{"priority":2}`)), state.JudgmentPassed, "not counted, as down or older than 0.5.0: n2")
		l.expectIdle()
	})
}

func TestJudge_newLeader(t *testing.T) {
	t.Run("with the earlier counts", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.run(30)
			index := l.write(true, route(mistake))
			l.run(2)
			l.elect(1)
			l.expect(index, state.JudgmentUndone, "")
		})
	})
	t.Run("without them", func(t *testing.T) {
		runLab(t, func(l *lab) {
			l.run(30)
			index := l.write(true, route(mistake))
			l.resign()
			l.judges = []*Judge{l.newJudge(0), l.newJudge(1), l.newJudge(2)}
			l.elect(1)
			l.expect(index, state.JudgmentUnjudged, "too little traffic before")
			if !isBroken(l.View()) {
				t.Error("the change was undone")
			}
		})
	})
}

func TestJudge_undoEndsPendingConfirmation(t *testing.T) {
	runLab(t, func(l *lab) {
		l.run(30)
		index := l.commit(state.Command{Type: state.TypeTxn, Ops: []state.Op{route(mistake)}, UndoOnFailure: true, ConfirmWithin: state.Duration(time.Hour)})
		l.expect(index, state.JudgmentUndone, "")
		if pending := slices.Collect(l.View().Pendings()); len(pending) > 0 {
			t.Errorf("change %d still awaits its confirmation", pending[0].Index)
		}
	})
}
