package document

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/state"
)

// Users may type internationalized host names such as bücher.example. The state stores their ASCII form,
// xn--bcher-kva.example (RFC 5890), as DNS, certificates and browsers do.

// hostFields returns the JSON paths of a kind's fields that hold a host name or a list of host names.
func hostFields(k state.Kind) [][]string {
	switch k {
	case state.KindRoute:
		return [][]string{{"match", "host"}, {"rewrite", "host"}, {"redirect", "host"}}
	case state.KindFrontend:
		return [][]string{{"hosts"}}
	case state.KindCertificate:
		return [][]string{{"hosts"}, {"names"}}
	case state.KindStream:
		return [][]string{{"sni"}}
	case state.KindBackend:
		return [][]string{{"address"}}
	case state.KindPool:
		return [][]string{{"health", "host"}, {"tls", "server_name"}}
	}
	return nil
}

// asciiHosts converts the host names in a JSON object to ASCII. It leaves invalid names unchanged for validation to
// reject. It also removes tcp:// or udp:// from a backend's address.
func asciiHosts(k state.Kind, raw json.RawMessage) json.RawMessage {
	raw = plainBackendAddress(k, raw)
	if isASCII(raw) && !bytes.Contains(raw, []byte(`\u`)) {
		return raw
	}
	for _, path := range hostFields(k) {
		raw = asciiAt(raw, path)
	}
	return raw
}

// asciiAt converts the string or string list at path to ASCII. It returns raw itself if nothing changes.
func asciiAt(raw json.RawMessage, path []string) json.RawMessage {
	if len(path) > 0 {
		var doc map[string]json.RawMessage
		if json.Unmarshal(raw, &doc) != nil || doc[path[0]] == nil {
			return raw
		}
		next := asciiAt(doc[path[0]], path[1:])
		if string(next) == string(doc[path[0]]) {
			return raw
		}
		doc[path[0]] = next
		return MarshalOr(doc, raw)
	}
	var text string
	if json.Unmarshal(raw, &text) == nil {
		if ascii := hostname.ToASCII(text); ascii != text {
			return Quote(ascii)
		}
		return raw
	}
	var list []string
	if json.Unmarshal(raw, &list) != nil {
		return raw
	}
	changed := false
	for i, text := range list {
		list[i] = hostname.ToASCII(text)
		changed = changed || list[i] != text
	}
	if !changed {
		return raw
	}
	return MarshalOr(list, raw)
}

// MarshalOr encodes v as JSON, or returns otherwise if that fails.
func MarshalOr(v any, otherwise json.RawMessage) json.RawMessage {
	out, err := json.Marshal(v)
	if err != nil { // cannot happen for a value that was just decoded
		return otherwise
	}
	return out
}

func isASCII[T ~string | ~[]byte](s T) bool {
	for i := range len(s) {
		if s[i] >= 0x80 {
			return false
		}
	}
	return true
}

// WithoutTransport removes tcp:// or udp:// from the front of an address. The stream determines the transport, so one
// backend can serve both, as a name server does.
func WithoutTransport(address string) string {
	scheme, rest, _ := strings.Cut(strings.TrimSpace(address), "://")
	if scheme = strings.ToLower(scheme); rest != "" && (scheme == "tcp" || scheme == "udp") {
		return strings.TrimSuffix(rest, "/")
	}
	return address
}

// plainBackendAddress applies withoutTransport to the address in a backend's JSON. It returns other JSON unchanged.
func plainBackendAddress(k state.Kind, raw json.RawMessage) json.RawMessage {
	if k != state.KindBackend || !MayContain(bytes.ToLower(raw), "p:") {
		return raw
	}
	var doc map[string]json.RawMessage
	var address string
	if json.Unmarshal(raw, &doc) != nil || json.Unmarshal(doc["address"], &address) != nil || WithoutTransport(address) == address {
		return raw
	}
	doc["address"] = Quote(WithoutTransport(address))
	return MarshalOr(doc, raw)
}
