package certname

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"
)

// The expected texts are those of pkix.Name.String in Go 1.26.
func TestFormat(t *testing.T) {
	t.Parallel()
	var (
		commonName = asn1.ObjectIdentifier{2, 5, 4, 3}
		givenName  = asn1.ObjectIdentifier{2, 5, 4, 42}
		email      = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}
		domain     = asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}
	)
	for _, tc := range []struct {
		oid         asn1.ObjectIdentifier
		value, want string
	}{
		{email, "k@x.org", "CN=kim,1.2.840.113549.1.9.1=#0c076b40782e6f7267"},
		{domain, "corp", "CN=kim,0.9.2342.19200300.100.1.25=#1304636f7270"},
		{givenName, "Jü\r\n", "CN=kim,2.5.4.42=#0c054ac3bc0d0a"},
		{commonName, "a,b", `CN=a\,b`},
	} {
		var name pkix.Name
		name.FillFromRDNSequence(&pkix.RDNSequence{{{Type: commonName, Value: "kim"}}, {{Type: tc.oid, Value: tc.value}}})
		if got := Format(name); got != tc.want {
			t.Errorf("Format = %q, want %q", got, tc.want)
		}
		if _, ok := name.Names[1].Value.(string); !ok {
			t.Errorf("Format changed the name's attribute to %#v", name.Names[1].Value)
		}
	}
}
