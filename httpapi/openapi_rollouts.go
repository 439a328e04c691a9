package httpapi

import (
	_ "embed"
	"strings"

	"go.yaml.in/yaml/v3"
)

// rolloutActionYAML is the template for the path of an action on a rollout.
//
//go:embed openapi_rollouts.yaml
var rolloutActionYAML string

// documentRollouts adds the actions on a rollout to the OpenAPI document.
func documentRollouts(doc map[string]any) error {
	for action, summary := range map[string]string{
		"pause":   "Keep a rollout at its current share",
		"resume":  "Restart the current step of a paused rollout",
		"promote": "Send all traffic to the new version now",
		"abort":   "Send all traffic back to the old version",
	} {
		var item map[string]any
		text := strings.NewReplacer("{action}", action, "{summary}", summary).Replace(rolloutActionYAML)
		if err := yaml.Unmarshal([]byte(text), &item); err != nil {
			return err
		}
		member(doc, "paths")["/rollouts/{id}/"+action] = item
	}
	return nil
}
