// Package certparse parses the certificates that lbnode presents, and accepts what all releases have accepted.
//
// Since Go 1.27, crypto/x509 rejects a certificate that has an IPv4-mapped address such as ::ffff:192.0.2.1 among its
// names. Browsers and OpenSSL accept it, so a site with such a certificate must keep working.
package certparse

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"net"
)

const (
	// mappedAddress begins a name that is an IPv4-mapped address: the tag of iPAddress, its length, and the prefix ::ffff.
	mappedAddress = "\x87\x10\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\xff\xff"
	// ignoredName has the same length, and the tag of registeredID, which crypto/x509 skips.
	ignoredName = "\x88\x10\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\xff\xff"

	tagIPAddress = 7
)

var oidSubjectAltName = asn1.ObjectIdentifier{2, 5, 29, 17}

// hideMapped returns a copy of a certificate in which crypto/x509 sees no IPv4-mapped address.
func hideMapped(der []byte) []byte {
	return bytes.ReplaceAll(der, []byte(mappedAddress), []byte(ignoredName))
}

// Certificate is like [x509.ParseCertificate].
func Certificate(der []byte) (*x509.Certificate, error) {
	cert, err := x509.ParseCertificate(der)
	if err == nil || !bytes.Contains(der, []byte(mappedAddress)) {
		return cert, err
	}
	buf := hideMapped(der)
	cert, err = x509.ParseCertificate(buf)
	if err != nil {
		return nil, err
	}
	// The raw fields and the extensions of cert point into buf, so this restores the bytes that were signed.
	copy(buf, der)
	cert.IPAddresses, err = addresses(cert)
	if err != nil {
		return nil, err
	}
	return cert, nil
}

// addresses returns all IP addresses among the names of a certificate.
func addresses(cert *x509.Certificate) ([]net.IP, error) {
	var ips []net.IP
	for _, ext := range cert.Extensions {
		if !ext.Id.Equal(oidSubjectAltName) {
			continue
		}
		var names []asn1.RawValue
		if _, err := asn1.Unmarshal(ext.Value, &names); err != nil {
			return nil, err
		}
		for _, name := range names {
			if name.Class == asn1.ClassContextSpecific && name.Tag == tagIPAddress && !name.IsCompound {
				ips = append(ips, name.Bytes)
			}
		}
	}
	return ips, nil
}

// Certificates is like [x509.ParseCertificates].
func Certificates(der []byte) ([]*x509.Certificate, error) {
	var certs []*x509.Certificate
	for len(der) > 0 {
		var first asn1.RawValue
		rest, err := asn1.Unmarshal(der, &first)
		if err != nil {
			return nil, err
		}
		cert, err := Certificate(first.FullBytes)
		if err != nil {
			return nil, err
		}
		certs = append(certs, cert)
		der = rest
	}
	return certs, nil
}

// KeyPair is like [tls.X509KeyPair].
func KeyPair(chain, key []byte) (tls.Certificate, error) {
	leaf, rest := pem.Decode(chain)
	for leaf != nil && leaf.Type != "CERTIFICATE" {
		leaf, rest = pem.Decode(rest)
	}
	if leaf == nil || !bytes.Contains(leaf.Bytes, []byte(mappedAddress)) {
		return tls.X509KeyPair(chain, key)
	}
	hidden := pem.EncodeToMemory(&pem.Block{Type: leaf.Type, Bytes: hideMapped(leaf.Bytes)})
	pair, err := tls.X509KeyPair(append(hidden, rest...), key)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair.Certificate[0] = leaf.Bytes
	pair.Leaf, err = Certificate(leaf.Bytes)
	if err != nil {
		return tls.Certificate{}, err
	}
	return pair, nil
}
