package docker

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/internal/strictjson"
)

var (
	errEmpty   = errors.New("is empty or has an empty entry; set a value, or remove the label")
	errNotBool = errors.New("must be true or false")
)

// setField parses text into the field of v that path selects. The path consists of JSON field names, and may end with the
// key of a map.
func setField(v reflect.Value, path []string, text string) error {
	if v.Kind() == reflect.Pointer {
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		v = v.Elem()
	}
	switch {
	case len(path) == 0:
		return setValue(v, text)
	case v.Kind() == reflect.Map:
		if v.IsNil() {
			v.Set(reflect.MakeMap(v.Type()))
		}
		entry := reflect.New(v.Type().Elem()).Elem()
		if err := setValue(entry, text); err != nil {
			return err
		}
		v.SetMapIndex(reflect.ValueOf(strings.Join(path, ".")), entry)
		return nil
	case v.Kind() != reflect.Struct:
		return fmt.Errorf("there is no field %q; put the whole value into the label without that suffix", path[0])
	}
	var names []string
	for i := range v.NumField() {
		name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
		if name == path[0] {
			return setField(v.Field(i), path[1:], text)
		}
		names = append(names, name)
	}
	return fmt.Errorf("there is no field %q; use one of %s", path[0], strings.Join(names, ", "))
}

// setValue parses text into v. A list of strings may be separated by commas. Other lists and objects must be JSON.
func setValue(v reflect.Value, text string) error {
	switch {
	case v.Kind() == reflect.String:
		v.SetString(text)
	case v.Kind() == reflect.Bool:
		b, err := strconv.ParseBool(text)
		if err != nil {
			return errNotBool
		}
		v.SetBool(b)
	case v.CanInt():
		n, err := strconv.ParseInt(text, 10, v.Type().Bits())
		if err != nil {
			return errors.New("must be a whole number")
		}
		v.SetInt(n)
	case v.CanFloat():
		f, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
			return errors.New("must be a number")
		}
		v.SetFloat(f)
	case v.Type() == reflect.TypeFor[[]string]() && !strings.HasPrefix(text, "["):
		list, err := splitList(text)
		v.Set(reflect.ValueOf(list))
		return err
	default:
		return setJSON(v, text)
	}
	return nil
}

func setJSON(v reflect.Value, text string) error {
	if !json.Valid([]byte(text)) {
		return errors.New("must be JSON in the format of the API")
	}
	if hasEmptyValue(text) {
		return errEmpty
	}
	// strictjson decodes only structs, so the value becomes the only field of a struct.
	holder := reflect.New(reflect.StructOf([]reflect.StructField{{Name: "Value", Type: v.Type(), Tag: `json:"value"`}}))
	_, err := strictjson.Decode([]byte(`{"value":`+text+"}"), holder.Interface(), strictjson.Options{})
	v.Set(holder.Elem().Field(0))
	return err
}

// hasEmptyValue reports whether valid JSON contains null or an empty string, list or object. The API treats such a value
// as an omitted field, which would turn an access rule off.
func hasEmptyValue(text string) bool {
	opened := false
	for d := json.NewDecoder(strings.NewReader(text)); ; {
		token, err := d.Token()
		if err != nil {
			return false
		}
		if token == nil || token == "" || opened && (token == json.Delim(']') || token == json.Delim('}')) {
			return true
		}
		opened = token == json.Delim('[') || token == json.Delim('{')
	}
}

// splitList returns the distinct entries of a comma-separated list.
func splitList(text string) (list []string, _ error) {
	for entry := range strings.SplitSeq(text, ",") {
		if entry = strings.TrimSpace(entry); entry == "" {
			return nil, errEmpty
		}
		if !slices.Contains(list, entry) {
			list = append(list, entry)
		}
	}
	return list, nil
}
