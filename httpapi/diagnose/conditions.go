package diagnose

import (
	"maps"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
)

// Condition is a degraded state that a node reports about itself. Nodes exchange conditions as JSON, so a node also
// shows the conditions that only a newer version knows.
type Condition struct {
	Level string    `json:"level"`
	Code  string    `json:"code"`
	Text  string    `json:"text"` // continues the sentence "node lb1 ..."
	Fix   string    `json:"fix"`
	Since time.Time `json:"since,omitzero"`
}

func (f Facts) conditions() (out []api.Finding) {
	for _, node := range slices.Sorted(maps.Keys(f.Conditions)) {
		for _, c := range f.Conditions[node] {
			o := api.Finding{Level: c.Level, Code: c.Code, Kind: "node", ID: node, Text: "node " + node + " " + c.Text, Fix: c.Fix}
			if !c.Since.IsZero() {
				o.Since = new(c.Since.UTC())
			}
			out = append(out, o)
		}
	}
	return out
}
