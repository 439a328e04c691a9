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

func TestBackup_credentialsInWebhookURL(t *testing.T) {
	t.Parallel()
	const userinfo = "canary:p%40ss"
	v := with(t, view(t), state.Op{Kind: state.KindIssuer, ID: "le", Value: json.RawMessage(`{"directory":"letsencrypt","dns":{"webhook":"https://` + userinfo + `@a.example/dns"}}`)})
	raw := made(t, v, box(t, 1))
	if bytes.Contains(raw, []byte("canary")) || !bytes.Contains(raw, []byte(`"protocol":5`)) {
		t.Fatalf("the file shows the credentials, or 0.2.0 would restore it:\n%s", raw)
	}
	var opened bytes.Buffer
	if err := read(t, raw).WriteOpened(&opened, box(t, 1)); err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(raw), `"webhook":"https://`)
	sealedText, _, _ := strings.Cut(rest, "@")
	for name, file := range map[string][]byte{"sealed": raw, "opened": opened.Bytes(), "of 0.2.0": resummed(t, raw, sealedText, userinfo)} {
		specs, err := read(t, file).Specs(box(t, 1))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		isIssuer := func(s state.Spec) bool { return s.Kind() == state.KindIssuer }
		if d := cmp.Diff(v.Get(state.KindIssuer, "le").Spec(), specs[slices.IndexFunc(specs, isIssuer)]); d != "" {
			t.Errorf("%s (-want +got): %s", name, d)
		}
	}
	if _, err := read(t, resummed(t, raw, `"id":"le"`, `"id":"other"`)).Specs(box(t, 1)); !errors.Is(err, ErrDamaged) {
		t.Errorf("credentials of another issuer: %v, want ErrDamaged", err)
	}
}
