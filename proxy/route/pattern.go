package route

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"
)

// pattern is a regular expression that must match a whole string.
//
// Routes whose expressions begin with the same literal are tried one by one. Searching for the literals that every
// match must contain rules out most of them at a small fraction of the cost of running the expression.
type pattern struct {
	re       *regexp.Regexp
	required []string // substrings of every match
}

// newPattern compiles an already validated regular expression.
func newPattern(expr string) *pattern {
	p := &pattern{re: anchored(expr)}
	if tree, err := syntax.Parse(p.re.String(), syntax.Perl); err == nil { // cannot fail, because the same text has compiled
		p.required = appendRequired(nil, tree)
		slices.Reverse(p.required) // related routes usually differ near the end
	}
	return p
}

// appendRequired appends literals that occur in every string that re matches.
func appendRequired(list []string, re *syntax.Regexp) []string {
	switch re.Op {
	case syntax.OpLiteral:
		// U+FFFD also matches any invalid UTF-8 byte, so a substring search would miss some matches.
		if s := string(re.Rune); re.Flags&syntax.FoldCase == 0 && !strings.ContainsRune(s, utf8.RuneError) {
			list = append(list, s)
		}
	case syntax.OpConcat, syntax.OpCapture, syntax.OpPlus:
		for _, sub := range re.Sub {
			list = appendRequired(list, sub)
		}
	}
	return list
}

// MatchString reports whether the expression matches all of s.
func (p *pattern) MatchString(s string) bool {
	for _, literal := range p.required {
		if !strings.Contains(s, literal) {
			return false
		}
	}
	return p.re.MatchString(s)
}
