package manifest

import (
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// addressFields names the lists of addresses. Other lists are never split, because an entry such as the group
// "cn=staff,dc=example" would then admit other users.
var addressFields = []string{"addresses", "allow", "backends", "clients", "deny", "trusted_clients", "trusted_proxies"}

// comment matches a comment in a line of addresses.
var comment = regexp.MustCompile(`(^|\s)[#;].*`)

// entries returns the entries that a scalar stands for in the list of type typ, or nil if it is an ordinary value.
func (l literal) entries(n *yaml.Node, typ reflect.Type) []*yaml.Node {
	from, isFilled := l.filled[n]
	if !isFilled || typ == nil || n.Value == "" {
		return nil
	}
	isList := typ.Kind() == reflect.Slice
	isSiteOrPath := hasField(typ, "backends")
	switch {
	case isSiteOrPath, isList && slices.Contains(addressFields, l.key(0)):
		return l.addresses(n, from)
	case isList && hasField(typ.Elem(), "password_hash"):
		return l.users(n)
	}
	return nil
}

// spliced returns the elements of a list of type typ, with each variable or file replaced by its entries.
func (l literal) spliced(elements []*yaml.Node, typ reflect.Type) []*yaml.Node {
	out := make([]*yaml.Node, 0, len(elements))
	for _, n := range elements {
		if entries := l.entries(resolve(n), typ); entries != nil {
			out = append(out, entries...)
		} else {
			out = append(out, n)
		}
	}
	return out
}

// addresses splits a value into addresses. A line of a file is not split, because its second column may be a netmask.
func (l literal) addresses(n *yaml.Node, from filling) (out []*yaml.Node) {
	for line := range strings.Lines(n.Value) {
		line = strings.TrimSpace(comment.ReplaceAllString(line, ""))
		if line == "" {
			continue
		}
		if from.file != "" {
			out = append(out, textNode(n.Line, line))
			continue
		}
		for address := range strings.FieldsSeq(strings.ReplaceAll(line, ",", " ")) {
			out = append(out, textNode(n.Line, address))
		}
	}
	if out == nil { // an empty allow list would admit every client
		l.doc.fail(n, "the value for %s contains no address; add one, or remove the field", l.key(0))
	}
	return out
}

// users reads the text of an htpasswd file. The API validates the names and the hashes.
func (l literal) users(n *yaml.Node) (out []*yaml.Node) {
	for i, line := range strings.Split(n.Value, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		name, rest, _ := strings.Cut(line, ":")
		hash, _, _ := strings.Cut(rest, ":") // a third field is a comment
		if hash == "" {                      // the user would keep the stored password
			l.doc.fail(n, "line %d of the value for users is not NAME:HASH; create it with `lbctl hash NAME` or htpasswd -B", i+1)
			return nil
		}
		user := mappingNode(n.Line)
		setMember(user, "name", textNode(n.Line, name))
		setMember(user, "password_hash", textNode(n.Line, hash))
		out = append(out, user)
	}
	if out == nil {
		l.doc.fail(n, "the value for users contains no user; add a line from `lbctl hash NAME` or htpasswd -B")
	}
	return out
}

// isLoginRule reports whether a scalar is the only entry of a login's groups, emails or domains. Text with a comma could
// be one entry or several, so it must be written as a list.
func (l literal) isLoginRule(n *yaml.Node, typ reflect.Type) bool {
	isOneValue := n.Kind == yaml.ScalarNode && n.ShortTag() != "!!null" && !strings.Contains(n.Value, ",")
	return l.key(1) == "login" && typ == reflect.TypeFor[[]string]() && isOneValue
}
