// Package certname formats the subject or issuer of a certificate as all releases have done.
package certname

import (
	"crypto/x509/pkix"
	"slices"
)

// encoded is a string that package pkix does not recognize as one, and therefore writes in hexadecimal.
type encoded string

// Format is like the String method of a parsed name, but writes uncommon attributes, such as an email address, as
// OID=#hex. String did so before Go 1.27, and backends identify their users by this text.
func Format(name pkix.Name) string {
	name.Names = slices.Clone(name.Names)
	for i, attribute := range name.Names {
		if s, ok := attribute.Value.(string); ok {
			name.Names[i].Value = encoded(s)
		}
	}
	return name.String()
}
