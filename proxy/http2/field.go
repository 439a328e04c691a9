package http2

import "github.com/lbnode/lbnode/proxy/http1"

// kind classifies a header field for the translation to HTTP/1.1.
type kind uint8

const (
	kindPlain     kind = iota // forwarded unchanged
	kindMalformed             // makes the message malformed (RFC 9113 §8.1.1)
	kindHost
	kindCookie
	kindLength
	kindTE
	kindPriority
	kindMethod // this and the following kinds are pseudo-headers
	kindScheme
	kindPath
	kindAuthority
	kindProtocol
	kindStatus // valid only in responses
)

// classify validates a header field and returns its kind. A field is malformed if it cannot be written safely in
// HTTP/1.1, or if it is connection-specific (RFC 9113 §8.2).
func classify(name, value []byte) kind {
	if len(name) == 0 {
		return kindMalformed
	}
	if name[0] == ':' {
		return classifyPseudo(name, value)
	}
	for _, c := range name {
		if !validInName[c] {
			return kindMalformed
		}
	}
	if !http1.ValidValue(value) {
		return kindMalformed
	}
	switch id := http1.Identify(name); id {
	case http1.Connection, http1.KeepAlive, http1.ProxyConnection, http1.TransferEncoding, http1.Upgrade:
		return kindMalformed // connection-specific headers are forbidden, even if spelled with underscores
	case http1.TE:
		if string(value) != "trailers" {
			return kindMalformed
		}
		return kindTE
	case http1.Host:
		return kindHost
	case http1.Cookie:
		return kindCookie
	case http1.ContentLength:
		return kindLength
	}
	if string(name) == "priority" {
		return kindPriority
	}
	return kindPlain
}

// validInName holds the bytes that an HTTP/2 header name may contain: token characters other than uppercase letters
// (RFC 9113 §8.2.1).
var validInName = func() (valid [256]bool) {
	for c := range valid {
		valid[c] = http1.ValidName([]byte{byte(c)}) && (c < 'A' || c > 'Z')
	}
	return valid
}()

// classifyPseudo is like classify, but for pseudo-headers. It only rules out spaces and control characters, which could
// change the structure of the request line. Package http1 validates that line later.
func classifyPseudo(name, value []byte) kind {
	for _, c := range value {
		if c <= ' ' || c == 0x7f {
			return kindMalformed
		}
	}
	switch string(name) {
	case ":method":
		if !http1.ValidName(value) {
			return kindMalformed
		}
		return kindMethod
	case ":scheme":
		return kindScheme
	case ":path":
		return kindPath
	case ":authority":
		return kindAuthority
	case ":protocol":
		return kindProtocol
	case ":status":
		if len(value) == 3 && value[0]-'1' < 5 && value[1]-'0' < 10 && value[2]-'0' < 10 {
			return kindStatus
		}
	}
	return kindMalformed
}
