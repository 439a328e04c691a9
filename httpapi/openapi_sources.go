package httpapi

import (
	_ "embed"
	"maps"

	"go.yaml.in/yaml/v3"
)

//go:embed openapi_sources.yaml
var sourcesYAML []byte

// documentSources adds the paths for the groups and writers of sources to the OpenAPI document.
func documentSources(doc map[string]any) error {
	var own struct {
		Paths   map[string]any
		Objects map[string]any // the parameter of DELETE /sources/{id}
	}
	if err := yaml.Unmarshal(sourcesYAML, &own); err != nil {
		return err
	}
	paths := member(doc, "paths")
	maps.Copy(paths, own.Paths)
	remove := member(member(paths, "/sources/{id}"), "delete")
	params, _ := remove["parameters"].([]any)
	remove["parameters"] = append(params, own.Objects)
	return nil
}
