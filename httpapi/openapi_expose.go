package httpapi

import (
	_ "embed"
	"maps"

	"go.yaml.in/yaml/v3"
)

//go:embed openapi_expose.yaml
var exposeYAML []byte

// documentExpose adds the paths for sites and local CAs to the OpenAPI document.
func documentExpose(doc map[string]any) error {
	var paths map[string]any
	if err := yaml.Unmarshal(exposeYAML, &paths); err != nil {
		return err
	}
	maps.Copy(member(doc, "paths"), paths)
	return nil
}
