// Package manifest reads configuration from multiple YAML or JSON files and merges it into one document.
//
// [Read] merges all documents from all sources into a [Manifest]. Lists, and mappings of named objects, are concatenated.
// An object or setting that is
// defined twice is an error that reports both locations. String fields keep their exact text, so dates, versions and
// numbers with leading zeros are not reinterpreted. The API validates the objects, and [Manifest.Locate] maps its
// errors back to a file and line.
//
// A document can refer to values outside it: with !file PATH, with !env NAME, and with ${NAME} if it declares NAME under
// the key variables. Only a [Source] with [Inputs] gets these values. Such a value is text, unless its field is a number, a
// boolean, a list of addresses or users, or a fixed response.
package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Source is the content of one input file.
type Source struct {
	Name string // used in error messages; usually the file path
	Text string
	// Inputs supplies variables and files. If it is nil, a document that refers to one is rejected.
	Inputs *Inputs
}

// Schema maps each top-level section to the type of its objects, or to a map type if the section is a mapping of named
// objects. Unknown sections use YAML's default typing.
type Schema map[string]reflect.Type

// Manifest is the merged content of all documents.
type Manifest struct {
	sections map[string]any
	places   map[string]origin   // the first occurrence of each section, by JSON Pointer
	items    map[string][]origin // the objects in each section, by the section's JSON Pointer
	named    map[string]origin   // the objects of the sections that are mappings, by JSON Pointer
	blank    []string            // names of the empty sources
	warnings []string
	headers  []Header
}

// origin holds the YAML nodes of a section or one of its objects. The key of an element of a list is the element itself.
type origin struct {
	source     string
	offset     int // see document.offset
	key, value *yaml.Node
}

// locate returns the line of the value at a JSON Pointer within the object, or of its closest parent.
func (o origin) locate(pointer string) place {
	line, n := o.key.Line, o.value
	for _, step := range strings.Split(pointer, "/") {
		if i, err := strconv.Atoi(step); err == nil && n.Kind == yaml.SequenceNode && i >= 0 && i < len(n.Content) {
			line, n = n.Content[i].Line, n.Content[i]
		}
		for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
			if escape(n.Content[i].Value) == step {
				line, n = n.Content[i].Line, n.Content[i+1]
				break
			}
		}
	}
	return place{o.source, o.offset + line}
}

// element returns element i of a list, or o if the list is not written out in o.
func (o origin) element(i int) origin {
	if o.value.Kind == yaml.SequenceNode && i < len(o.value.Content) {
		o.key, o.value = o.value.Content[i], o.value.Content[i]
	}
	return o
}

// escape escapes a name for use in a JSON Pointer.
func escape(name string) string { return strings.NewReplacer("~", "~0", "/", "~1").Replace(name) }

// place is a location in a source.
type place struct {
	source string
	line   int
}

func (p place) String() string { return fmt.Sprintf("%s line %d", p.source, p.line) }

// Read merges the documents of all sources.
func Read(sources []Source, schema Schema) (*Manifest, error) {
	m := &merger{Manifest: Manifest{sections: map[string]any{}, places: map[string]origin{}, items: map[string][]origin{}, named: map[string]origin{}}, objects: map[string]place{}}
	r := reader{schema: schema, filled: map[*yaml.Node]filling{}, limits: limiter{anchors: map[*yaml.Node]extent{}}}
	var unfilled Errors
	for _, s := range sources {
		r.inputs = s.Inputs
		docs, err := r.documents(s.Text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w%s", s.Name, err, LikelyCause(s.Text, err))
		}
		if strings.Trim(s.Text, "-. \t\r\n") == "" {
			m.blank = append(m.blank, s.Name)
		}
		for _, d := range docs {
			unfilled = append(unfilled, d.describe(s.Name, d.errs)...)
			m.warnings = append(m.warnings, d.describe(s.Name, d.warnings)...)
			m.headers = append(m.headers, d.headers...)
			if err := m.add(s.Name, d); err != nil {
				return nil, err
			}
		}
	}
	if len(unfilled) > 0 {
		return nil, unfilled
	}
	return &m.Manifest, nil
}

// Sections returns the merged document. The caller may change it before calling [Manifest.JSON].
func (m *Manifest) Sections() map[string]any { return m.sections }

// Empty reports whether the documents have no content.
func (m *Manifest) Empty() bool { return len(m.sections) == 0 }

// Blank returns the names of the sources that contain nothing, not even a comment. A failed template often leaves such
// a file.
func (m *Manifest) Blank() []string { return m.blank }

// Warnings returns the parts of the documents that are ignored or put a secret at risk, each with its source and line.
func (m *Manifest) Warnings() []string { return m.warnings }

// JSON returns the merged document as JSON.
func (m *Manifest) JSON() ([]byte, error) {
	var buf bytes.Buffer
	e := json.NewEncoder(&buf)
	e.SetEscapeHTML(false)
	if err := e.Encode(m.sections); err != nil {
		return nil, err
	}
	return bytes.TrimSpace(buf.Bytes()), nil
}

// Locate returns the source and line of the value at a JSON Pointer in the merged document, or "" if they are unknown.
func (m *Manifest) Locate(pointer string) string {
	name, rest, _ := strings.Cut(strings.TrimPrefix(pointer, "/"), "/")
	index, within, _ := strings.Cut(rest, "/")
	if o, ok := m.named["/"+name+"/"+index]; ok {
		return o.locate(within).String()
	}
	items := m.items["/"+name]
	if i, err := strconv.Atoi(index); err == nil && i >= 0 && i < len(items) {
		return items[i].locate(within).String()
	}
	if p, ok := m.places["/"+name]; ok {
		return p.locate(rest).String()
	}
	return ""
}

// merger builds a Manifest from documents.
type merger struct {
	Manifest
	objects map[string]place // location of each object, by section and id
}

func (m *merger) add(source string, d document) error {
	for _, name := range slices.Sorted(maps.Keys(d.sections)) {
		if isExtension(name) {
			continue
		}
		value, pointer := d.sections[name], "/"+escape(name)
		here := d.section(source, name)
		before, there := m.places[pointer]
		list, isList := value.([]any)
		joined, wasList := m.sections[name].([]any)
		_, wasMapping := m.sections[name].(map[string]any)
		switch {
		case !there:
			m.places[pointer] = here
		case (!isList || !wasList) && (d.mappings[name] == nil || !wasMapping):
			return fmt.Errorf("%s is defined twice, and only lists can be merged: %s and %s", name, before.locate(""), here.locate(""))
		}
		if d.mappings[name] != nil {
			if err := m.addNamed(source, name, d); err != nil {
				return err
			}
			continue
		}
		if !isList {
			m.sections[name] = value
			continue
		}
		m.items[pointer] = slices.Grow(m.items[pointer], len(list))
		for i, object := range list {
			item := here.element(i)
			at := item.locate("")
			if fields, ok := object.(map[string]any); ok && fields["id"] != nil {
				ref := fmt.Sprintf("%s %q", name, fmt.Sprint(fields["id"]))
				if other, taken := m.objects[ref]; taken {
					return fmt.Errorf("%s is defined twice: %s and %s", ref, other, at)
				}
				m.objects[ref] = at
			}
			m.items[pointer] = append(m.items[pointer], item)
		}
		if joined = append(joined, list...); joined == nil {
			joined = []any{} // an empty list is meaningful, so do not encode it as null
		}
		m.sections[name] = joined
	}
	return nil
}

// addNamed merges a section that is a mapping of named objects.
func (m *merger) addNamed(source, name string, d document) error {
	joined, ok := m.sections[name].(map[string]any)
	if !ok {
		joined = map[string]any{}
		m.sections[name] = joined
	}
	prefix, nodes := "/"+escape(name)+"/", d.mappings[name].Content
	objects, _ := d.sections[name].(map[string]any) // all keys have been made strings
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		if _, taken := joined[key]; taken {
			return fmt.Errorf("%s %q is defined twice: in %s and %s", name, key, m.Locate(prefix+escape(key)), source)
		}
		joined[key] = objects[key]
	}
	for i := 0; i < len(nodes); i += 2 {
		m.named[prefix+escape(nodes[i].Value)] = origin{source, d.offset, nodes[i], nodes[i+1]}
	}
	return nil
}

// document is one YAML document or JSON value in a source.
type document struct {
	sections map[string]any
	root     *yaml.Node
	keys     map[string]int        // the position of each section's name in root
	mappings map[string]*yaml.Node // the sections that are mappings of named objects
	offset   int                   // number of source lines before the document

	errs, warnings []problem // a document with errors may have no sections
	headers        []Header  // see Manifest.FilledHeaders
}

func (d *document) fail(n *yaml.Node, format string, args ...any) {
	d.errs = append(d.errs, problem{n.Line, fmt.Sprintf(format, args...)})
}

func (d *document) warn(n *yaml.Node, format string, args ...any) {
	d.warnings = append(d.warnings, problem{n.Line, fmt.Sprintf(format, args...)})
}

// describe returns the problems with their source and line.
func (d document) describe(source string, problems []problem) (texts []string) {
	for _, p := range problems {
		texts = append(texts, fmt.Sprintf("%s: %s", place{source, d.offset + p.line}, p.text))
	}
	return texts
}

// section returns the nodes of a section. A section that a merge key has added is attributed to the document's first key.
func (d document) section(source, name string) origin {
	i := d.keys[name]
	return origin{source, d.offset, d.root.Content[i], resolve(d.root.Content[i+1])}
}

// reader parses the sources of one manifest.
type reader struct {
	schema Schema
	limits limiter
	inputs *Inputs                // the inputs of the current source
	filled map[*yaml.Node]filling // of all documents, because an alias can refer to an earlier one
}

// documents parses text as YAML, which covers most JSON, and falls back to a sequence of JSON values.
func (r *reader) documents(text string) ([]document, error) {
	text = strings.ReplaceAll(text, "\n\ufeff", "\n") // drop the byte order marks of concatenated files
	docs, err := r.yamlDocuments(text)
	if err == nil || errors.Is(err, errLimit) || !strings.HasPrefix(skipSeparators(text), "{") {
		return docs, err
	}
	docs, jsonErr := r.jsonDocuments(text)
	if jsonErr != nil {
		return nil, fmt.Errorf("neither YAML (%w) nor JSON (%w)", err, jsonErr)
	}
	return docs, nil
}

func (r *reader) yamlDocuments(text string) ([]document, error) {
	var out []document
	for d := yaml.NewDecoder(strings.NewReader(text)); ; {
		var root yaml.Node
		err := d.Decode(&root)
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			return nil, err
		}
		n := root.Content[0]
		aliased := r.limits.aliased
		if _, err := r.limits.measure(n); err != nil {
			return nil, err
		}
		if n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" {
			continue // the document is empty or has only comments
		}
		if n.Kind != yaml.MappingNode {
			return nil, fmt.Errorf("line %d: a document must be a mapping with lists such as backends, pools and routes", n.Line)
		}
		values := fill(n, r.inputs)
		doc := document{root: n, keys: map[string]int{}, mappings: map[string]*yaml.Node{}, errs: values.errs, warnings: values.warnings}
		if len(doc.errs) > 0 {
			out = append(out, doc)
			continue
		}
		if len(values.filled) > 0 { // keys may now be equal, and aliases larger
			r.limits.aliased = aliased
			if _, err := r.limits.measure(n); err != nil {
				return nil, err
			}
		}
		maps.Copy(r.filled, values.filled)
		literal{seen: map[*yaml.Node]bool{}, filled: r.filled, doc: &doc}.sections(n, r.schema)
		if err := n.Decode(&doc.sections); err != nil {
			return nil, err
		}
		out = append(out, doc)
	}
}

// mistakes lists common copy-and-paste errors for which the YAML parser reports a confusing message or the wrong line.
var mistakes = []struct {
	line *regexp.Regexp
	fix  string
}{
	{regexp.MustCompile("(?m)^```"), "is a Markdown code fence: remove it"},
	{regexp.MustCompile(`(?m)^[ \t]*/[/*]`), "is not a YAML comment: start it with #"},
	{regexp.MustCompile(`(?m)(^ *|:|-)\x{a0}`), "contains non-breaking spaces, probably copied from a web page: use regular spaces"},
	{regexp.MustCompile(`(?m)^ *\t+[\w-]`), "is indented with a tab: YAML allows only spaces"},
	{regexp.MustCompile(`(?m)^([^#"'\n]*[\[ ,])?\*\.`), "has a name that starts with *, which YAML reads as an alias: put the name in quotes"},
	{regexp.MustCompile(`(?m)^[^#"'\n]*(\[|[^$#"'\n]\{)[^#"'\n]*\$\{`), "has a variable within [ ] or { }, where YAML reads its braces: put the value in quotes"},
}

// LikelyCause returns a hint to append to a parse error, or "" if it finds no likely cause.
func LikelyCause(text string, err error) string {
	if errors.Is(err, errLimit) {
		return ""
	}
	if strings.Contains(err.Error(), "already defined") {
		return "; if you concatenated several files, separate them with a --- line"
	}
	for _, m := range mistakes {
		if at := m.line.FindStringIndex(text); at != nil {
			return fmt.Sprintf("; line %d %s", 1+strings.Count(text[:at[0]], "\n"), m.fix)
		}
	}
	return ""
}
