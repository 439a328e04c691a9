package acme

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
)

func TestUncovered(t *testing.T) {
	t.Parallel()
	put := func(k state.Kind, id, value string) state.Op {
		return state.Op{Verb: state.VerbPut, Kind: k, ID: id, Value: json.RawMessage(value)}
	}
	v, res := state.Apply(state.NewView(), 1, 1, state.Command{Type: state.TypeTxn, Protocol: state.CommandProtocol, Ops: []state.Op{
		put(state.KindIssuer, "le", `{"directory":"letsencrypt","dns":{"webhook":"https://127.0.0.1/"}}`),
		put(state.KindCertificate, "a", `{"issuers":["le"],"names":["a.example","*.w.example"]}`),
		put(state.KindRoute, "r1", `{"match":{"host":"a.example"},"backend_pool":"p"}`),
		put(state.KindRoute, "r2", `{"match":{"host":"new.example","path":"/x"},"backend_pool":"p"}`),
		put(state.KindRoute, "r3", `{"match":{"host":"*.b.example"},"backend_pool":"p"}`),
		put(state.KindRoute, "r4", `{"match":{"host":"localhost"},"backend_pool":"p"}`),
		put(state.KindRoute, "r5", `{"match":{"host":"10.0.0.1"},"backend_pool":"p"}`),
		put(state.KindFrontend, "f", `{"hosts":["x.w.example","x.y.w.example","new.example"]}`),
	}})
	if res.Refusal != nil {
		t.Fatal(res.Refusal, res.Refusal.Errors)
	}
	got, _ := uncovered(v, time.Now())
	if want := []string{"new.example", "x.y.w.example"}; !slices.Equal(got, want) {
		t.Errorf("uncovered = %q, want %q", got, want)
	}
}

// memoryStore is a Store without Raft whose view changes only through Do.
type memoryStore struct{ view atomic.Pointer[state.View] }

func (s *memoryStore) View() *state.View                        { return s.view.Load() }
func (s *memoryStore) Watch(context.Context) <-chan *state.View { return nil }

func (s *memoryStore) Do(_ context.Context, c state.Command) (state.Result, error) {
	c.Protocol = state.CommandProtocol
	v, res := state.Apply(s.View(), s.View().Index+1, 1, c)
	s.view.Store(v)
	if res.Refusal != nil {
		return res, res.Refusal
	}
	return res, nil
}

// An uploaded certificate covers its hosts only while it is valid.
func TestCoverHosts_uploadedCertificates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		ca, store := certtest.New(t, "ca"), &memoryStore{}
		store.view.Store(state.NewView())
		keyring, err := seal.New(bytes.Repeat([]byte{7}, 32))
		if err != nil {
			t.Fatal(err)
		}
		put := func(k state.Kind, id, value string) {
			op := state.Op{Verb: state.VerbPut, Kind: k, ID: id, Value: json.RawMessage(value)}
			if _, err := store.Do(t.Context(), state.Command{Type: state.TypeTxn, Ops: []state.Op{op}}); err != nil {
				t.Fatal(err)
			}
		}
		put(state.KindIssuer, "le", `{"directory":"https://127.0.0.1:1/","hosts":true}`)
		for host, o := range map[string]certtest.Options{
			"expired.example":  {From: -2 * day, Until: -day},
			"future.example":   {From: 5 * day, Until: 90 * day},
			"expiring.example": {From: -day, Until: 3*day + time.Hour},
			"valid.example":    {From: -day, Until: 90 * day},
		} {
			leaf := ca.Issue(o, host)
			key, err := keyring.Seal(tlsstore.Purpose(host), []byte(leaf.Key))
			if err != nil {
				t.Fatal(err)
			}
			put(state.KindCertificate, host, fmt.Sprintf(`{"certificate":%q,"private_key":%q}`, leaf.Cert, key))
			put(state.KindRoute, host, fmt.Sprintf(`{"match":{"host":%q},"backend_pool":"p"}`, host))
		}
		go New(Config{Store: store, Log: slog.New(slog.DiscardHandler)}).coverHostsLoop(t.Context())
		check := func(after time.Duration, want ...string) {
			t.Helper()
			time.Sleep(after)
			var got []string
			for c := range store.View().Certificates() {
				got = append(got, c.Names...)
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("ordered %q, want %q", got, want)
			}
		}
		check(time.Second, "expired.example", "future.example")
		check(3*day, "expired.example", "future.example")
		check(55*time.Minute, "expired.example", "expiring.example", "future.example")
	})
}

// New hosts of one registered domain get certificates no faster than Let's Encrypt issues them. Other domains and other
// CAs are not affected.
func TestCoverHosts_domainQuota(t *testing.T) {
	t.Parallel()
	for directory, want := range map[string][2]int{"letsencrypt": {51, 52}, "https://127.0.0.1:1/": {61, 61}} {
		synctest.Test(t, func(t *testing.T) {
			store := &memoryStore{}
			store.view.Store(state.NewView())
			ops := []state.Op{{Verb: state.VerbPut, Kind: state.KindIssuer, ID: "le", Value: fmt.Appendf(nil, `{"directory":%q,"hosts":true}`, directory)}}
			for i := range 61 {
				host := fmt.Sprintf("h%d.shop.co.uk", i)
				if i == 60 {
					host = "www.blog.co.uk"
				}
				ops = append(ops, state.Op{Verb: state.VerbPut, Kind: state.KindRoute, ID: host, Value: fmt.Appendf(nil, `{"match":{"host":%q},"backend_pool":"p"}`, host)})
			}
			if _, err := store.Do(t.Context(), state.Command{Type: state.TypeTxn, Ops: ops}); err != nil {
				t.Fatal(err)
			}
			go New(Config{Store: store, Log: slog.New(slog.DiscardHandler)}).coverHostsLoop(t.Context()) // creates certificate objects without contacting a CA
			for _, n := range want {
				time.Sleep(2 * time.Hour)
				if got := store.View().Len(state.KindCertificate); got != n {
					t.Errorf("%s: %d certificates, want %d", directory, got, n)
				}
			}
		})
	}
}

func TestCoverHosts_localCAHasNoLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &memoryStore{}
		store.view.Store(state.NewView())
		ops := []state.Op{{Verb: state.VerbPut, Kind: state.KindIssuer, ID: "local", Value: []byte(`{"directory":"local","hosts":true}`)}}
		for i := range 2 * maxAutoCerts {
			ops = append(ops, state.Op{Verb: state.VerbPut, Kind: state.KindRoute, ID: fmt.Sprint("r", i), Value: fmt.Appendf(nil, `{"match":{"host":"h%d.test"},"backend_pool":"p"}`, i)})
		}
		if _, err := store.Do(t.Context(), state.Command{Type: state.TypeTxn, Ops: ops}); err != nil {
			t.Fatal(err)
		}
		go New(Config{Store: store, Log: slog.New(slog.DiscardHandler)}).coverHostsLoop(t.Context())
		time.Sleep(time.Minute) // fake time
		if got := store.View().Len(state.KindCertificate); got != 2*maxAutoCerts {
			t.Errorf("%d certificates, want %d", got, 2*maxAutoCerts)
		}
	})
}

func TestIssuerForHost(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		directories     []string
		public, private string // the directory that each kind of name is ordered from
	}{
		{[]string{"letsencrypt"}, "letsencrypt", ""},
		{[]string{"https://acme.zerossl.com/v2/DV90"}, "https://acme.zerossl.com/v2/DV90", ""},
		{[]string{"https://ca.internal/acme"}, "https://ca.internal/acme", "https://ca.internal/acme"},
		{[]string{"local"}, "local", "local"},
		{[]string{"local", "letsencrypt"}, "letsencrypt", "local"},
		{[]string{"letsencrypt", "local"}, "letsencrypt", "local"},
	} {
		var issuers []*state.Issuer
		for _, d := range tt.directories {
			issuers = append(issuers, &state.Issuer{IssuerSpec: state.IssuerSpec{Directory: d}})
		}
		for host, want := range map[string]string{"example.com": tt.public, "wiki.internal": tt.private, "a.test": tt.private} {
			got := ""
			if i := issuerForHost(issuers, host); i != nil {
				got = i.Directory
			}
			if got != want {
				t.Errorf("with the issuers %q, %s is ordered from %q, want %q", tt.directories, host, got, want)
			}
		}
	}
}
