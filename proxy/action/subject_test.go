package action

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

// rdn returns a relative distinguished name with one attribute.
func rdn(tag int, value string, oid ...int) pkix.RelativeDistinguishedNameSET {
	return pkix.RelativeDistinguishedNameSET{{Type: oid, Value: asn1.RawValue{Tag: tag, Bytes: []byte(value)}}}
}

func clientCert(t *testing.T, subject pkix.RDNSequence, dnsNames ...string) *Cert {
	t.Helper()
	raw, err := asn1.Marshal(subject)
	if err != nil {
		t.Fatal(err)
	}
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), RawSubject: raw, DNSNames: dnsNames}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &Cert{leaf: leaf}
}

type subjectCase struct {
	subject pkix.RDNSequence
	want    string
}

// opensslSubjects returns test cases for which formatSubject and OpenSSL must produce the same text.
func opensslSubjects() []subjectCase {
	attr := func(n int) func(string) pkix.RelativeDistinguishedNameSET {
		return func(v string) pkix.RelativeDistinguishedNameSET { return rdn(asn1.TagUTF8String, v, 2, 5, 4, n) }
	}
	cn, c, o, ou := attr(3), attr(6), attr(10), attr(11)
	return []subjectCase{
		{pkix.RDNSequence{c("DE"), o("Org"), cn("kim")}, "CN=kim,O=Org,C=DE"},
		{pkix.RDNSequence{cn("kim"), o("Org"), c("DE")}, "C=DE,O=Org,CN=kim"},
		{pkix.RDNSequence{o("Org"), cn("Guests"), cn("kim")}, "CN=kim,CN=Guests,O=Org"},
		{pkix.RDNSequence{o("Org"), cn("Admins"), cn("kim")}, "CN=kim,CN=Admins,O=Org"},
		{pkix.RDNSequence{ou("Europe"), ou("Sales")}, "OU=Sales,OU=Europe"},
		{pkix.RDNSequence{slices.Concat(ou("Europe"), ou("Sales"))}, "OU=Europe+OU=Sales"},
		{pkix.RDNSequence{cn("kim,O=Org")}, `CN=kim\,O=Org`},
		{pkix.RDNSequence{cn(`#a#+"\<>;`), o(" a b ")}, `O=\ a b\ ,CN=\#a#\+\"\\\<\>\;`},
		{pkix.RDNSequence{cn("kim\x00\r\n\x7f")}, `CN=kim\00\0D\0A\7F`},
		{pkix.RDNSequence{cn("Jürgen")}, "CN=Jürgen"},
		{pkix.RDNSequence{rdn(asn1.TagT61String, "J\xfcrgen", 2, 5, 4, 3)}, "CN=Jürgen"},
		{pkix.RDNSequence{rdn(asn1.TagBMPString, "\x00J\x00\xfc", 2, 5, 4, 3)}, "CN=Jü"},
		{pkix.RDNSequence{rdn(asn1.TagIA5String, "corp", 0, 9, 2342, 19200300, 100, 1, 25), rdn(asn1.TagUTF8String, "kim", 0, 9, 2342, 19200300, 100, 1, 1)}, "UID=kim,DC=corp"},
		{pkix.RDNSequence{rdn(asn1.TagIA5String, "kim@example.org", 1, 2, 840, 113549, 1, 9, 1)}, "emailAddress=kim@example.org"},
		{pkix.RDNSequence{attr(4)("Doe"), attr(42)("Kim"), attr(12)("Dr")}, "title=Dr,GN=Kim,SN=Doe"},
		{pkix.RDNSequence{rdn(asn1.TagPrintableString, "ab", 1, 2, 3, 4)}, "1.2.3.4=#13026162"},
	}
}

func TestCert_subject(t *testing.T) {
	t.Parallel()
	for _, tc := range append(opensslSubjects(),
		subjectCase{pkix.RDNSequence{rdn(asn1.TagUTF8String, "kim ", 2, 5, 4, 3)}, `CN=kim\20`},
		subjectCase{pkix.RDNSequence{rdn(asn1.TagPrintableString, "7", 2, 5, 4, 5)}, "SERIALNUMBER=7"},
		subjectCase{pkix.RDNSequence{rdn(asn1.TagBMPString, "\x00a\x00\x00", 2, 5, 4, 3)}, `CN=a\00`},
		subjectCase{pkix.RDNSequence{}, ""},
	) {
		if got := clientCert(t, tc.subject).expand(state.VarCertSubject); got != tc.want || !http1.ValidValue(got) {
			t.Errorf("subject = %q, want the header value %q", got, tc.want)
		}
	}
}

func TestCert_subjectMatchesOpenSSL(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "openssl")
	for _, tc := range opensslSubjects() {
		cert := clientCert(t, tc.subject)
		cmd := exec.CommandContext(t.Context(), "openssl", "x509", "-inform", "DER", "-noout", "-subject", "-nameopt", "RFC2253,-esc_msb")
		cmd.Stdin = bytes.NewReader(cert.leaf.Raw)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("openssl: %v: %s", err, out)
		}
		want := strings.TrimSpace(strings.TrimPrefix(string(out), "subject="))
		if got := cert.expand(state.VarCertSubject); got != want {
			t.Errorf("subject = %q, OpenSSL prints %q", got, want)
		}
	}
}

func TestCert_dnsNameWithComma(t *testing.T) {
	t.Parallel()
	if got := clientCert(t, nil, "a.example", "b.example,admin.example", "c.example").expand(state.VarCertDNS); got != "a.example,c.example" {
		t.Errorf("DNS names = %q, want the two valid names", got)
	}
}

func TestCert_legacySubject(t *testing.T) {
	t.Parallel()
	cert := clientCert(t, pkix.RDNSequence{rdn(asn1.TagUTF8String, "kim", 2, 5, 4, 3), rdn(asn1.TagUTF8String, "Org", 2, 5, 4, 10)})
	const want = "O=Org,CN=kim was CN=kim,O=Org"
	if got := compileTemplate("{tls_client_subject} was {tls_client_subject_legacy}").expand(&Vars{Cert: cert}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCert_legacySubjectWithEmail(t *testing.T) {
	t.Parallel()
	cert := clientCert(t, pkix.RDNSequence{rdn(asn1.TagUTF8String, "kim", 2, 5, 4, 3), rdn(asn1.TagIA5String, "k@x.org", 1, 2, 840, 113549, 1, 9, 1)})
	const want = "CN=kim,1.2.840.113549.1.9.1=#0c076b40782e6f7267"
	if got := cert.expand(state.VarCertSubjectLegacy); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
