package httpapi

import (
	_ "embed"
	"maps"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/lbnode/lbnode/state"
)

// collectionYAML has the paths of a collection with the usual verbs: {kind}, {Kind}, {kinds} and {Kinds} stand for names.
//
//go:embed openapi_collection.yaml
var collectionYAML string

// schemasYAML holds the schemas that "make docs" generates from package api.
//
//go:embed openapi_schemas.yaml
var schemasYAML []byte

// documentResources adds the generated schemas and the paths of each kind's collection. The schemas and paths that doc
// already has are applied to them as merge patches, so null removes an entry.
func documentResources(doc map[string]any) error {
	var generated map[string]any
	if err := yaml.Unmarshal(schemasYAML, &generated); err != nil {
		return err
	}
	components := member(doc, "components")
	schemas := merged(generated, member(components, "schemas"))
	components["schemas"] = schemas
	documentKinds(schemas)
	paths := member(doc, "paths")
	for _, res := range resources() {
		plural := strings.TrimPrefix(res.path, "/")
		if res.only != "" {
			continue
		}
		text := strings.NewReplacer("{kinds}", plural, "{Kinds}", capital(plural), "{kind}", string(res.kind), "{Kind}", capital(string(res.kind))).Replace(collectionYAML)
		var usual map[string]any
		if err := yaml.Unmarshal([]byte(text), &usual); err != nil {
			return err
		}
		for path, said := range usual {
			own := member(paths, path)
			whole, _ := said.(map[string]any)
			paths[path] = merged(whole, own)
		}
	}
	return nil
}

func capital(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

// documentKinds completes the schemas that list the kinds.
func documentKinds(schemas map[string]any) {
	sections := member(member(schemas, "ApplyInput"), "properties")
	for _, res := range resources() {
		section := map[string]any{"type": "array", "items": map[string]any{"type": "object", "required": []any{"id"}}}
		if res.only != "" {
			section = map[string]any{"type": "object", "description": "as in PUT " + res.path + "; left out: they stay as they are, also with prune"}
		}
		if configured(res.kind).config {
			sections[res.path[1:]] = section
		}
	}
	member(schemas, "Kind")["enum"] = state.Kinds()
	member(member(member(schemas, "TxnOp"), "properties"), "kind")["enum"] = configKinds()
}

// merged is a document with a merge patch (RFC 7396) in it.
func merged(doc, patch map[string]any) map[string]any {
	out := maps.Clone(doc)
	for name, v := range patch {
		was, isMap := out[name].(map[string]any)
		now, both := v.(map[string]any)
		switch {
		case v == nil:
			delete(out, name)
		case isMap && both:
			out[name] = merged(was, now)
		default:
			out[name] = v
		}
	}
	return out
}
