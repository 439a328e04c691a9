package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/state"
)

const (
	passwordHash = "{SHA}GpHWL3ymc5liWkNopqtdSjuqYHM="
	accounts     = `"auth":{"basic":{"users":[{"name":"a","password_hash":"` + passwordHash + `"}]},"keys":{"keys":[{"name":"b","hash":"sha256:` + tokenHash + `"}]}}`
)

// with returns the view that results from applying ops to v.
func with(t *testing.T, v *state.View, ops ...state.Op) *state.View {
	t.Helper()
	for i := range ops {
		ops[i].Verb = state.VerbPut
	}
	v, res := state.Apply(v, v.Index+1, 1, state.Command{Type: state.TypeTxn, At: at, Protocol: state.CommandProtocol, Ops: ops})
	if res.Refusal != nil {
		t.Fatal(res.Refusal)
	}
	return v
}

func TestBackup_passwordsAndKeys(t *testing.T) {
	t.Parallel()
	v := with(t, view(t),
		state.Op{Kind: state.KindRoute, ID: "admin", Value: json.RawMessage(`{"backend_pool":"users",` + accounts + `}`)},
		state.Op{Kind: state.KindFrontend, ID: "wiki", Value: json.RawMessage(`{"hosts":["wiki.example.org"],` + accounts + `}`)})
	raw := made(t, v, box(t, 1))
	if bytes.Contains(raw, []byte(passwordHash)) || bytes.Contains(raw, []byte(tokenHash)) {
		t.Errorf("the file shows a hash:\n%s", raw)
	}
	specs, err := read(t, raw).Specs(box(t, 1))
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(slices.Collect(v.Specs()), specs); d != "" {
		t.Errorf("objects (-want +got): %s", d)
	}

	// Read cannot validate encrypted secrets, but it must still validate the other fields.
	if _, err := Read(bytes.NewReader(resummed(t, raw, `"name":"a"`, `"name":"a:"`))); !errors.Is(err, ErrDamaged) {
		t.Errorf("an invalid user name: %v, want ErrDamaged", err)
	}
}

func TestSpecs_validatesOpenedSecrets(t *testing.T) {
	t.Parallel()
	route, errs := state.DecodeSpec(state.KindRoute, json.RawMessage(`{"id":"admin","backend_pool":"users",`+accounts+`}`), nil)
	if errs != nil {
		t.Fatal(errs)
	}
	route.(*state.RouteSpec).Auth.Basic.Users[0].PasswordHash = "not a hash"
	h := Header{SealedWith: box(t, 1).KeyID()}
	h.setVersion(state.CommandProtocol)
	var buf bytes.Buffer
	if err := write(&buf, h, records{}, func(yield func(state.Spec, error) bool) { yield(sealSpec(route, box(t, 1))) }); err != nil {
		t.Fatal(err)
	}
	_, err := read(t, buf.Bytes()).Specs(box(t, 1))
	if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "/auth/basic/users/0/password_hash") {
		t.Errorf("Specs = %v, want ErrDamaged with the field", err)
	}
}

// A certificate that its issuer has not delivered yet has no private key.
func TestWriteOpened_pendingCertificate(t *testing.T) {
	t.Parallel()
	v := with(t, view(t),
		state.Op{Kind: state.KindIssuer, ID: "ca", Value: json.RawMessage(`{"directory":"https://ca.example/directory"}`)},
		state.Op{Kind: state.KindCertificate, ID: "new", Value: json.RawMessage(`{"issuers":["ca"],"names":["new.example.org"]}`)})
	var opened bytes.Buffer
	if err := read(t, made(t, v, box(t, 1))).WriteOpened(&opened, box(t, 1)); err != nil {
		t.Fatal(err)
	}
	if _, err := read(t, opened.Bytes()).Specs(box(t, 2)); err != nil {
		t.Error(err)
	}
}

func TestRead_newerHeader(t *testing.T) {
	t.Parallel()
	raw := resummed(t, made(t, view(t), box(t, 1)), `"version":1`, `"version":2,"protocol":200,"later":true`)
	if _, err := Read(bytes.NewReader(raw)); !errors.Is(err, ErrNewer) || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("Read = %v, want ErrNewer that asks for an upgrade", err)
	}
}
