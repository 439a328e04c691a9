package api

import (
	"encoding/json"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// A client may write a response back through a node of version 0.5.0, which rejects unknown fields.
func TestResponses_omitUnusedNewFields(t *testing.T) {
	t.Parallel()
	const released = 7
	raw, err := json.Marshal(struct {
		Backend  Backend  `json:"backend"`
		Pool     Pool     `json:"pool"`
		Route    Route    `json:"route"`
		Files    Files    `json:"route.files"`
		Frontend Frontend `json:"frontend"`
		Provider Provider `json:"provider"`
	}{})
	if err != nil {
		t.Fatal(err)
	}
	var objects map[string]map[string]json.RawMessage
	if err := json.Unmarshal(raw, &objects); err != nil {
		t.Fatal(err)
	}
	for path, fields := range objects {
		for name := range fields {
			if state.FieldProtocol(path+"."+name) > released {
				t.Errorf("%s.%s is sent even if it is unused; add omitempty", path, name)
			}
		}
	}
}
