// Package fieldtest helps a test to walk a list instead of trying examples from it: the fields of a struct, or the
// constants of a type. Such a test fails for a new entry until the entry follows the rule or is excused with a reason.
// Only tests import it.
package fieldtest

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// Text is the value that [Field.Set] gives to strings, and to the keys of maps.
const Text = "other"

// Field is a field that has no fields of its own.
type Field struct {
	Name  string // the JSON path, such as "https.hsts.max_age" or "split.pool"
	index []int
	tags  []reflect.StructTag // of the enclosing fields and of the field itself
}

// Tag returns the value of a struct tag on the field, or else on the nearest enclosing field that has the tag.
func (f Field) Tag(key string) string {
	for _, tag := range slices.Backward(f.tags) {
		if value := tag.Get(key); value != "" {
			return value
		}
	}
	return ""
}

// TagSince is like Tag, but ignores the enclosing fields that are older than the field, according to their since tags.
func (f Field) TagSince(key string) string {
	for _, tag := range slices.Backward(f.tags) {
		if tag.Get(key) != "" || tag.Get("since") != "" {
			return tag.Get(key)
		}
	}
	return ""
}

// Of returns the fields that JSON encodes in a struct, including those of nested structs and of lists of structs.
func Of(t reflect.Type) []Field { return fieldsBelow(Field{}, t) }

func fieldsBelow(parent Field, t reflect.Type) (out []Field) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t == reflect.TypeFor[time.Time]() {
		return []Field{parent}
	}
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "-" || !f.IsExported() {
			continue
		}
		if name == "" && !f.Anonymous {
			name = f.Name
		}
		child := Field{Name: strings.Trim(parent.Name+"."+name, "."), index: slices.Concat(parent.index, f.Index)}
		child.tags = append(slices.Clip(parent.tags), f.Tag)
		out = append(out, fieldsBelow(child, f.Type)...)
	}
	return out
}

// Set changes the field in the struct that ptr points to. The new value has the right type, but need not be valid.
func (f Field) Set(ptr any) {
	v := reflect.ValueOf(ptr)
	for _, i := range f.index {
		v = enter(v).Field(i)
	}
	change(v)
}

// enter returns the struct that v points to or begins with, and creates it if necessary.
func enter(v reflect.Value) reflect.Value {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		return enter(v.Elem())
	case reflect.Slice:
		if v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		return enter(v.Index(0))
	}
	return v
}

func change(v reflect.Value) {
	switch {
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.Kind() == reflect.String:
		v.SetString(Text)
	case v.CanInt():
		v.SetInt(v.Int() + 7)
	case v.CanUint():
		v.SetUint(v.Uint() + 7)
	case v.CanFloat():
		v.SetFloat(v.Float() + 7)
	case v.Kind() == reflect.Pointer:
		v.Set(changed(v.Type().Elem()).Addr())
	case v.Kind() == reflect.Slice:
		v.Set(reflect.Append(v, changed(v.Type().Elem())))
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(changed(v.Type().Key()), changed(v.Type().Elem()))
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(2e9, 0).UTC()))
	default:
		panic(fmt.Sprintf("fieldtest cannot change a value of type %s", v.Type()))
	}
}

// changed returns a new value that is not zero.
func changed(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	change(v)
	return v
}

// Get returns the field's value in the struct that ptr points to, or nil if a struct on the way is missing.
func (f Field) Get(ptr any) any {
	v := reflect.ValueOf(ptr)
	for _, i := range f.index {
		if v.Kind() == reflect.Slice && v.Len() > 0 {
			v = v.Index(0)
		}
		v = reflect.Indirect(v)
		if v.Kind() != reflect.Struct {
			return nil
		}
		v = v.Field(i)
	}
	return v.Interface()
}

// Excuses maps a reason to the names of the fields that it applies to, separated by white space. As in a shell,
// "hash.{source,name}" stands for two names. There is no wildcard, because it would also excuse the next field.
type Excuses map[string]string

// For returns the reasons by the name of the field. It fails the test for a name that is not among the fields.
func (e Excuses) For(t testing.TB, fields []Field) map[string]string {
	t.Helper()
	reasons := map[string]string{}
	for reason, names := range e {
		for word := range strings.FieldsSeq(names) {
			prefix, alternatives, _ := strings.Cut(strings.TrimSuffix(word, "}"), "{")
			for end := range strings.SplitSeq(alternatives, ",") {
				name := prefix + end
				if !slices.ContainsFunc(fields, func(f Field) bool { return f.Name == name }) {
					t.Errorf("%s is excused, but there is no such field", name)
				}
				reasons[name] = reason
			}
		}
	}
	return reasons
}

// Constants returns the values of the string constants of type T that a source file declares.
func Constants[T ~string](t testing.TB, file string) (values []T) {
	t.Helper()
	code, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	name := reflect.TypeFor[T]().Name()
	for _, m := range regexp.MustCompile(`\w +`+name+` += "(.*?)"`).FindAllSubmatch(code, -1) {
		values = append(values, T(m[1]))
	}
	if len(values) == 0 {
		t.Fatalf("%s has no constants of type %s", file, name)
	}
	return values
}
