package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

// viewWithSite adds objects of protocol 7 to the usual view, including both kinds of secrets.
func viewWithSite(t *testing.T) *state.View {
	t.Helper()
	clientSecret, err := box(t, 1).Seal(seal.Purpose("provider", "company", "client_secret"), []byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	put := func(k state.Kind, id, value string) state.Op {
		return state.Op{Verb: state.VerbPut, Kind: k, ID: id, Value: json.RawMessage(value)}
	}
	v := view(t)
	v, res := state.Apply(v, v.Index+1, 1, state.Command{Type: state.TypeTxn, Protocol: 7, At: at, Ops: []state.Op{
		put(state.KindProvider, "company", `{"issuer":"https://login.test","client_id":"lb","client_secret":"`+clientSecret+`"}`),
		put(state.KindFrontend, "shop", `{"hosts":["shop.test"],"main_host":"shop.test","key":"shop","secret":"`+secret+`"}`),
		put(state.KindRoute, "shop", `{"site":"shop","backend_pool":"users"}`),
		put(state.KindRoute, "admin", `{"site":"shop","match":{"path":"/admin"},"access":{"allow":["10.0.0.1"]}}`),
		put(state.KindToken, "shop", `{"site":"shop","hash":"`+strings.Repeat("a", 64)+`"}`),
	}})
	if res.Refusal != nil {
		t.Fatal(res.Refusal, res.Refusal.Errors)
	}
	return v
}

func TestWrite_forOlderReader(t *testing.T) {
	t.Parallel()
	v := viewWithSite(t)
	want := slices.Collect(v.Specs())
	var file bytes.Buffer
	if err := Write(&file, Header{Time: at, Reader: 6}, v, box(t, 1)); err != nil {
		t.Fatal(err)
	}
	if text := file.String(); strings.Contains(text, secret) || strings.Contains(text, "aaaaaaaa") {
		t.Errorf("the file reveals a secret:\n%s", text)
	}
	b, err := Read(&file)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range b.sealed {
		if state.SpecProtocol(s) > 6 {
			t.Errorf("the reader cannot decode %s %q", s.Kind(), s.ObjectID())
		}
	}
	if b.Protocol != 6 || b.Len() != len(want) || b.Counts()[state.KindProvider] != 1 {
		t.Errorf("the backup has protocol %d and the objects %v", b.Protocol, b.Counts())
	}
	if got, err := b.Specs(box(t, 1)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Specs: %v, diff (-want +got):\n%s", err, cmp.Diff(want, got))
	}
	if _, err := b.Specs(box(t, 2)); !errors.Is(err, ErrKey) {
		t.Errorf("Specs with another key: %v", err)
	}

	var opened bytes.Buffer
	if err := b.WriteOpened(&opened, box(t, 1)); err != nil {
		t.Fatal(err)
	}
	if b, err = Read(bytes.NewReader(opened.Bytes())); err != nil {
		t.Fatal(err)
	}
	got, err := b.Specs(box(t, 2))
	if err != nil || len(got) != len(want) {
		t.Fatalf("Specs of the decrypted backup = %v, %v", got, err)
	}
	provider := got[slices.IndexFunc(got, func(s state.Spec) bool { return s.Kind() == state.KindProvider })]
	if plain, err := (&Backup{Header: Header{SealedWith: "2"}}).openSpec(provider, box(t, 2)); err != nil || *state.SecretsOf(plain)[0].Texts[0] != secret {
		t.Errorf("the new key opens the provider as %+v, %v", plain, err)
	}

	for _, tc := range []struct {
		from, to string
		want     error
	}{
		{`\"protocol\":7`, `\"new\":1,\"protocol\":99`, ErrNewer},
		{`\"main_host\"`, `\"main_hast\"`, ErrDamaged},
	} {
		if b, err = Read(bytes.NewReader(resummed(t, opened.Bytes(), tc.from, tc.to))); err != nil {
			t.Fatal(err)
		}
		if _, err := b.Specs(box(t, 2)); !errors.Is(err, tc.want) {
			t.Errorf("with %s: %v, want %v", tc.to, err, tc.want)
		}
	}
}

func TestWrite_settledGuards(t *testing.T) {
	t.Parallel()
	settled := state.SettledGuards{"admin": {state.SettingAccess}}
	for pool, want := range map[string]state.SettledGuards{`{}`: nil, `{"overload_protection":"cookie"}`: settled} {
		v := viewWithSite(t)
		v, res := state.Apply(v, v.Index+1, 1, state.Command{
			Type: state.TypeTxn, Protocol: 8, At: at,
			Ops:    []state.Op{{Verb: state.VerbPut, Kind: state.KindPool, ID: "new", Value: []byte(pool)}},
			Claims: []state.GuardClaim{{Route: "admin", Settled: settled["admin"]}},
		})
		if res.Refusal != nil {
			t.Fatal(res.Refusal)
		}
		for _, reader := range []uint8{0, 6, 7} {
			var file, opened bytes.Buffer
			if err := Write(&file, Header{Time: at, Reader: reader}, v, box(t, 1)); err != nil {
				t.Fatal(err)
			}
			b, err := Read(&file)
			if err != nil {
				t.Fatal(err)
			}
			if reader != 0 && b.Settled != nil {
				t.Errorf("reader %d gets a line that it cannot decode", reader)
			}
			if err := b.WriteOpened(&opened, box(t, 1)); err != nil {
				t.Fatal(err)
			}
			if b, err = Read(&opened); err != nil {
				t.Fatal(err)
			}
			got, err := b.Open(box(t, 2))
			if err != nil || !reflect.DeepEqual(got.Settled, want) || b.Len() != len(got.Specs) {
				t.Errorf("reader %d, pool %s: got %v, %d of %d objects and %v, want %v", reader, pool, got.Settled, len(got.Specs), b.Len(), err, want)
			}
		}
	}
}
