package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestIssuer_refuses(t *testing.T) {
	t.Parallel()
	const dir = `"directory":"https://ca.example.com/dir"`
	for value, want := range map[string]string{
		`{}`:                                     `/directory must be the https URL of an ACME directory, or one of google, letsencrypt, letsencrypt-staging, zerossl, local, got ""`,
		`{"directory":"http://ca.example.com/"}`: `/directory must be the https URL`,

		`{` + dir + `,"email":"ops"}`:             `/email must be a single email address such as ops@example.com, got "ops"`,
		`{` + dir + `,"email":"a,b@example.com"}`: `/email must be a single email address`,
		`{` + dir + `,"ca":"x"}`:                  `/ca must be at most`,
		`{` + dir + `,"challenge":"dns"}`:         `/challenge must be one of http-01, tls-alpn-01, dns-01, got "dns"`,
		`{` + dir + `,"challenge":"dns-01"}`:      `/dns must have a zone, a provider, a server or a webhook`,
		`{` + dir + `,"eab":{"hmac_key":"x"}}`:    `/eab/kid must be the key ID`,
		`{` + dir + `,"dns":{"webhook":"x"}}`:     `/dns/webhook must be a URL, got "x"`,

		`{` + dir + `,"dns":{"wait":"2m"}}`:                             `/dns needs a zone, a provider, a server or a webhook`,
		`{` + dir + `,"dns":{"webhook":"https://a/","wait":"2h"}}`:      `/dns/wait must be between 0s and 1h`,
		`{` + dir + `,"dns":{"webhook":"https://a/","resolver":"a/b"}}`: `/dns/resolver must be the address of a DNS resolver`,

		`{` + dir + `,"dns":{"webhook":"https://a/","server":"ns1","key":"k"}}`: `/dns/webhook cannot be combined with server`,
		`{` + dir + `,"dns":{"server":"ns1","key":""}}`:                         `/dns/key must be the name of the TSIG key`,

		`{` + dir + `,"dns":{"zone":"*.example.com"}}`:                         `/dns/zone must be the name of one of the cluster's zones`,
		`{` + dir + `,"dns":{"zone":"lb.example.com","secret":"s"}}`:           `/dns/zone cannot be combined`,
		`{` + dir + `,"dns":{"provider":"route53"}}`:                           `/dns/provider must be one of cloudflare`,
		`{` + dir + `,"dns":{"provider":"cloudflare","webhook":"https://a/"}}`: `/dns/provider cannot be combined`,
	} {
		_, errs := decodeSpec(KindIssuer, "x", []byte(value), nil)
		if len(errs) != 1 || !strings.HasPrefix(errs[0].Pointer+" "+errs[0].Message, want) {
			t.Errorf("%s: %v, want %s", value, errs, want)
		}
	}
	for value, want := range map[string]Challenge{`{"directory":"zerossl"}`: ChallengeHTTP, `{` + dir + `,"dns":{"server":"ns1","key":"k","secret":"s"}}`: ChallengeDNS} {
		if s, errs := decodeSpec(KindIssuer, "x", []byte(value), nil); len(errs) > 0 || s.(*IssuerSpec).Challenge != want {
			t.Errorf("%s: %v %v, want the challenge %s", value, s, errs, want)
		}
	}
}

func TestCertificate_issuedRefuses(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		`{"names":["a.example"]}`:                                                  `/issuers is required when names is set`,
		`{"issuers":["le"]}`:                                                       `/names is required when issuers is set`,
		`{"issuers":["le"],"names":["a.example","0.0.0.0"]}`:                       `/names/0 must be a DNS name`,
		`{"issuers":["le"],"names":["a.example","a_b.example"]}`:                   `/names/1 must be a DNS name`,
		`{"issuers":["le"],"names":["a.example"],"hosts":["b.example"]}`:           `/hosts must be empty when issuers is set`,
		`{"issuers":["le"],"names":["a.example"],"private_key":"` + oldKey1 + `"}`: `/certificate must start with a PEM block`,
	} {
		_, errs := decodeSpec(KindCertificate, "x", []byte(value), nil)
		if len(errs) == 0 || !slices.ContainsFunc(errs, func(e FieldError) bool { return strings.HasPrefix(e.Pointer+" "+e.Message, want) }) {
			t.Errorf("%s: %v, want %s", value, errs, want)
		}
	}
	l := newLog(t)
	l.must(parse(t, `put issuer le {"directory":"letsencrypt"}`))
	for value, want := range map[string]string{`"issuers":["no"],"names":["a.example"]`: `there is no issuer "no"`, `"issuers":["le"],"names":["*.example"]`: `names with * need dns-01`} {
		if r := l.ops(parse(t, `put certificate x {`+value+`}`)).Refusal; r == nil || !strings.Contains(fmt.Sprint(r.Errors), want) {
			t.Errorf("%s: %+v, want %s", value, r, want)
		}
	}
	l.must(parse(t, `put issuer dns {"directory":"letsencrypt","dns":{"webhook":"https://a/"}}`))
	if r := l.ops(parse(t, `put certificate x {"issuers":["dns"],"names":["192.0.2.1"]}`)).Refusal; r == nil || !strings.Contains(fmt.Sprint(r.Errors), "addresses need http-01 or tls-alpn-01") {
		t.Errorf("an address by dns-01: %+v", r)
	}
	l.must(parse(t, `put certificate ip {"issuers":["le"],"names":["[2001:DB8::0:1]","::ffff:192.0.2.1"]}`))
	if c := l.certificate("ip"); !slices.Equal(c.Names, []string{"192.0.2.1", "2001:db8::1"}) {
		t.Errorf("addresses: %v", c.Names)
	}
	l.must(parse(t, `delete certificate ip`))
	l.must(parse(t, `put certificate x {"issuers":["le"],"names":["a.example"]}`))
	if r := l.ops(parse(t, `delete! issuer le`)).Refusal; r == nil || r.Code != CodeInUse {
		t.Errorf("an issuer that renews something was deleted: %+v", r)
	}
}

// give applies the command that a leader commits when an issuer has issued a certificate.
func (l *log) give(id string, was uint64, n int, until time.Time) {
	l.t.Helper()
	l.do(Command{Type: TypeStates, Certificates: []IssuanceChange{{
		ID: id, Was: was, IssuanceState: IssuanceState{Issuer: "le", Due: until.Add(-time.Hour)},
		Certificate: fmt.Sprintf("-----BEGIN CERTIFICATE-----\nAAA%d\n-----END CERTIFICATE-----", n), PrivateKey: fmt.Sprint("lb1.0000000a.KEY", n), Until: until,
	}}})
}

func (l *log) certificate(id string) *Certificate {
	l.t.Helper()
	c, ok := l.view.Certificate(id)
	if !ok {
		l.t.Fatalf("there is no certificate %q", id)
	}
	return c
}

// Issuance updates change neither modify_index nor the history, and operator changes never bring back an older
// certificate.
func TestIssuance(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	l.must(parse(t, `put issuer le {"directory":"letsencrypt"}`))
	l.must(parse(t, `put certificate shop {"issuers":["le"],"names":["shop.example","a.example"]}`))
	c := l.certificate("shop")
	l.do(Command{Type: TypeStates, Accounts: []AccountChange{{"le", oldKey1}, {"gone", oldKey1}}})
	l.do(Command{Type: TypeStates, Accounts: []AccountChange{{"le", oldKey2}}})
	if i, _ := l.view.Issuer("le"); i.AccountKey != oldKey1 || i.ModifyIndex != 1 {
		t.Errorf("the account's key is %q with modify_index %d, want the first one and 1", i.AccountKey, i.ModifyIndex)
	}
	l.give("shop", c.Issuance.Epoch, 1, at.Add(time.Hour))
	l.give("shop", c.Issuance.Epoch, 2, at.Add(2*time.Hour)) // rejected as outdated, like a late update from a former leader
	c = l.certificate("shop")
	if c.PrivateKey != "lb1.0000000a.KEY1" || c.ModifyIndex != 2 || c.Issuance.Issuer != "le" || c.Issuance.Pair != c.Issuance.Epoch {
		t.Errorf("%+v %+v", c, c.Issuance)
	}
	changes := 0
	for range l.view.ChangesAfter(0) {
		changes++
	}
	if changes != 2 {
		t.Errorf("the history has %d changes, want those of the operator, 2", changes)
	}

	l.must(parse(t, `patch certificate shop {"names":["shop.example"]}`))
	c = l.certificate("shop")
	if c.PrivateKey != "lb1.0000000a.KEY1" || !c.Issuance.Due.IsZero() || c.Issuance.Issuer != "le" {
		t.Errorf("other names: the certificate in force has to stay, and to be looked at: %+v %+v", c, c.Issuance)
	}
	l.must(parse(t, `patch certificate shop {"names":["shop.example","a.example"]}`))
	l.give("shop", l.certificate("shop").Issuance.Epoch, 3, at.Add(3*time.Hour))
	l.must(parse(t, `put certificate shop {"issuers":["le"],"names":["shop.example","a.example"],`+pemOnly+`,"private_key":"`+oldKey1+`"}`)) // restores the old certificate, as an undo would
	if c = l.certificate("shop"); c.PrivateKey != "lb1.0000000a.KEY3" {
		t.Errorf("an older certificate is in force again: %+v", c)
	}
	due := c.Issuance.Due
	l.do(Command{Type: TypeReseal, Reseal: []Reseal{{"lb1.0000000a.KEY3", newKey1}}})
	if c = l.certificate("shop"); c.PrivateKey != newKey1 || !c.Issuance.Due.Equal(due) {
		t.Errorf("sealed with another key: %+v %+v", c, c.Issuance)
	}
	if d := cmp.Diff(c, restored(t, l.view).Get(KindCertificate, "shop")); d != "" {
		t.Error("after a snapshot:", d)
	}
	l.must(parse(t, `patch certificate shop {"names":null,"issuers":null}`))
	if c = l.certificate("shop"); c.Issuance != nil || c.PrivateKey != newKey1 || !c.Until.IsZero() {
		t.Errorf("without issuers: %+v", c)
	}
}

// A restore that keeps certificates also keeps their issuers.
func TestRestore_keepsIssuers(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	l.must(parse(t, `put issuer le {"directory":"letsencrypt"}`), parse(t, `put certificate x {"issuers":["le"],"names":["a.example"]}`))
	r, err := NewRestoration(func(func(Spec) bool) {})
	if err != nil {
		t.Fatal(err)
	}
	r.Keep = []Kind{KindCertificate}
	if res := l.do(Command{Type: TypeRestore, Restore: r}); res.Refusal != nil {
		t.Fatal(res.Refusal)
	}
	if _, ok := l.view.Issuer("le"); !ok {
		t.Error("the issuer is gone")
	}
}

func TestGolden_issuance(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	l.must(parse(t, `put issuer le {"directory":"letsencrypt"}`), parse(t, `put certificate x {"issuers":["le"],"names":["a.example"]}`))
	c := Command{Type: TypeStates, Actor: "acme@n1", At: at, Accounts: []AccountChange{{"le", oldKey1}}, Certificates: []IssuanceChange{{
		ID: "x", Was: 1, IssuanceState: IssuanceState{
			Due: at.Add(time.Hour), Issuer: "le", Tries: 1, Error: "no", Refusals: []Refused{{"le", at, at.Add(time.Hour)}},
			Order: &Order{Issuer: "le", URL: "https://ca/1", PrivateKey: oldKey2, Step: "waiting", Challenge: ChallengeHTTP, Tokens: []OrderToken{{"a.example", "t", "t.k"}}},
		},
		Certificate: "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----", PrivateKey: oldKey1, Until: at.Add(2 * time.Hour),
	}}}
	b, err := Encode(c)
	if err != nil || Requires(b) != 4 {
		t.Fatalf("protocol %d, %v, want 4", Requires(b), err)
	}
	golden(t, "v4/issuance-command.bin", b)
	l.do(c)
	var snap bytes.Buffer
	if err := WriteSnapshot(&snap, l.view); err != nil {
		t.Fatal(err)
	}
	golden(t, "v4/issuance-snapshot.jsonl", snap.Bytes())
}
