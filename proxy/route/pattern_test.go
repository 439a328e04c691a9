package route

import (
	"regexp"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestPattern_required(t *testing.T) {
	t.Parallel()
	for expr, want := range map[string][]string{
		`/api/v[0-9]+/users/[0-9]+`: {"/users/", "/api/v"},
		`/(img)+/.*\.png`:           {".png", "/", "img", "/"},
		`(/old)?(/x)*(/y){0,2}`:     nil,
		`one|two`:                   nil,
		`(?i)/admin`:                nil,
		`/\x{FFFD}`:                 nil,
		`/\Qa.b`:                    {"/a.b"},
	} {
		if got := newPattern(expr).required; !slices.Equal(got, want) {
			t.Errorf("%s requires %q, want %q", expr, got, want)
		}
	}
}

// The search for required literals must never reject a string that the expression matches.
func TestPattern_acceptsEveryMatch(t *testing.T) {
	t.Parallel()
	var expr *rapid.Generator[string]
	expr = rapid.Custom(func(t *rapid.T) string {
		out := ""
		for range rapid.IntRange(1, 3).Draw(t, "terms") {
			term := rapid.SampledFrom([]string{"", "", "ab", "K", "/", "é", ".", "[a-c]", "[Aa]", `\x{FFFD}`, `\n`}).Draw(t, "term")
			if term == "" {
				term = rapid.SampledFrom([]string{"(", "(?:", "(?i:", "(a|", "(ab|"}).Draw(t, "group") + expr.Draw(t, "inner") + ")"
			}
			out += term + rapid.SampledFrom([]string{"", "", "?", "*", "+", "{0,2}", "{2}", "+?"}).Draw(t, "repeat")
		}
		return out
	})
	rapid.Check(t, func(t *rapid.T) {
		e := expr.Draw(t, "expr")
		if _, err := regexp.Compile(e); err != nil || len(e) > 60 {
			t.Skip("the expression is too large")
		}
		if s := rapid.StringMatching(e).Draw(t, "match"); anchored(e).MatchString(s) && !newPattern(e).MatchString(s) {
			t.Fatalf("%s does not match %q", e, s)
		}
	})
}

func FuzzPattern(f *testing.F) {
	f.Add(`/api/v[0-9]+/users/[0-9]+`, "/api/v2/users/7")
	f.Add(`/a\x{FFFD}b`, "/a\xffb")
	f.Add(`/(?i)k/x`, "/\u212a/X")
	f.Add(`/[Aa]b(cd|ce)?`, "/Ab")
	f.Add(`/\Qa(`, "/a(")
	f.Fuzz(func(t *testing.T, expr, s string) {
		if _, err := regexp.Compile(expr); err != nil || len(expr) > 200 {
			t.Skip()
		}
		if got, want := newPattern(expr).MatchString(s), anchored(expr).MatchString(s); got != want {
			t.Errorf("%s matches %q: got %t, want %t", expr, s, got, want)
		}
	})
}
