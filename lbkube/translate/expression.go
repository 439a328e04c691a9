package translate

import (
	"fmt"
	"regexp/syntax"
	"strings"

	"github.com/lbnode/lbnode/api"
)

// maxInstructions is the admin API's limit on the size of a compiled regular expression.
const maxInstructions = 3000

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
		if re, err := syntax.Parse(expr, syntax.Perl); err == nil && instructions(re) > maxInstructions {
			return fmt.Errorf("a regular expression compiles to more than %d instructions; use * or + instead of large repeat counts", maxInstructions)
		}
	}
	return nil
}

// instructions returns an upper bound on the size of re after compilation.
func instructions(re *syntax.Regexp) int {
	n := 1
	for _, sub := range re.Sub {
		n += instructions(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpRepeat:
		return n * max(re.Min, re.Max, 1)
	case syntax.OpCapture, syntax.OpAlternate:
		return n + len(re.Sub)
	}
	return n
}
