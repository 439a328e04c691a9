package translate

import (
	"fmt"
	"regexp/syntax"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/regexsize"
)

// checkExpressions returns an error if the admin API could reject a route because a regular expression is too large.
// The rejection would keep the route's whole group in its previous form, even if that form lacks an access rule.
func checkExpressions(in api.RouteInput) error {
	expressions := []string{valueOr(in.Rewrite, api.RewriteInput{}).Regex}
	if in.Match.PathType == "regex" {
		expressions = append(expressions, in.Match.Path)
	}
	for _, conditions := range []map[string]string{in.Match.Headers, in.Match.Query} {
		for _, value := range conditions {
			if expr, ok := strings.CutPrefix(value, "~"); ok {
				expressions = append(expressions, expr)
			}
		}
	}
	for _, expr := range expressions {
		if re, err := syntax.Parse(expr, syntax.Perl); err == nil && regexsize.Of(re) > regexsize.Max {
			return fmt.Errorf("a regular expression compiles to more than %d instructions; use * or + instead of large repeat counts", regexsize.Max)
		}
	}
	return nil
}
