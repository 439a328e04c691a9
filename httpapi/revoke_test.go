package httpapi_test

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/internal/auth"
	"github.com/lbnode/lbnode/state"
)

// endlessDrain is a fake httpapi.Drain whose backends never finish draining.
type endlessDrain struct{}

func (endlessDrain) Await(ctx context.Context, _ string, _ uint64, _ string) httpapi.DrainStatus {
	<-ctx.Done()
	return httpapi.DrainStatus{}
}

// revocable is a test server on which the client's access can be revoked during a request.
type revocable struct {
	*harness
	bootstrap atomic.Value // holds a string
	text      string       // the client's token, or "" for none
}

func newRevocable(t *testing.T) *revocable {
	t.Helper()
	s := &revocable{harness: &harness{t: t, store: apitest.NewStore(), fake: apitest.NewFake()}}
	s.bootstrap.Store("")
	cfg := apitest.NewConfig(s.store, s.fake)
	cfg.Now, cfg.Drain, cfg.Access.Bootstrap = time.Now, endlessDrain{}, func() string { return s.bootstrap.Load().(string) }
	var err error
	if s.srv, err = httpapi.New(cfg); err != nil {
		t.Fatal(err)
	}
	s.write(state.VerbPut, state.KindBackend, "b", `{"address":"h:1"}`)
	return s
}

// write changes the state without going through the API.
func (h *harness) write(verb state.Verb, kind state.Kind, id, value string) {
	h.t.Helper()
	op := state.Op{Verb: verb, Kind: kind, ID: id}
	if value != "" {
		op.Value = []byte(value)
	}
	if res, err := h.store.Do(h.t.Context(), state.Command{Type: state.TypeTxn, Ops: []state.Op{op}}); err != nil || res.Refusal != nil {
		h.t.Fatal(err, res.Refusal)
	}
}

// A request that is still running ends when its client loses access, and reveals or changes nothing afterwards.
func TestRevocation(t *testing.T) {
	t.Parallel()
	operator := func(s *revocable) { s.text = s.token("ci", state.RoleOperator, "") }
	ways := map[string]struct {
		grant, revoke func(*revocable)
		status        int
	}{
		"deleted": {
			func(s *revocable) { operator(s); s.token("root", state.RoleAdmin, "") },
			func(s *revocable) { s.write(state.VerbDelete, state.KindToken, "ci", "") }, 401,
		},
		"rotated": {operator, func(s *revocable) { s.token("ci", state.RoleOperator, "") }, 401},
		"demoted": {operator, func(s *revocable) { s.tokenOf("ci", state.RoleViewer, s.text, "") }, 403},
		"bound":   {operator, func(s *revocable) { s.tokenOf("ci", state.RoleOperator, s.text, `,"pools":["p"]`) }, 403},
		"expired": {
			func(s *revocable) {
				s.text = s.token("ci", state.RoleOperator, `,"expires_at":"`+time.Now().Add(10*time.Second).Format(time.RFC3339)+`"`)
			},
			func(*revocable) { time.Sleep(5 * time.Second) }, 401,
		},
		"first token": {func(*revocable) {}, func(s *revocable) { s.token("root", state.RoleAdmin, "") }, 401},
		"token file": {
			func(s *revocable) { s.text = auth.Mint("bootstrap"); s.bootstrap.Store(s.text) },
			func(s *revocable) { s.bootstrap.Store(auth.Mint("bootstrap")) }, 401,
		},
	}
	for request, status := range map[string]int{ // 0 means that the expected status depends on how access was revoked
		"GET /watch":                                     200,
		"GET /watch?from=99&timeout=1m":                  0,
		"GET /backends?min_index=99&timeout=1m":          0,
		"GET /backends/b/wait?wait=idle&timeout=1m":      0,
		"POST /backends/b/disable?wait=idle&timeout=10m": 202, // the change was committed before access was revoked
		"PUT /pools/slow":                                0,
	} {
		for name, way := range ways {
			t.Run(request+" "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { // time.Sleep advances fake time here
					s := newRevocable(t)
					way.grant(s)
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					method, target, _ := strings.Cut(request, " ")
					r, rec := httptest.NewRequestWithContext(ctx, method, target, nil), httptest.NewRecorder()
					body, upload := io.Pipe()
					if method == http.MethodPut {
						r.Body, r.ContentLength = body, -1
					}
					if s.text != "" {
						r.Header.Set("Authorization", "Bearer "+s.text)
					}
					done := make(chan struct{})
					go func() {
						defer close(done)
						s.srv.ServeHTTP(rec, r)
					}()
					time.Sleep(5 * time.Second)
					way.revoke(s)
					s.write(state.VerbPatch, state.KindBackend, "b", `{"tags":["afterwards"]}`)
					if method == http.MethodPut {
						if _, err := io.WriteString(upload, "{}"); err != nil {
							t.Error(err)
						}
					}
					upload.Close()
					select {
					case <-done:
					case <-time.After(2 * time.Second):
						t.Error("the request is still running")
						cancel()
						<-done
					}
					got := rec.Body.String()
					if want := cmp.Or(status, way.status); rec.Code != want || strings.Contains(got, "afterwards") {
						t.Errorf("response %d %s, want %d without the later change", rec.Code, got, want)
					}
					if request == "GET /watch" && !strings.Contains(got, "event: end\ndata: {\"reason\":\"access was revoked: ") {
						t.Errorf("the stream does not report why it ended:\n%s", got)
					}
					if _, made := s.store.View().Pool("slow"); made {
						t.Error("the write was applied")
					}
				})
			})
		}
	}
}

// onRead is a request body that runs a function before it is read.
type onRead struct {
	io.Reader
	f func()
}

func (r onRead) Read(p []byte) (int, error) {
	r.f()
	return r.Reader.Read(p)
}

// An unauthenticated restore must not delete the cluster's first token, even if that token was created during the
// upload or has not reached this node yet.
func TestRevocation_restore(t *testing.T) {
	t.Parallel()
	source := newHarness(t)
	source.write(state.VerbPut, state.KindPool, "p", "{}")
	backup := source.do(http.MethodGet, "/snapshot", "").want(http.StatusOK).body
	for _, lags := range []bool{false, true} {
		h := newHarness(t, func(c *httpapi.Config) {
			if lags {
				c.Store = staleStore{c.Store, c.Store.View()}
			}
		})
		text := auth.Mint("root")
		body := onRead{strings.NewReader(backup), func() { h.tokenOf("root", state.RoleAdmin, text, "") }}
		r, rec := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/snapshot?force=true", body), httptest.NewRecorder()
		h.srv.ServeHTTP(rec, r)
		if _, kept := h.store.View().Token("root"); !kept || rec.Code != http.StatusUnauthorized && rec.Code != http.StatusForbidden {
			t.Errorf("lagging %v: %d %s; the token exists: %v", lags, rec.Code, rec.Body, kept)
		}
	}
}
