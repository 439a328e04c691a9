package main

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// shares parses the POOL=WEIGHT pairs of a flag, preserving their order.
func shares(cmd *cobra.Command, flag string) (any, error) {
	pairs, err := cmd.Flags().GetStringArray(flag)
	if err != nil {
		return nil, err
	}
	out := []any{}
	for _, p := range pairs {
		if p == "" { // an empty value, as in --split "", clears the route's traffic split
			continue
		}
		pool, weight, _ := strings.Cut(p, "=")
		n, err := strconv.Atoi(weight)
		if pool == "" || err != nil {
			return nil, usagef("--%s must be POOL=WEIGHT, got %q", flag, p)
		}
		if pool == state.RespondShare {
			out = append(out, map[string]any{"respond": true, "weight": n})
			continue
		}
		out = append(out, map[string]any{"pool": pool, "weight": n})
	}
	return out, nil
}

// destination describes where a route sends requests: its pools, its redirect, or both. If a route has both, the pools
// serve the requests that are not redirected.
func (a *app) destination(r api.Route) string {
	pools := a.poolsText(r)
	if pools == "" && r.Respond.Status != 0 {
		pools = "respond " + strconv.Itoa(r.Respond.Status)
	}
	if r.Files != nil {
		pools = "files " + r.Files.Root
	}
	if r.Redirect.Status == 0 {
		return pools
	}
	for _, action := range actionsOf(r) {
		if action.Name == "redirect" {
			return strings.TrimPrefix(pools+", redirect "+action.Text, ", ")
		}
	}
	return pools
}

// poolsText returns a route's pool, or the pools and weights of its split.
func (a *app) poolsText(r api.Route) string {
	if len(r.Split) == 0 {
		return a.nameOf(r.BackendPool)
	}
	parts := make([]string, len(r.Split))
	for i, s := range r.Split {
		parts[i] = fmt.Sprintf("%s=%d", firstOf(a.nameOf(s.Pool), state.RespondShare), s.Weight)
	}
	return strings.Join(parts, " ")
}

// actionsOf returns the actions that a route applies to requests.
func actionsOf(r api.Route) []state.RouteAction {
	var spec state.RouteSpec
	b, err := json.Marshal(r)
	if err != nil || json.Unmarshal(b, &spec) != nil { // cannot fail: api.Route and state.RouteSpec have the same fields
		return nil
	}
	return spec.Actions()
}

// actionFact formats a route action as a labeled line, such as "Rate limit: ...".
func actionFact(name, text string) fact {
	if name == "https" {
		return fact{"HTTPS", text}
	}
	name = strings.NewReplacer("_", " ", "cors", "CORS").Replace(name)
	return fact{strings.ToUpper(name[:1]) + name[1:], text}
}
