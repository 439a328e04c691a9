package httpapi

import (
	_ "embed"
	"encoding/json"
	"errors"
	"strings"

	"go.yaml.in/yaml/v3"
)

//go:embed openapi.yaml
var openAPIYAML []byte

// openAPIJSON builds the complete OpenAPI document as JSON. It adds the version, the generated schemas, and the
// parameters, responses and permissions that endpoints share.
func openAPIJSON(version string, endpoints []endpoint) ([]byte, error) {
	var doc map[string]any
	if err := yaml.Unmarshal(openAPIYAML, &doc); err != nil {
		return nil, err
	}
	info, ok := doc["info"].(map[string]any)
	if !ok {
		return nil, errors.New("the OpenAPI document has no info section")
	}
	info["version"] = version
	if err := documentResources(doc); err != nil {
		return nil, err
	}
	if err := documentDashboard(doc); err != nil {
		return nil, err
	}
	if err := documentExpose(doc); err != nil {
		return nil, err
	}
	if err := documentRequests(doc); err != nil {
		return nil, err
	}
	if err := documentSources(doc); err != nil {
		return nil, err
	}
	documentReads(doc, endpoints)
	documentAccess(doc, endpoints)
	documentNotes(doc, endpoints)
	documentWarnings(doc, endpoints)
	b, err := json.Marshal(doc)
	return append(b, '\n'), err
}

// documentNotes adds the X-Change-Note header to every operation that accepts an Idempotency-Key.
func documentNotes(doc map[string]any, endpoints []endpoint) {
	for _, e := range endpoints {
		op := member(member(member(doc, "paths"), e.path), strings.ToLower(e.method))
		if params, _ := op["parameters"].([]any); hasRef(params, "#/components/parameters/IdempotencyKey") {
			op["parameters"] = append(params, map[string]any{"$ref": "#/components/parameters/ChangeNote"})
		}
	}
}
