package tlsstore

import (
	"crypto/tls"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

const day = 24 * time.Hour

var (
	anyKey  = []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256, tls.PSSWithSHA256}
	rsaOnly = []tls.SignatureScheme{tls.PSSWithSHA256}
)

// chosen returns the common name of the certificate that s presents to a TLS 1.3 client.
func chosen(t *testing.T, s *Store, name string, schemes []tls.SignatureScheme) string {
	t.Helper()
	c, err := s.Certificate(&tls.ClientHelloInfo{ServerName: name, SupportedVersions: []uint16{tls.VersionTLS13}, SignatureSchemes: schemes})
	if err != nil {
		t.Fatalf("Certificate(%q): %v", name, err)
	}
	return c.Leaf.Subject.CommonName
}

func TestStore_choiceFollowsTheClock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ca, w := certtest.New(t, "ca"), &world{t: t, view: state.NewView()}
		issue := func(id string, from, until time.Duration, name string) certtest.Leaf {
			return ca.Issue(certtest.Options{From: from * day, Until: until * day}, id, name)
		}
		w.put("current", issue("current", -1, 3, "www.a.example"))
		w.put("next", issue("next", 1, 5, "www.a.example"))
		w.put("wildcard", issue("wildcard", -1, 7, "*.a.example"))
		w.put(DefaultID, issue(DefaultID, -1, 99, "other.example"))
		file := issue("file", -1, 9, "www.a.example").TLS(t)
		s := newStore(t, &file, slog.New(slog.DiscardHandler))
		s.Update(w.view)
		for i, want := range []struct{ named, unknown string }{
			{"current", "file"},
			{"next", "file"},
			{"next", "file"},
			{"wildcard", "file"},
			{"file", "file"},
			{"next", DefaultID}, // an expired certificate for the right name gives a clearer error than a valid one for another name
		} {
			if got := chosen(t, s, "www.a.example", anyKey); got != want.named {
				t.Errorf("day %d: got %s, want %s", 2*i, got, want.named)
			}
			if got := chosen(t, s, "unknown.example", anyKey); got != want.unknown {
				t.Errorf("day %d, unknown name: got %s, want %s", 2*i, got, want.unknown)
			}
			time.Sleep(2 * day)
		}
	})
}

func TestStore_hostsOnly(t *testing.T) {
	t.Parallel()
	ca, w := certtest.New(t, "ca"), &world{t: t, view: state.NewView()}
	w.put("exact", ca.LeafFor(9*day, "exact", "www.a.example"))
	w.put("pinned", ca.LeafFor(day, "pinned", "*.a.example", "a.example"), "www.a.example")
	w.do(state.Op{Verb: state.VerbPatch, Kind: state.KindCertificate, ID: "pinned", Value: []byte(`{"hosts_only":true}`)})
	s := newStore(t, nil, slog.New(slog.DiscardHandler))
	s.Update(w.view)
	if got := chosen(t, s, "www.a.example", anyKey); got != "pinned" {
		t.Errorf("got %s, want pinned", got)
	}
	if !s.Lacks("a.example") || !s.Lacks("lab.a.example") {
		t.Error("the certificate is served for a name that is not among its hosts")
	}
}

func TestStore_listeners(t *testing.T) {
	t.Parallel()
	ca, w := certtest.New(t, "ca"), &world{t: t, view: state.NewView()}
	for id, patch := range map[string]string{
		"www": `{}`, DefaultID: `{}`, "lan": `{"listeners":["private"]}`, "self": `{"listeners":["public"],"fallback":true,"hosts_only":true}`,
	} {
		w.put(id, ca.Leaf(id, id+".example"))
		w.do(state.Op{Verb: state.VerbPatch, Kind: state.KindCertificate, ID: id, Value: []byte(patch)})
	}
	s := newStore(t, nil, slog.New(slog.DiscardHandler))
	s.Update(w.view)
	listener := func(id string, certificates ...string) *state.Listener {
		return &state.Listener{ListenerSpec: state.ListenerSpec{ID: id, Certificates: certificates}}
	}
	for _, tt := range []struct {
		listener   *state.Listener
		name, want string
	}{
		{listener("public"), "www.example", "www"},
		{listener("public"), "other.example", "self"},
		{listener("public"), "", "self"},
		{listener("public"), "lan.example", "self"},
		{listener("public", "lan", "www", "self"), "lan.example", "self"},
		{listener("private"), "lan.example", "lan"},
		{listener("private"), "self.example", DefaultID},
		{nil, "lan.example", DefaultID},
	} {
		s.cfg.Listener = func(*tls.ClientHelloInfo) *state.Listener { return tt.listener }
		if got := chosen(t, s, tt.name, anyKey); got != tt.want {
			t.Errorf("%q on %+v: got %s, want %s", tt.name, tt.listener, got, tt.want)
		}
	}
	if (&entry{listeners: []string{"public"}, owner: "apps"}).servesOn(listener("public")) {
		t.Error("a source's certificate is served on the operator's listener")
	}
}

func TestStore_choiceByKeyType(t *testing.T) {
	t.Parallel()
	ca, w := certtest.New(t, "ca"), &world{t: t, view: state.NewView()}
	w.put("rsa", ca.Issue(certtest.Options{From: -day, Until: 2 * day, RSA: true}, "rsa", "both.example", "old.example", "*.a.example"))
	w.put("ecdsa", ca.LeafFor(day, "ecdsa", "both.example", "www.a.example"), "alias.a.example", "alias.example")
	w.put("expired", ca.LeafFor(-time.Hour, "expired", "old.example"))
	w.put("alias", ca.Leaf("alias", "alias.example"))
	s := newStore(t, nil, slog.New(slog.DiscardHandler))
	s.Update(w.view)
	for _, tt := range []struct {
		name    string
		schemes []tls.SignatureScheme
		want    string
	}{
		{"both.example", anyKey, "ecdsa"},
		{"both.example", rsaOnly, "rsa"},
		{"www.a.example", anyKey, "ecdsa"},
		{"www.a.example", rsaOnly, "rsa"},
		{"old.example", anyKey, "rsa"},
		{"alias.a.example", anyKey, "ecdsa"}, // a certificate configured for this host takes precedence over a wildcard
		{"alias.example", anyKey, "alias"},   // a certificate that lists the name beats one that is only configured for it
	} {
		if got := chosen(t, s, tt.name, tt.schemes); got != tt.want {
			t.Errorf("%s with %v: got %s, want %s", tt.name, tt.schemes, got, tt.want)
		}
	}
}

// A store that follows a series of changes selects the same certificates as a new store.
func TestStore_followsChanges(t *testing.T) {
	t.Parallel()
	ca, w, rng := certtest.New(t, "ca"), &world{t: t, view: state.NewView()}, rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
	names := []string{"a.example.org", "b.example.org", "*.example.org", "192.0.2.1"}
	log := slog.New(slog.DiscardHandler)
	following := newStore(t, nil, log)
	for step := range 100 {
		id := strconv.Itoa(rng.IntN(4))
		if _, exists := w.view.Certificate(id); exists && rng.IntN(2) == 0 {
			w.do(state.Op{Verb: state.VerbDelete, Kind: state.KindCertificate, ID: id})
		} else {
			w.put(id, ca.Leaf(names[rng.IntN(4)], names[rng.IntN(4)]))
		}
		fresh := newStore(t, nil, log)
		fresh.Update(w.view)
		following.Update(w.view)
		for _, name := range []string{"a.example.org", "b.example.org", "c.example.org", ""} {
			got, _ := following.Certificate(&tls.ClientHelloInfo{ServerName: name})
			want, _ := fresh.Certificate(&tls.ClientHelloInfo{ServerName: name})
			if (got == nil) != (want == nil) || got != nil && !got.Leaf.Equal(want.Leaf) {
				t.Fatalf("step %d: the certificate for %q differs from that of a new store", step, name)
			}
		}
	}
}
