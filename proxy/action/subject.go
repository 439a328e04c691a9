package action

import (
	"encoding/asn1"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// attributeNames maps object identifiers to the attribute names used in a certificate subject. The names follow
// OpenSSL, except for three that crypto/x509/pkix writes in upper case. The map is read-only.
var attributeNames = map[string]string{
	"2.5.4.3":                    "CN",
	"2.5.4.4":                    "SN",
	"2.5.4.5":                    "SERIALNUMBER",
	"2.5.4.6":                    "C",
	"2.5.4.7":                    "L",
	"2.5.4.8":                    "ST",
	"2.5.4.9":                    "STREET",
	"2.5.4.10":                   "O",
	"2.5.4.11":                   "OU",
	"2.5.4.12":                   "title",
	"2.5.4.13":                   "description",
	"2.5.4.15":                   "businessCategory",
	"2.5.4.17":                   "POSTALCODE",
	"2.5.4.41":                   "name",
	"2.5.4.42":                   "GN",
	"2.5.4.43":                   "initials",
	"2.5.4.44":                   "generationQualifier",
	"2.5.4.46":                   "dnQualifier",
	"2.5.4.65":                   "pseudonym",
	"2.5.4.97":                   "organizationIdentifier",
	"0.9.2342.19200300.100.1.1":  "UID",
	"0.9.2342.19200300.100.1.25": "DC",
	"1.2.840.113549.1.9.1":       "emailAddress",
}

// attributeSET is a relative distinguished name. A type name that ends in "SET" makes encoding/asn1 treat it as an
// ASN.1 SET.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// formatSubject returns a DER-encoded name in the form of RFC 4514, or "" if it is malformed.
//
// The String method of pkix.Name cannot identify a client: it reorders attributes and drops all common names but one.
func formatSubject(der []byte) string {
	var rdns []attributeSET
	if rest, err := asn1.Unmarshal(der, &rdns); err != nil || len(rest) > 0 {
		return ""
	}
	var parts []string
	for _, rdn := range slices.Backward(rdns) {
		var attributes []string
		for _, a := range slices.Backward(rdn) { // RFC 4514 allows any attribute order, so use the same order as OpenSSL
			attributes = append(attributes, formatAttribute(a.Type.String(), a.Value))
		}
		parts = append(parts, strings.Join(attributes, "+"))
	}
	subject := strings.Join(parts, ",")
	if s, ok := strings.CutSuffix(subject, " "); ok {
		return s + "20" // write a trailing "\ " as "\20", because a header value cannot end with a space
	}
	return subject
}

// formatAttribute returns TYPE=VALUE. Unknown types and values that are not text are written in hexadecimal (RFC 4514 §2.4).
func formatAttribute(oid string, value asn1.RawValue) string {
	name, known := attributeNames[oid]
	if !known {
		name = oid
	} else if s, ok := decodeString(value); ok {
		return name + "=" + escapeAttribute(s)
	}
	return name + "=#" + hex.EncodeToString(value.FullBytes)
}

// decodeString converts an ASN.1 string to UTF-8. It reports false if that would lose information.
func decodeString(v asn1.RawValue) (string, bool) {
	if v.Class != asn1.ClassUniversal || v.IsCompound {
		return "", false
	}
	var runes []rune
	switch v.Tag {
	case asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagIA5String, asn1.TagNumericString:
		return string(v.Bytes), utf8.Valid(v.Bytes)
	case asn1.TagT61String: // in practice, T61 strings contain Latin-1 text
		for _, b := range v.Bytes {
			runes = append(runes, rune(b))
		}
	case asn1.TagBMPString:
		for pair := range slices.Chunk(v.Bytes, 2) {
			if len(pair) < 2 || !utf8.ValidRune(rune(binary.BigEndian.Uint16(pair))) {
				return "", false
			}
			runes = append(runes, rune(binary.BigEndian.Uint16(pair)))
		}
	default:
		return "", false
	}
	return string(runes), true
}

// escapeAttribute escapes the characters listed in RFC 4514 §2.4, and control characters, which a header cannot contain.
func escapeAttribute(s string) string {
	var b strings.Builder
	for i, c := range []byte(s) {
		switch {
		case c < ' ' || c == 0x7f:
			fmt.Fprintf(&b, `\%02X`, c)
			continue
		case strings.IndexByte(`"+,;<>\`, c) >= 0, i == 0 && (c == ' ' || c == '#'), i == len(s)-1 && c == ' ':
			b.WriteByte('\\')
		}
		b.WriteByte(c)
	}
	return b.String()
}
