package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// MaxDepth is how deep objects and lists may nest.
const MaxDepth = 32

type kind uint8

const (
	kindNull kind = iota
	kindBool
	kindNumber
	kindString
	kindList
	kindObject
)

// value is a parsed value with its text.
type value struct {
	kind    kind
	raw     []byte
	str     string // kindString: decoded
	list    []value
	members []member // kindObject: in the order of the document, the first of duplicates
}

type member struct {
	name  string
	value value
}

// describe says what a value is, for "got …".
func (v value) describe() string {
	switch v.kind {
	case kindNull:
		return "null"
	case kindList:
		return "a list"
	case kindObject:
		return "an object"
	case kindString:
		return "the string " + strconv.Quote(shorten(v.str))
	case kindBool, kindNumber:
	}
	return shorten(string(v.raw))
}

func shorten(s string) string {
	const most = 64
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "") + "…"
}

// parse reads a whole document. Errors about its syntax stop it; those about keys and text are collected.
func parse(data []byte, r *report, rawFrom int) (value, bool) {
	if len(bytes.TrimSpace(data)) == 0 {
		r.add("", "the body is empty; it must be a JSON object")
		return value{}, false
	}
	if !utf8.Valid(data) {
		r.add("", "the text is not UTF-8, from byte %d on", firstInvalid(data))
		return value{}, false
	}
	if err := checkSyntax(data); err != nil {
		r.add("", "%s", err)
		return value{}, false
	}
	p := parser{data: data, report: r, rawFrom: rawFrom, path: make([]step, 0, 4), open: make([]member, 0, 4)}
	p.space()
	v := p.value()
	return v, !p.tooDeep
}

// checkSyntax leaves the grammar to encoding/json, which checks all of it before it decodes anything.
func checkSyntax(data []byte) error {
	if json.Valid(data) {
		return nil
	}
	err := json.Unmarshal(data, new(json.RawMessage))
	var syntax *json.SyntaxError
	if !errors.As(err, &syntax) {
		return fmt.Errorf("malformed JSON: %w", err)
	}
	at := max(0, min(int(syntax.Offset)-1, len(data)))
	line, column := position(data, at)
	return fmt.Errorf("malformed JSON at line %d, column %d: %w", line, column, err)
}

func position(data []byte, at int) (line, column int) {
	before := string(data[:at])
	return strings.Count(before, "\n") + 1, utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:]) + 1
}

func firstInvalid(data []byte) int {
	for i := 0; i < len(data); {
		r, n := utf8.DecodeRune(data[i:])
		if r == utf8.RuneError && n == 1 {
			return i
		}
		i += n
	}
	return len(data)
}

// parser walks a document whose grammar is known to be right.
type parser struct {
	data    []byte
	at      int
	report  *report
	tooDeep bool
	rawFrom int      // see Options
	path    []step   // to the value that is being read
	open    []member // of the objects that have not ended yet
}

// step leads to a member, or to an element of a list.
type step struct {
	name  string
	index int // -1 for a member
}

// fault reports something about the value that is being read. Only faults pay for a pointer.
func (p *parser) fault(format string, args ...any) {
	pointer := ""
	for _, s := range p.path {
		if s.index < 0 {
			pointer += "/" + Escape(s.name)
		} else {
			pointer += "/" + strconv.Itoa(s.index)
		}
	}
	p.report.add(pointer, format, args...)
}

func (p *parser) space() {
	for p.at < len(p.data) && p.data[p.at] <= ' ' { // the grammar has no other bytes as low between tokens
		p.at++
	}
}

// next skips one byte of punctuation and the space around it.
func (p *parser) next() {
	p.at++
	p.space()
}

func (p *parser) value() value {
	start := p.at
	var v value
	switch p.data[p.at] {
	case '{':
		v = p.object()
	case '[':
		v = p.array()
	case '"':
		v = value{kind: kindString, str: p.text()}
	default:
		v.kind = p.literal()
	}
	v.raw = p.data[start:p.at]
	p.space()
	return v
}

// deeper reports too many levels once, and says whether to go on.
func (p *parser) deeper() bool {
	if len(p.path) < MaxDepth {
		return true
	}
	if !p.tooDeep {
		p.fault("nests deeper than %d levels", MaxDepth)
		p.tooDeep = true
	}
	p.at = len(p.data)
	return false
}

func (p *parser) object() value {
	v := value{kind: kindObject}
	if !p.deeper() {
		return v
	}
	seen, first := map[string]bool{}, len(p.open)
	p.next()
	for p.at < len(p.data) && p.data[p.at] != '}' {
		name := p.text()
		p.space()
		p.next() // the colon
		p.path = append(p.path, step{name, -1})
		if m := (member{name, p.value()}); seen[name] {
			p.fault("occurs twice")
		} else {
			seen[name] = true
			p.open = append(p.open, m)
		}
		p.leave()
	}
	if len(p.path) < p.rawFrom {
		v.members = slices.Clone(p.open[first:])
	}
	p.open = p.open[:first]
	p.at = min(p.at+1, len(p.data))
	return v
}

func (p *parser) array() value {
	v := value{kind: kindList}
	if !p.deeper() {
		return v
	}
	p.next()
	for p.at < len(p.data) && p.data[p.at] != ']' {
		p.path = append(p.path, step{index: len(v.list)})
		if len(v.list) == cap(v.list) { // append would grow a long list by quarters, and allocate five times its size
			v.list = slices.Grow(v.list, len(v.list))
		}
		v.list = append(v.list, p.value())
		p.leave()
	}
	p.at = min(p.at+1, len(p.data))
	return v
}

// leave ends a member or an element, with the comma behind it.
func (p *parser) leave() {
	p.path = p.path[:len(p.path)-1]
	if p.at < len(p.data) && p.data[p.at] == ',' {
		p.next()
	}
}

func (p *parser) literal() kind {
	start := p.at
	for p.at < len(p.data) && strings.IndexByte(",]} \t\r\n", p.data[p.at]) < 0 {
		p.at++
	}
	switch p.data[start] {
	case 'n':
		return kindNull
	case 't', 'f':
		return kindBool
	}
	return kindNumber
}

// text reads a string.
func (p *parser) text() string {
	start := p.at
	for p.at++; p.data[p.at] != '"'; p.at++ {
		if p.data[p.at] == '\\' {
			p.at++
		}
	}
	p.at++
	raw := p.data[start:p.at]
	if bytes.IndexByte(raw, '\\') < 0 {
		return string(raw[1 : len(raw)-1])
	}
	if loneSurrogate(raw) {
		p.fault("holds half of a surrogate pair: %s", shorten(string(raw)))
	}
	var s string
	_ = json.Unmarshal(raw, &s) // a valid string always decodes
	return s
}

// loneSurrogate finds \uD800 to \uDFFF that are not pairs (RFC 8259 §8.2): decoding would silently lose them.
func loneSurrogate(raw []byte) bool {
	high := false
	for i := 0; i < len(raw); i++ {
		unit := uint64(0)
		if raw[i] == '\\' {
			i++
			if raw[i] == 'u' {
				unit, _ = strconv.ParseUint(string(raw[i+1:i+5]), 16, 16)
				i += 4
			}
		}
		low := unit >= 0xDC00 && unit <= 0xDFFF
		if high != low {
			return true
		}
		high = unit >= 0xD800 && unit <= 0xDBFF
	}
	return high
}
