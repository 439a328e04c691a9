package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
)

// field is a flag that stands for a field of an object.
type field struct {
	flag, path string // path is that of the field in the JSON, with dots
	typ        fieldType
	usage      string
	only       string // the verb that alone has it; "" = add and set
}

type fieldType int

const (
	textField    fieldType = iota
	numberField            // an integer
	decimalField           // a number
	listField              // the whole list; may be repeated
	sharesField            // POOL=WEIGHT; may be repeated
	pairsField             // K=V, or K for "must be there"; may be repeated
	toggleField            // true or false
	fileField              // the path of a PEM file with the value
	linesField             // the path of a text file with a list
	usersField             // the path of a file as htpasswd writes it
	keysField              // the path of a file with names and hashes of keys
	pagesField             // NAME=PATH of a file with a page; may be repeated
)

// register adds the flags of an object's fields to a command, and -j.
func register(cmd *cobra.Command, verb string, fields []field) {
	f := cmd.Flags()
	f.SortFlags = false // the tables begin with what is needed most
	for _, fd := range fields {
		if fd.only != "" && fd.only != verb {
			continue
		}
		switch fd.typ {
		case textField, fileField, linesField, usersField, keysField:
			f.String(fd.flag, "", fd.usage)
		case numberField:
			f.Int(fd.flag, 0, fd.usage)
		case decimalField:
			f.Float64(fd.flag, 0, fd.usage)
		case listField:
			f.StringSlice(fd.flag, nil, fd.usage)
		case pairsField, sharesField, pagesField:
			f.StringArray(fd.flag, nil, fd.usage)
		case toggleField:
			f.Bool(fd.flag, false, fd.usage)
		}
		f.Lookup(fd.flag).Annotations = map[string][]string{setsField: {pointer(fd.path)}}
	}
	f.StringP("opts", "j", "", "the fields as JSON, or @FILE, or - for standard input; null = the default")
}

// origin is what a document was made of.
type origin struct {
	flags   bool // flags had a part in it
	renamed bool // resource.translate had
}

// document is the JSON object that -j and the flags of a command make.
func (a *app) document(cmd *cobra.Command, n *resource) (doc map[string]any, from origin, err error) {
	doc = map[string]any{}
	if cmd.Flags().Changed("opts") {
		text, _ := cmd.Flags().GetString("opts") // it is registered
		if doc, err = a.parseOpts(text); err != nil {
			return nil, from, err
		}
	}
	if n.translate != nil {
		from.renamed = n.translate(doc)
	}
	if err := n.checkNames(doc); err != nil {
		return nil, from, err
	}
	for _, fd := range n.fields {
		if !cmd.Flags().Changed(fd.flag) {
			continue
		}
		v, err := a.value(cmd, fd)
		if err != nil {
			return nil, from, err
		}
		if !put(doc, strings.Split(fd.path, "."), v) {
			return nil, from, usagef("--%s and -j both set %s", fd.flag, pointer(fd.path))
		}
		from.flags = true
	}
	return doc, from, nil
}

func pointer(path string) string { return "/" + strings.ReplaceAll(path, ".", "/") }

// value reads the flag of a field.
func (a *app) value(cmd *cobra.Command, fd field) (any, error) {
	f := cmd.Flags()
	switch fd.typ {
	case numberField:
		return f.GetInt(fd.flag)
	case decimalField:
		return f.GetFloat64(fd.flag)
	case listField:
		v, err := f.GetStringSlice(fd.flag)
		return slices.DeleteFunc(v, func(s string) bool { return s == "" }), err // --tag "" empties the list
	case toggleField:
		return f.GetBool(fd.flag)
	case sharesField:
		return shares(cmd, fd.flag)
	case pairsField:
		pairs, err := f.GetStringArray(fd.flag)
		m := map[string]any{}
		for _, p := range pairs {
			k, v, found := strings.Cut(p, "=")
			if k == "" {
				return nil, usagef("--%s needs NAME=VALUE, got %q", fd.flag, p)
			}
			if m[k] = v; !found {
				m[k] = "*"
			}
		}
		return m, err
	case fileField:
		path, err := f.GetString(fd.flag)
		if err != nil {
			return nil, err
		}
		return a.readPEM(path)
	case linesField:
		path, err := f.GetString(fd.flag)
		if err != nil {
			return nil, err
		}
		return a.readAddresses(path)
	case usersField:
		path, _ := f.GetString(fd.flag) // it is registered
		return a.accounts(fd.flag, path, "password_hash", checkPassword)
	case pagesField:
		return a.pages(cmd, fd.flag)
	case keysField:
		path, _ := f.GetString(fd.flag)
		return a.accounts(fd.flag, path, "hash", checkKey)
	case textField:
	}
	return f.GetString(fd.flag)
}

// pages reads pairs of names and files. A name without a file takes the page away.
func (a *app) pages(cmd *cobra.Command, flag string) (any, error) {
	pairs, _ := cmd.Flags().GetStringArray(flag) // it is registered
	out := map[string]any{}
	for _, p := range pairs {
		name, path, ok := strings.Cut(p, "=")
		if !ok || name == "" {
			return nil, usagef("--%s needs STATUS=FILE, such as 503=sorry.html, got %q", flag, p)
		}
		if out[name] = nil; path == "" {
			continue
		}
		text, err := a.readFile(path)
		if err != nil {
			return nil, err
		}
		out[name] = text
	}
	return out, nil
}

// put sets a field of nested objects. It says false if it is set.
func put(doc map[string]any, path []string, v any) bool {
	if len(path) == 1 {
		if _, there := doc[path[0]]; there {
			return false
		}
		doc[path[0]] = v
		return true
	}
	below, isObject := doc[path[0]].(map[string]any)
	if _, there := doc[path[0]]; there && !isObject {
		return false
	}
	if below == nil {
		below = map[string]any{}
		doc[path[0]] = below
	}
	return put(below, path[1:], v)
}

// parseOpts reads the value of -j.
func (a *app) parseOpts(s string) (map[string]any, error) {
	from, hint := "-j", "; write it in single quotes: -j '{\"weight\":2}'"
	if file, ok := strings.CutPrefix(strings.TrimSpace(s), "@"); ok || s == "-" {
		if s == "-" {
			file = "-"
		}
		from, hint = "-j "+s, ""
		var err error
		if s, err = a.readFile(file); err != nil {
			return nil, err
		}
	}
	var v any
	d := json.NewDecoder(strings.NewReader(s))
	d.UseNumber() // as it was typed
	err := d.Decode(&v)
	if err == nil {
		if _, more := d.Token(); !errors.Is(more, io.EOF) {
			err = errors.New("there is something behind the object, and only one can be taken")
		}
	}
	if err != nil {
		return nil, invalidError(fmt.Sprintf("%s is no JSON: %s%s", from, err, hint))
	}
	doc, ok := v.(map[string]any)
	if !ok {
		return nil, invalidError(`-j must be a JSON object, such as '{"weight":2}'`)
	}
	if name := repeatedName(json.NewDecoder(strings.NewReader(s))); name != "" {
		a.notef("warning: %s has %q twice; the last one counts", clean(from), name)
	}
	return doc, nil
}

// repeatedName reads one value of valid JSON, and returns the first name that one of its objects has twice.
func repeatedName(d *json.Decoder) string {
	d.UseNumber()
	open, _ := d.Token()
	if _, nested := open.(json.Delim); !nested {
		return ""
	}
	for seen := map[json.Token]bool{}; d.More(); {
		if open == json.Delim('{') {
			name, _ := d.Token()
			if seen[name] {
				return fmt.Sprint(name)
			}
			seen[name] = true
		}
		if name := repeatedName(d); name != "" {
			return name
		}
	}
	_, _ = d.Token() // the closing bracket
	return ""
}

// checkNames refuses fields that the object does not have. What is below them the API checks.
func (n *resource) checkNames(doc map[string]any) error {
	known := jsonNames(n.input)
	var errs []api.FieldError
	for _, name := range sortedKeys(doc) {
		if !slices.Contains(known, name) {
			errs = append(errs, api.FieldError{
				Pointer: "/" + strings.NewReplacer("~", "~0", "/", "~1").Replace(name),
				Message: fmt.Sprintf("is no field that can be set; a %s has %s", n.name, strings.Join(known, ", ")),
			})
		}
	}
	if len(errs) > 0 {
		return invalidError("-j is not valid", errs...)
	}
	return nil
}

func jsonNames(t reflect.Type) []string {
	var names []string
	for i := range t.NumField() {
		name, _, _ := strings.Cut(t.Field(i).Tag.Get("json"), ",")
		names = append(names, name)
	}
	return names
}

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}
