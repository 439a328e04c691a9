package manifest

import (
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"
)

// secretFields names the fields that hold secrets.
var secretFields = []string{"account_key", "authorization", "client_secret", "hmac_key", "private_key", "secret", "secrets", "session_key", "url"}

// onlyReference matches a text that is nothing but ${NAME}, or a shell's form of it.
var onlyReference = regexp.MustCompile(`^\s*\$\{([A-Za-z_]\w*)[^{}]*\}\s*$`)

// checkSecret warns about a secret whose variable was not filled in.
func (l literal) checkSecret(n *yaml.Node) {
	isSecret := l.keys[0] == "secrets" || slices.Contains(secretFields, l.key(0))
	if !isSecret {
		return
	}
	found := onlyReference.FindStringSubmatch(n.Value)
	if found == nil {
		return
	}
	fix := "for the variable's value, write !env " + found[1] + " and use `lbctl apply -f FILE`"
	if l.filled[n].tag != "" {
		fix = "put the secret itself into the variable or the file"
	}
	l.doc.warn(n, "%s is the literal text ${%s}, which is easy to guess; %s", l.key(0), found[1], fix)
}

// Header is an HTTP header whose value comes from a variable or a file, and may therefore be a secret.
type Header struct{ Name, Value string }

// FilledHeaders returns the headers whose values come from variables or files.
func (m *Manifest) FilledHeaders() []Header { return m.headers }

// IsHeader reports whether the keys that lead to a value end with the name of an HTTP header.
func IsHeader(keys []string) bool {
	return keyAt(keys, 1) == "headers" || isHeaderTemplate(keys)
}

// isHeaderTemplate is like [IsHeader] for the headers whose values can have placeholders.
func isHeaderTemplate(keys []string) bool {
	field := keyAt(keys, 1)
	if field == "set" || field == "add" {
		field = keyAt(keys, 2)
	} else if keyAt(keys, 0) == "remove" {
		return false
	}
	return field == "request_headers" || field == "response_headers"
}

// checkHeader records a header whose value was filled in, and warns once per document that the value is not protected.
func (l literal) checkHeader(n *yaml.Node) {
	from, isFilled := l.filled[n]
	if !isFilled || !IsHeader(l.keys) {
		return
	}
	name := l.key(0)
	if !slices.ContainsFunc(l.doc.headers, func(h Header) bool { return h.Name == name }) {
		l.doc.warn(n, "the value of the header %s is not stored as a secret, so the history, exports and all viewers will see it", name)
	}
	l.doc.headers = append(l.doc.headers, Header{name, n.Value})
	if from.addsBrace && isHeaderTemplate(l.keys) {
		l.doc.warn(n, "the value of the header %s has a {, so it is not sent as it is; in the variable or the file, write {{ for each literal {", name)
	}
}
