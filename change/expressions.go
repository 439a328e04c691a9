package change

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/regexsize"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// routeExpressions holds the fields of a route that may contain regular expressions.
type routeExpressions struct {
	Match   state.Match   `json:"match"`
	Rewrite state.Rewrite `json:"rewrite"`
}

// expressionsOf returns a copy of the regular expression fields of route id, or the zero value if there is no such
// route.
func expressionsOf(v *state.View, id string) routeExpressions {
	r, ok := v.Route(id)
	if !ok {
		return routeExpressions{}
	}
	e := routeExpressions{r.Match, r.Rewrite}
	e.Match.Headers, e.Match.Query = maps.Clone(r.Match.Headers), maps.Clone(r.Match.Query)
	e.Match.Hosts, e.Match.Clients = nil, nil // decoding a patch into e must not overwrite the stored lists
	return e
}

// costlyExpression is a regular expression above regexsize.Max.
type costlyExpression struct {
	pointer, text string
	size          int
}

func (e costlyExpression) problem() string {
	return fmt.Sprintf("is too expensive to evaluate: it costs %d instructions, and the limit is %d; use * or + instead of large repeat counts such as {1000}",
		e.size, regexsize.Max)
}

// costly returns the expressions that exceed the limit, sorted by pointer.
func (e routeExpressions) costly() (out []costlyExpression) {
	check := func(pointer, text string) {
		re, err := syntax.Parse(text, syntax.Perl)
		if err != nil {
			return // an invalid expression is reported by Validate instead
		}
		if size := regexsize.Cost(re); size > regexsize.Max {
			out = append(out, costlyExpression{pointer, text, size})
		}
	}
	if e.Match.PathType == state.PathRegex {
		check("/match/path", e.Match.Path)
	}
	for field, conditions := range map[string]map[string]string{"/match/headers/": e.Match.Headers, "/match/query/": e.Match.Query} {
		for name, value := range conditions {
			if text, ok := strings.CutPrefix(value, "~"); ok {
				check(field+strings.ReplaceAll(strings.ReplaceAll(name, "~", "~0"), "/", "~1"), text)
			}
		}
	}
	if e.Rewrite.Regex != "" {
		check("/rewrite/regex", e.Rewrite.Regex)
	}
	slices.SortFunc(out, func(a, b costlyExpression) int { return strings.Compare(a.pointer, b.pointer) })
	return out
}

// checkExpressions rejects operations that add a regular expression larger than regexsize.Max to a route. An
// expression that the route already has is accepted.
func (c *Change) checkExpressions() error {
	v := c.Store.View()
	written := map[string]routeExpressions{} // a patch applies on top of earlier operations in the same request
	var errs strictjson.Errors
	for i, op := range c.Command.Ops {
		if op.Kind != state.KindRoute || len(errs) > strictjson.MaxErrors {
			continue
		}
		var e routeExpressions
		if op.Verb == state.VerbPatch {
			var ok bool
			if e, ok = written[op.ID]; !ok {
				e = expressionsOf(v, op.ID)
			}
		}
		if json.Unmarshal(op.Value, &e) != nil {
			continue // op is a deletion, or has a malformed value that state.Apply will reject
		}
		written[op.ID] = e
		for _, found := range e.costly() {
			if !slices.Contains(expressionsOf(v, op.ID).costly(), found) {
				errs = append(errs, strictjson.Error{Pointer: c.Pointers[i] + found.pointer, Message: found.problem()})
			}
		}
	}
	if len(errs) > 0 {
		return errs
	}
	return nil
}

// adviseExpressions warns about regular expressions that exceed regexsize.Max. Such a route was stored before the limit
// existed.
func (a *adviser) adviseExpressions() {
	for _, at := range a.refs {
		if at.Kind == state.KindRoute {
			for _, found := range expressionsOf(a.after, at.ID).costly() {
				a.add("route %q: %s %s", a.names.Route(at.ID), found.pointer, found.problem())
			}
		}
	}
}
