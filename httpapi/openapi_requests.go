package httpapi

import (
	_ "embed"
	"maps"

	"go.yaml.in/yaml/v3"
)

//go:embed openapi_requests.yaml
var requestsYAML []byte

// documentRequests adds the paths for recent and live requests to the OpenAPI document.
func documentRequests(doc map[string]any) error {
	var paths map[string]any
	if err := yaml.Unmarshal(requestsYAML, &paths); err != nil {
		return err
	}
	maps.Copy(member(doc, "paths"), paths)
	return nil
}
