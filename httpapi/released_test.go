package httpapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/lbnode/lbnode/test/released"
)

// The OpenAPI document keeps the paths, parameters, responses, fields and values of earlier releases. The other tests
// check the server against that document.
func TestReleased(t *testing.T) {
	t.Parallel()
	doc, err := document()
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			name := method + " " + path
			lines = append(lines, name)
			for _, p := range slices.Concat(item.Parameters, op.Parameters) {
				if p.Value.In != openapi3.ParameterInPath {
					lines = append(lines, fmt.Sprintf("%s %s %s", name, p.Value.In, p.Value.Name))
				}
			}
			if op.RequestBody != nil {
				lines = append(lines, contents(name+" takes", op.RequestBody.Value.Content)...)
			}
			for code, r := range op.Responses.Map() {
				if strings.HasPrefix(code, "2") { // error responses all use the Problem schema
					lines = append(lines, contents(name+" answers "+code, r.Value.Content)...)
				}
			}
		}
	}
	for name, s := range doc.Components.Schemas {
		lines = append(lines, schema(name, strings.HasSuffix(name, "Input"), s.Value)...)
	}
	released.Lines(t, "openapi.txt", lines, "POST /dashboard/plan") // the endpoints under /dashboard/ are not a stable API
}

func contents(name string, all openapi3.Content) []string {
	lines := []string{name}
	for media, c := range all {
		lines = append(lines, fmt.Sprintf("%s %s = %s", name, media, schemaType(c.Schema)))
	}
	return lines
}

// schema describes s as lines of text, one fact about a field or enum value per line. Comparing the lines between
// releases detects input fields that became required and response fields that became optional.
func schema(name string, input bool, s *openapi3.Schema) (lines []string) {
	for _, v := range s.Enum {
		lines = append(lines, fmt.Sprintf("%s may be %q", name, fmt.Sprint(v)))
	}
	for field, p := range s.Properties {
		full := name + "." + field
		lines = append(lines, full+" = "+schemaType(p))
		switch required := slices.Contains(s.Required, field); {
		case input && !required:
			lines = append(lines, full+" may be left out")
		case !input && required:
			lines = append(lines, full+" is always there")
		}
		if p.Ref == "" {
			lines = append(lines, schema(full, input, p.Value)...)
		}
	}
	for _, part := range slices.Concat(s.AllOf, s.AnyOf, s.OneOf) {
		if part.Ref == "" {
			lines = append(lines, schema(name, input, part.Value)...)
		}
	}
	if s.Items != nil && s.Items.Ref == "" {
		lines = append(lines, schema(name+"[]", input, s.Items.Value)...)
	}
	return lines
}

func schemaType(r *openapi3.SchemaRef) string {
	if r == nil {
		return "any"
	}
	if r.Ref != "" {
		return r.Ref[strings.LastIndex(r.Ref, "/")+1:]
	}
	s := r.Value
	var parts []string
	for _, part := range slices.Concat(s.AllOf, s.AnyOf, s.OneOf) {
		parts = append(parts, schemaType(part))
	}
	switch {
	case len(parts) > 0:
		return strings.Join(parts, " and ")
	case s.Type == nil:
		return "any"
	case s.Type.Is("array"):
		return "[]" + schemaType(s.Items)
	case s.Type.Is("object") && s.AdditionalProperties.Schema != nil:
		return "map of " + schemaType(s.AdditionalProperties.Schema)
	}
	return strings.Join(s.Type.Slice(), " or ")
}
