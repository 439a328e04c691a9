package httpapi

import (
	"bytes"
	"encoding/json"
	"strings"

	"golang.org/x/net/idna"

	"github.com/lbnode/lbnode/state"
)

// People type bücher.example. DNS, certificates and browsers say xn--bcher-kva.example (RFC 5890), and so does the state.

// hostFields are those of each kind that hold names of hosts, or lists of them, as paths.
func hostFields(k state.Kind) [][]string {
	switch k {
	case state.KindRoute:
		return [][]string{{"match", "host"}, {"rewrite", "host"}, {"redirect", "host"}}
	case state.KindFrontend:
		return [][]string{{"hosts"}}
	case state.KindCertificate:
		return [][]string{{"hosts"}, {"names"}}
	case state.KindBackend:
		return [][]string{{"address"}}
	case state.KindPool:
		return [][]string{{"health", "host"}, {"tls", "server_name"}}
	}
	return nil
}

// asciiHosts puts the names of hosts in an object into that form. What is no such name stays as it is, for others to refuse.
func asciiHosts(k state.Kind, raw json.RawMessage) json.RawMessage {
	if isASCII(raw) && !bytes.Contains(raw, []byte(`\u`)) {
		return raw
	}
	for _, path := range hostFields(k) {
		raw = rewritten(raw, path)
	}
	return raw
}

// rewritten is a value with the texts at a path in ASCII; the same one if nothing changes.
func rewritten(raw json.RawMessage, path []string) json.RawMessage {
	if len(path) > 0 {
		var doc map[string]json.RawMessage
		if json.Unmarshal(raw, &doc) != nil || doc[path[0]] == nil {
			return raw
		}
		next := rewritten(doc[path[0]], path[1:])
		if string(next) == string(doc[path[0]]) {
			return raw
		}
		doc[path[0]] = next
		return encoded(doc, raw)
	}
	var text string
	if json.Unmarshal(raw, &text) == nil {
		if ascii := asciiAddress(text); ascii != text {
			return quote(ascii)
		}
		return raw
	}
	var list []string
	if json.Unmarshal(raw, &list) != nil {
		return raw
	}
	changed := false
	for i, text := range list {
		list[i] = asciiAddress(text)
		changed = changed || list[i] != text
	}
	if !changed {
		return raw
	}
	return encoded(list, raw)
}

func encoded(v any, otherwise json.RawMessage) json.RawMessage {
	out, err := json.Marshal(v)
	if err != nil { // what was just decoded encodes
		return otherwise
	}
	return out
}

// asciiAddress is a name, *.name, name:port or URL with its host in ASCII.
func asciiAddress(s string) string {
	if isASCII(s) {
		return s
	}
	before, rest := "", s
	if i := strings.Index(s, "://"); i >= 0 {
		before, rest = s[:i+3], s[i+3:]
	}
	if strings.HasPrefix(rest, "*.") {
		before, rest = before+"*.", rest[2:]
	}
	host, after := rest, ""
	if i := strings.IndexAny(rest, ":/?#"); i >= 0 {
		host, after = rest[:i], rest[i:]
	}
	ascii, err := idna.Lookup.ToASCII(strings.TrimSpace(host))
	if err != nil {
		return s
	}
	return before + ascii + after
}

func isASCII[T ~string | ~[]byte](s T) bool {
	for i := range len(s) {
		if s[i] >= 0x80 {
			return false
		}
	}
	return true
}
