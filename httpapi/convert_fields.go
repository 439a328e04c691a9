package httpapi

import (
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/lbnode/lbnode/state"
)

// responseFrom returns a function that fills each field of the API type R from the field of the same name in the stored
// type S. A field that R lacks or tags as secret is never copied. Durations become text, and lists and maps are never
// null. The response shares maps with the stored value.
func responseFrom[R, S any]() func(*S) R {
	compiled := sync.OnceValue(func() copier { return copierFor(reflect.TypeFor[R](), reflect.TypeFor[S]()) })
	return func(stored *S) (out R) {
		compiled()(reflect.ValueOf(&out).Elem(), reflect.ValueOf(stored).Elem())
		return out
	}
}

// A copier fills a zero value of a response from a stored value.
type copier func(to, from reflect.Value)

// copierFor panics if the types do not fit. That is a bug, which every test with such a response catches.
func copierFor(response, stored reflect.Type) copier {
	kind := response.Kind()
	switch {
	case stored.Kind() == reflect.Pointer:
		inner := copierFor(response, stored.Elem())
		return func(to, from reflect.Value) {
			if !from.IsNil() {
				inner(to, from.Elem())
			} else if kind != reflect.Pointer {
				inner(to, reflect.Zero(stored.Elem()))
			}
		}
	case kind == reflect.Pointer:
		inner := copierFor(response.Elem(), stored)
		return func(to, from reflect.Value) {
			to.Set(reflect.New(response.Elem()))
			inner(to.Elem(), from)
		}
	case kind == reflect.String && stored == reflect.TypeFor[state.Duration]():
		return func(to, from reflect.Value) { to.SetString(state.Duration(from.Int()).String()) }
	case kind != stored.Kind():
		panic(fmt.Sprintf("httpapi: cannot copy %s to %s", stored, response))
	case kind == reflect.String: // unlike Convert, this does not allocate
		return func(to, from reflect.Value) { to.SetString(from.String()) }
	case kind == reflect.Slice:
		return listCopier(response, stored)
	case kind == reflect.Map:
		return func(to, from reflect.Value) {
			if from.IsNil() {
				from = reflect.MakeMap(stored)
			}
			to.Set(from)
		}
	case response == stored:
		return reflect.Value.Set
	case kind == reflect.Struct:
		return structCopier(response, stored)
	}
	return func(to, from reflect.Value) { to.Set(from.Convert(response)) }
}

func listCopier(response, stored reflect.Type) copier {
	element := copierFor(response.Elem(), stored.Elem())
	empty := reflect.MakeSlice(response, 0, 0)
	return func(to, from reflect.Value) {
		to.Set(empty)
		to.Grow(from.Len())
		to.SetLen(from.Len())
		for i := range from.Len() {
			element(to.Index(i), from.Index(i))
		}
	}
}

func structCopier(response, stored reflect.Type) copier {
	var fields []copier
	for f := range response.Fields() {
		source, ok := stored.FieldByName(f.Name)
		if !ok || f.Tag.Get("secret") == "true" {
			continue
		}
		inner := copierFor(f.Type, source.Type)
		isOptional := strings.Contains(f.Tag.Get("json"), ",omit")
		fields = append(fields, func(to, from reflect.Value) {
			if value := from.FieldByIndex(source.Index); !isOptional || !value.IsZero() {
				inner(to.FieldByIndex(f.Index), value)
			}
		})
	}
	return func(to, from reflect.Value) {
		for _, field := range fields {
			field(to, from)
		}
	}
}
