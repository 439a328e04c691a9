package rollout

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// waitingRollout returns a view in which rollout r replaces the healthy backend old:80 of shop.test with new:80.
func waitingRollout(t *testing.T, pool string) (*state.View, *state.Rollout) {
	v := state.NewView()
	apply := func(c state.Command) {
		c.Protocol = state.CommandProtocol
		var res state.Result
		if v, res = state.Apply(v, v.Index+1, 1, c); res.Refusal != nil {
			t.Fatal(res.Refusal, res.Refusal.Errors)
		}
	}
	create := func(kind state.Kind, id, value string) {
		apply(state.Command{Type: state.TypeTxn, Ops: []state.Op{{Verb: state.VerbCreate, Kind: kind, ID: id, Value: []byte(value)}}})
	}
	create(state.KindPool, "web", pool)
	create(state.KindBackend, "old", `{"address":"old:80","pool":"web"}`)
	create(state.KindRoute, "web", `{"match":{"host":"shop.test"},"backend_pool":"web"}`)
	create(state.KindRollout, "r", `{"pool":"web","backends":[{"address":"new:80"}]}`)
	old, _ := v.Backend("old")
	apply(state.Command{Type: state.TypeStates, Changes: []state.StateChange{{ID: "old", Gen: old.Gen, From: old.Verdict, To: state.VerdictUp}}})
	r, _ := v.Rollout("r")
	return v, r
}

func TestFindWorse(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		pool string
		old  []int // the old version's status in each round
		next int
		want string
	}{
		"both work":             {`{}`, []int{200}, 302, ""},
		"both lack the page":    {`{}`, []int{404}, 404, ""},
		"both require a login":  {`{}`, []int{401}, 403, ""},
		"the old one is broken": {`{}`, []int{500}, 404, ""},
		"not found":             {`{}`, []int{302}, 404, "new:80 gives status 404 for http://shop.test/, where the old version gives 302"},
		"error for the host":    {`{}`, []int{404}, 500, "status 500"},
		"rejects the host":      {`{}`, []int{404}, 400, "status 400"},
		"no response":           {`{}`, []int{200}, 0, "no response (failed)"},
		"the old one falters":   {`{}`, []int{200, 503, 0}, 404, "the old version gives 200"},
		"the check's site":      {`{"health":{"site":"https://www.test"}}`, []int{200}, 404, "https://www.test/"},
		"an expected status":    {`{"health":{"statuses":"200,401"}}`, []int{200}, 401, ""},
		"not HTTP":              {`{"health":{"type":"tcp"}}`, []int{200}, 404, ""},
	} {
		v, r := waitingRollout(t, c.pool)
		statuses := map[string]int{"new:80": c.next}
		controller := New(Config{Log: slog.New(slog.DiscardHandler), Probe: func(_ context.Context, b *state.Backend, _ *state.Pool) (Response, error) {
			if status := statuses[b.Address]; status == 0 || status >= 500 {
				return Response{Status: status}, errors.New("failed")
			}
			return Response{Status: statuses[b.Address]}, nil
		}})
		for _, statuses["old:80"] = range c.old {
			if got := strings.Join(controller.findWorse(t.Context(), v, r), "; "); !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("%s: problems = %q, want %q", name, got, c.want)
			}
		}
	}
}

func TestFindWorse_redirects(t *testing.T) {
	t.Parallel()
	// A version returns the Location of its response to a check, or "" to serve the page.
	type version func(h *state.HealthCheck) string
	only := func(from, to string) version {
		return func(h *state.HealthCheck) string { return map[string]string{from: to}[h.Path] }
	}
	except := func(path string, v version) version {
		return func(h *state.HealthCheck) string {
			if h.Path == path {
				return ""
			}
			return v(h)
		}
	}
	serves := only("", "")
	forcesTLS := func(h *state.HealthCheck) string { return "https://shop.test" + h.Path }
	login := func(*state.HealthCheck) string { return "https://sso.test/login" }
	for name, c := range map[string]struct {
		pool      string
		old, next version
		want      string
	}{
		"a loop":                     {`{}`, serves, forcesTLS, "new:80 redirects http://shop.test/ in a loop"},
		"a loop beside the check":    {`{"health":{"path":"/up"}}`, serves, except("/up", forcesTLS), "in a loop"},
		"a loop on the check":        {`{"health":{"path":"/up"}}`, serves, only("/up", "/up"), "shop.test/up in a loop"},
		"a growing URL":              {`{}`, serves, func(h *state.HealthCheck) string { return "/x" + h.Path }, "in a loop"},
		"a loop replaces a login":    {`{}`, login, forcesTLS, "in a loop"},
		"everything to a setup page": {`{}`, serves, except("/setup", func(*state.HealthCheck) string { return "/setup" }), `every path, such as http://shop.test/ to "/setup"`},
		"everything to another host": {`{}`, only("/", "/en"), login, "every path"},
		"both require a login":       {`{}`, login, login, ""},
		"both loop for the check":    {`{}`, forcesTLS, forcesTLS, ""},
		"the home page has moved":    {`{}`, serves, only("/", "/en"), ""},
		"a test for cookies": {`{}`, serves, func(h *state.HealthCheck) string {
			if h.Headers["Cookie"] == "seen=1" {
				return ""
			}
			return only("/", "/")(h)
		}, ""},
	} {
		v, r := waitingRollout(t, c.pool)
		versions := map[string]version{"old:80": c.old, "new:80": c.next}
		controller := New(Config{Log: slog.New(slog.DiscardHandler), Probe: func(_ context.Context, b *state.Backend, p *state.Pool) (Response, error) {
			if to := versions[b.Address](&p.Health); to != "" {
				return Response{Status: http.StatusFound, Header: http.Header{"Location": {to}, "Set-Cookie": {"seen=1; Path=/"}}}, nil
			}
			return Response{Status: http.StatusOK}, nil
		}})
		got := strings.Join(controller.findWorse(t.Context(), v, r), "; ")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: problems = %q, want %q", name, got, c.want)
		}
	}
}

// A verdict follows a backend's recovery only after several checks, as when the old version was started for a rollback.
func TestFindWorse_oldVersionVotedDown(t *testing.T) {
	t.Parallel()
	notFound := Response{Status: http.StatusNotFound}
	loop := Response{Status: http.StatusFound, Header: http.Header{"Location": {"/"}}}
	for name, c := range map[string]struct {
		oldErr error
		next   Response
		want   string
	}{
		"recovered, not found":     {nil, notFound, "status 404"},
		"recovered, a loop":        {nil, loop, "in a loop"},
		"still failing, not found": {errors.New("wrong body"), notFound, ""},
		"still failing, a loop":    {errors.New("wrong body"), loop, ""},
	} {
		v, r := waitingRollout(t, `{}`)
		old, _ := v.Backend("old")
		down := state.StateChange{ID: "old", Gen: old.Gen, From: old.Verdict, To: state.VerdictDown}
		v, _ = state.Apply(v, v.Index+1, 1, state.Command{Protocol: state.CommandProtocol, Type: state.TypeStates, Changes: []state.StateChange{down}})
		controller := New(Config{Log: slog.New(slog.DiscardHandler), Probe: func(_ context.Context, b *state.Backend, _ *state.Pool) (Response, error) {
			if b.ID == "old" {
				return Response{Status: http.StatusOK}, c.oldErr
			}
			return c.next, nil
		}})
		got := strings.Join(controller.findWorse(t.Context(), v, r), "; ")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: problems = %q, want %q", name, got, c.want)
		}
	}
}
