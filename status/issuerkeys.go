package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// KeyFailure describes a JWT issuer whose keys a node failed to fetch. Nodes exchange it as JSON.
type KeyFailure struct {
	Kind    string `json:"kind"` // "route" or "frontend"; Kind and ID identify the object that uses the keys
	ID      string `json:"id"`
	URL     string `json:"url"`
	Error   string `json:"error"`
	HasKeys bool   `json:"has_keys"` // keys from an earlier fetch are still in use
}

// issuerKeys returns a finding for each failure to fetch a JWT issuer's keys. Nodes with the same failure share a finding.
func (f Facts) issuerKeys() (out []Finding) {
	var failures []KeyFailure
	nodes := map[KeyFailure][]string{}
	for _, node := range slices.Sorted(maps.Keys(f.KeyFailures)) {
		for _, k := range f.KeyFailures[node] {
			if nodes[k] == nil {
				failures = append(failures, k)
			}
			nodes[k] = append(nodes[k], node)
		}
	}
	for _, k := range failures {
		level, effect := api.LevelCritical, "responds to tokens with 503"
		if k.HasKeys {
			level, effect = api.LevelWarning, "uses outdated keys"
		}
		problem := fmt.Sprintf("%s %s %s, because %s cannot fetch %s: %s", k.Kind, f.Names.Of(state.Kind(k.Kind), k.ID), effect, strings.Join(nodes[k], ", "), k.URL, k.Error)
		fix := fmt.Sprintf("make that URL reachable, or correct it with `lbctl set %s %s --jwks-url URL`; a node tries again when it receives a token", k.Kind, f.Names.Arg(state.Kind(k.Kind), k.ID))
		o := JWKSFailing.Finding(k.Kind, k.ID, problem, fix).WithLevel(level)
		o.Nodes = nodes[k]
		out = append(out, o)
	}
	return out
}
