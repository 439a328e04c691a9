package state

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// The decisions about a field of a route, a pool or a frontend are struct tags. The default of each is the safe choice.
//
// "inherit" specifies what the path of a site gets from its parent route. By default, it gets the field as a whole.
//
//	guard     also as a whole, but a value that the path states stays its own, even if it equals the parent's
//	backends  only along with the target, because the field suits particular backends
//	fields    each nested field separately, according to its own tag
//	headers   each header separately; see [settingsOf]
//	never     nothing
//	target, rewrite.path
//	          the field is part of [SettingTarget] or [SettingRewritePath]
//
// "token" specifies whether the token of a site may change the field.
//
//	never     the default
//	site      it may; a value that refers to another object also needs a check in [siteScope]
//	checked   code in [siteScope] decides by the value
//
// "undo" specifies whether a change of the field may be undone automatically when requests fail.
//
//	never     the default: the field may be a protection
//	auto      it may
//	checked   code in package change/verdict decides by the value
//
// The tags "token" and "undo" also cover the nested fields of a struct, except for those with their own tag, and those
// that were added after protocol 7. A list or a pointer is decided as a whole.
//
// The tags "inherit" and "token" are part of the log format. testdata/v7/decisions.txt has the released decisions.

// sitesProtocol is the protocol that introduced inheritance and the tokens of sites.
const sitesProtocol = 7

// specField is a field of a spec, at any depth.
type specField struct {
	kind  Kind
	name  string // the JSON path, such as "https.hsts.max_age"
	index []int
	typ   reflect.Type
	tag   reflect.StructTag
}

// wholeSpec returns the field that encloses all fields of a kind.
func wholeSpec(k Kind) specField {
	return specField{kind: k, typ: reflect.TypeOf(NewSpec(k)).Elem()}
}

// nested returns the fields that JSON encodes directly in f, which must be a struct.
func (f specField) nested() (out []specField) {
	for _, inner := range reflect.VisibleFields(f.typ) {
		name, _, _ := strings.Cut(inner.Tag.Get("json"), ",")
		if inner.Anonymous || !inner.IsExported() || name == "-" {
			continue
		}
		out = append(out, specField{
			kind:  f.kind,
			name:  strings.TrimPrefix(f.name+"."+name, "."),
			index: slices.Concat(f.index, inner.Index),
			typ:   inner.Type,
			tag:   inner.Tag,
		})
	}
	return out
}

// decision returns the value of a tag, or "". An unknown value is a bug, which this package's tests catch.
func (f specField) decision(key string, known ...string) string {
	value := f.tag.Get(key)
	if value != "" && !slices.Contains(known, value) {
		panic(fmt.Sprintf("state: the %s tag of %s.%s must be one of %q, got %q", key, f.kind, f.name, known, value))
	}
	return value
}

func (f specField) in(s Spec) reflect.Value { return reflect.ValueOf(s).Elem().FieldByIndex(f.index) }

func (f specField) copy(to, from Spec) { f.in(to).Set(f.in(from)) }

func (f specField) equal(a, b Spec) bool {
	x := f.in(a)
	y := f.in(b)
	if x.IsZero() { // most fields are unused, and this is faster
		return y.IsZero()
	}
	return reflect.DeepEqual(x.Addr().Interface(), y.Addr().Interface())
}

// fieldClass selects the fields of a kind for which a tag has a value.
type fieldClass struct {
	kind  Kind
	value string
}

// classifyFields groups the innermost fields of routes, pools and frontends by the value of a tag.
func classifyFields(key string, known ...string) map[fieldClass][]specField {
	out := map[fieldClass][]specField{}
	var walk func(f specField, enclosing string)
	walk = func(f specField, enclosing string) {
		isNewer := f.tag.Get("since") != "" && FieldProtocol(string(f.kind)+"."+f.name) > sitesProtocol
		if isNewer {
			enclosing = ""
		}
		class := fieldClass{f.kind, cmp.Or(f.decision(key, known...), enclosing, "never")}
		if f.typ.Kind() != reflect.Struct || len(f.nested()) == 0 {
			out[class] = append(out[class], f)
			return
		}
		for _, inner := range f.nested() {
			walk(inner, class.value)
		}
	}
	for _, k := range []Kind{KindFrontend, KindPool, KindRoute} {
		walk(wholeSpec(k), "")
	}
	return out
}

var (
	fieldsByToken = sync.OnceValue(func() map[fieldClass][]specField { return classifyFields("token", "never", "site", "checked") })
	fieldsByUndo  = sync.OnceValue(func() map[fieldClass][]specField { return classifyFields("undo", "never", "auto", "checked") })
)

// Protections returns the values of the fields of a route, a pool or a frontend that are set, and whose change is never
// undone automatically. The keys are JSON paths. It returns nil if there are none.
func Protections(s Spec) map[string]any {
	values := map[string]any{}
	for _, f := range fieldsByUndo()[fieldClass{s.Kind(), "never"}] {
		v := f.in(s)
		isEmptyList := v.Kind() == reflect.Slice && v.Len() == 0
		if !v.IsZero() && !isEmptyList {
			values[f.name] = v.Interface()
		}
	}
	if len(values) == 0 {
		return nil
	}
	return values
}
