package manifest

import (
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// literal adjusts YAML's implicit typing to match the schema. In string fields, values such as 2026-01-15, 1.10 and
// 0755 stay strings. Numbers with leading zeros are decimal, not octal. The seen map avoids revisiting an anchor for
// each alias.
type literal struct {
	seen   map[*yaml.Node]bool
	filled map[*yaml.Node]filling // the scalars that hold the text of a variable or a file
	doc    *document
	keys   []string // the keys that lead to the current value
}

// below returns the walker for the member of the current value that has the given key.
func (l literal) below(key string) literal {
	l.keys = append(slices.Clip(l.keys), key)
	return l
}

// key returns the key of the current value for 0, that of its parent for 1, and so on.
func (l literal) key(up int) string { return keyAt(l.keys, up) }

// keyAt returns a key by its distance from the last one, or "" if there are too few.
func keyAt(keys []string, up int) string {
	if up >= len(keys) {
		return ""
	}
	return keys[len(keys)-1-up]
}

// sections walks a document and records the positions of its sections.
func (l literal) sections(doc *yaml.Node, schema Schema) {
	for i := 0; i+1 < len(doc.Content); i += 2 {
		key, value := doc.Content[i], resolve(doc.Content[i+1])
		typ := schema[key.Value]
		l.doc.keys[key.Value] = i
		l.name(key)
		if isExtension(key.Value) { // its anchors are adjusted where they are used
			continue
		}
		if typ != nil && typ.Kind() == reflect.Map && value.Kind == yaml.MappingNode {
			l.doc.mappings[key.Value] = value
		}
		if value.Kind != yaml.SequenceNode {
			l.below(key.Value).value(&doc.Content[i+1], typ)
			continue
		}
		for j := range value.Content {
			l.below(key.Value).value(&value.Content[j], typ)
		}
	}
}

// isExtension reports whether a top-level key only holds anchors, as in a Compose file.
func isExtension(key string) bool { return strings.HasPrefix(key, "x-") }

func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// name forces a mapping key to be a string.
func (l literal) name(key *yaml.Node) {
	if key.Kind == yaml.ScalarNode && key.ShortTag() != "!!merge" {
		key.Tag = "!!str"
	}
}

// value adjusts the scalars in a YAML node to match typ, the Go type that the node will be decoded into. typ is nil if
// it is unknown.
func (l literal) value(at **yaml.Node, typ reflect.Type) {
	typ = indirect(typ)
	n := resolve(*at)
	if n.Kind == yaml.ScalarNode {
		l.checkSecret(n)
		l.checkHeader(n)
		from, filled := l.filled[n]
		if n != *at || filled { // copy an aliased scalar, because other aliases may need a different type
			c := *n
			c.Anchor = ""
			n, *at = &c, &c
		}
		if filled {
			l.filled[n] = from
		}
		if filled && fits(strings.TrimSpace(n.Value), typ) {
			n.Value = strings.TrimSpace(n.Value)
			n.Style = 0
			n.Tag = ""
		}
		scalar(n, typ)
		return
	}
	if l.seen[n] {
		return
	}
	l.seen[n] = true
	if n.Kind == yaml.SequenceNode {
		var elem reflect.Type
		if typ != nil && typ.Kind() == reflect.Slice {
			elem = typ.Elem()
		}
		n.Content = l.spliced(n.Content, typ)
		for i := range n.Content {
			l.value(&n.Content[i], elem)
		}
		return
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		l.name(key)
		if key.ShortTag() == "!!merge" { // a merge key: <<: *defaults, or a list of aliases
			if merged := resolve(n.Content[i+1]); merged.Kind == yaml.SequenceNode {
				for j := range merged.Content {
					l.value(&merged.Content[j], typ)
				}
				continue
			}
			l.value(&n.Content[i+1], typ)
			continue
		}
		l.below(resolve(key).Value).field(&n.Content[i+1], member(typ, key.Value))
	}
}

// field is like value for a member of a mapping, which may have a short form.
func (l literal) field(at **yaml.Node, typ reflect.Type) {
	if long := l.longForm(resolve(*at), indirect(typ)); long != nil {
		*at = long
	}
	l.value(at, typ)
}

// indirect returns the type that typ points to, or typ if it is nil or no pointer.
func indirect(typ reflect.Type) reflect.Type {
	for typ != nil && typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	return typ
}

// longForm returns the node that n stands for in a field of type typ, or nil if n needs no change.
func (l literal) longForm(n *yaml.Node, typ reflect.Type) *yaml.Node {
	if entries := l.entries(n, typ); entries != nil {
		return listNode(n.Line, entries...)
	}
	_, isFilled := l.filled[n]
	trimmed := strings.TrimSpace(n.Value) // a variable from a file with CRLF line endings ends with a CR
	switch {
	case isFilled && hasField(typ, "requests_per_second") && number.MatchString(trimmed):
		return textNode(n.Line, trimmed)
	case l.isLoginRule(n, typ):
		return listNode(n.Line, textNode(n.Line, n.Value))
	case l.key(0) == "respond" && hasField(typ, "body"):
		return l.response(n)
	}
	return nil
}

// hasField reports whether typ, which may be nil, is a struct with a field of the given JSON name.
func hasField(typ reflect.Type, name string) bool {
	return typ != nil && typ.Kind() == reflect.Struct && fieldType(typ, name) != nil
}

// fieldType returns the type of a struct's field with the given JSON name, or nil.
func fieldType(typ reflect.Type, name string) reflect.Type {
	for f := range typ.Fields() {
		if tag, _, _ := strings.Cut(f.Tag.Get("json"), ","); tag == name {
			return f.Type
		}
	}
	return nil
}

// member returns the type of the struct field with the given JSON name, or the element type of a map.
func member(typ reflect.Type, name string) reflect.Type {
	switch {
	case typ == nil:
	case typ.Kind() == reflect.Map:
		return typ.Elem()
	case typ.Kind() == reflect.Struct:
		if field := fieldType(typ, name); field != nil {
			return field
		}
		if set, ok := typ.FieldByName("Set"); ok && set.Type.Kind() == reflect.Map { // a plain map of headers stands for set
			return set.Type.Elem()
		}
	}
	return nil
}

var (
	number  = regexp.MustCompile(`^-?[0-9]+(\.[0-9]+)?$`)
	boolean = regexp.MustCompile(`^(true|false|yes|no|on|off|True|False)$`)
)

// fits reports whether typ is a number or a boolean, and text is such a value.
func fits(text string, typ reflect.Type) bool {
	if typ == nil {
		return false
	}
	zero := reflect.Zero(typ)
	if zero.CanInt() || zero.CanUint() || zero.CanFloat() {
		return number.MatchString(text)
	}
	return typ.Kind() == reflect.Bool && boolean.MatchString(text)
}

// decimal matches a number with leading zeros.
var decimal = regexp.MustCompile(`^([-+]?)0+([0-9]+)$`)

func scalar(n *yaml.Node, typ reflect.Type) {
	if typ != nil && typ.Kind() == reflect.Int && n.Value != "" && strings.Trim(n.Value, "0123456789") == "" {
		n.Style, n.Tag = 0, "!!int" // accept quoted digits in an integer field, because templates often quote numbers
	}
	if n.Style != 0 { // leave quoted, block and explicitly tagged scalars alone
		return
	}
	switch tag := n.ShortTag(); {
	case tag == "!!null":
	case tag == "!!timestamp", typ != nil && typ.Kind() == reflect.String:
		n.Tag = "!!str"
	case typ != nil && typ.Kind() == reflect.Bool:
		var b bool
		if n.Decode(&b) == nil { // also accepts yes, no, on and off, which are common in Ansible
			n.Tag, n.Value = "!!bool", strconv.FormatBool(b)
		}
	case tag == "!!int":
		if d := decimal.FindStringSubmatch(n.Value); d != nil {
			n.Value = d[1] + d[2]
		}
	}
}
