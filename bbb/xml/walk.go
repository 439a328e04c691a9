package xml

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// Element is an XML element. Its byte slices alias the document and must not be modified.
type Element struct {
	// Path holds the element names from the root to this element. Namespace prefixes are not resolved. Path is valid
	// only during the visit.
	Path []string
	// Raw is the complete element, including its start and end tags.
	Raw []byte
	// Inner is the content between the tags, or nil for a self-closing element.
	Inner []byte
	// Leaf is true if the element has no child elements.
	Leaf bool

	inner int // offset of Inner in the document
	empty bool
}

// Is reports whether the element has the given path, such as "response", "returncode".
func (e *Element) Is(path ...string) bool { return slices.Equal(e.Path, path) }

// Name returns the element's name.
func (e *Element) Name() string { return e.Path[len(e.Path)-1] }

// Text returns the decoded, trimmed text of a leaf element, or "" for other elements.
func (e *Element) Text() string {
	if !e.Leaf {
		return ""
	}
	return strings.TrimSpace(text(e.Inner))
}

// open is an element whose end tag has not been read yet.
type open struct {
	start, inner int
	parent       bool // whether the element has child elements
}

// walker holds the state of one Walk call.
type walker struct {
	doc   []byte
	visit func(*Element) error
	path  []string
	stack []open
	names map[string]string // interns element names
	roots int
	e     Element // reused, so that a walk does not allocate for each element
}

// Walk calls visit for each element when its end tag is read, so children are visited before their parents. The element
// is valid only during the call. If visit returns an error, Walk stops and returns it. Parse errors wrap ErrMalformed
// or ErrTooLarge, and may occur after some elements were visited.
func Walk(doc []byte, visit func(*Element) error) error {
	w := walker{doc: doc, visit: visit, names: map[string]string{}}
	at := 0
	if bytes.HasPrefix(doc, []byte("\xef\xbb\xbf")) {
		at = 3
	}
	for at < len(doc) {
		t, err := next(doc, at)
		if err != nil {
			return err
		}
		if err := w.take(t); err != nil {
			return err
		}
		at = t.end
	}
	if len(w.stack) > 0 {
		return malformed(at, "unexpected end of document")
	}
	if w.roots == 0 {
		return malformed(at, "no element")
	}
	return nil
}

func (w *walker) take(t token) error {
	switch t.kind {
	case tokenText, tokenCDATA:
		return checkText(w.doc, t, len(w.stack))
	case tokenStart:
		return w.enter(t)
	case tokenEmpty:
		if err := w.enter(t); err != nil {
			return err
		}
		return w.leave(t)
	case tokenEnd:
		if n := len(w.path); n == 0 || w.path[n-1] != string(t.name) {
			return malformed(t.start, fmt.Sprintf("unmatched end tag %.40q", t.name))
		}
		return w.leave(t)
	}
	return nil
}

// enter opens an element.
func (w *walker) enter(t token) error {
	n := len(w.stack)
	switch {
	case n == 0 && w.roots > 0:
		return malformed(t.start, "a second root")
	case n == 0:
		w.roots++
	case n >= MaxDepth:
		return fmt.Errorf("%w: elements are nested more than %d levels deep", ErrTooLarge, MaxDepth)
	default:
		w.stack[n-1].parent = true
	}
	name, ok := w.names[string(t.name)]
	if !ok {
		name = string(t.name)
		w.names[name] = name
	}
	w.path = append(w.path, name)
	w.stack = append(w.stack, open{start: t.start, inner: t.end})
	return nil
}

// leave visits and closes the innermost open element. The token t is its end tag.
func (w *walker) leave(t token) error {
	n := len(w.stack) - 1
	o := w.stack[n]
	w.e = Element{Path: w.path, Raw: w.doc[o.start:t.end], Leaf: !o.parent, inner: o.inner, empty: t.kind == tokenEmpty}
	if !w.e.empty {
		w.e.Inner = w.doc[o.inner:t.start]
	}
	if err := w.visit(&w.e); err != nil {
		return err
	}
	w.stack, w.path = w.stack[:n], w.path[:n]
	return nil
}

// Text returns the text of the first leaf element at path and reports whether one was found.
func Text(doc []byte, path ...string) (string, bool) {
	var s string
	found := false
	_ = Walk(doc, func(e *Element) error {
		if !found && e.Leaf && e.Is(path...) {
			s, found = e.Text(), true
		}
		return nil
	})
	return s, found
}

// Rewrite returns doc with the text of some leaf elements replaced. It calls f with the path and decoded text of each
// leaf; f returns the new text and true, or false to leave the element unchanged. CDATA sections remain CDATA. If
// nothing is replaced, Rewrite returns doc itself.
func Rewrite(doc []byte, f func(path []string, text string) (string, bool)) ([]byte, error) {
	var out []byte
	done := 0 // number of bytes of doc already copied to out
	err := Walk(doc, func(e *Element) error {
		if !e.Leaf {
			return nil
		}
		repl, ok := f(e.Path, e.Text())
		if !ok {
			return nil
		}
		if e.empty {
			// Expand the self-closing tag to hold the new text: <a x="1"/> becomes <a x="1">text</a>.
			slash := e.inner - 2
			out = append(append(out, doc[done:slash]...), '>')
			out = append(out, Escape(repl)...)
			out = append(append(append(out, "</"...), e.Name()...), '>')
			done = e.inner
			return nil
		}
		out = append(out, doc[done:e.inner]...)
		if bytes.HasPrefix(bytes.TrimSpace(e.Inner), []byte("<![CDATA[")) && !strings.Contains(repl, "]]>") {
			out = append(append(append(out, "<![CDATA["...), clean(repl)...), "]]>"...)
		} else {
			out = append(out, Escape(repl)...)
		}
		done = e.inner + len(e.Inner)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if done == 0 {
		return doc, nil
	}
	return append(out, doc[done:]...), nil
}
