package state

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"unicode"
)

// Each verdict is that of the releases built with Go 1.26. A node that differs would diverge from them in a mixed cluster.
func TestRegex_scripts(t *testing.T) {
	t.Parallel()
	for re, want := range map[string]bool{
		`\p{Greek}\pL\P{^han}\p{Uppercase_Letter}`: true,
		`\\p{Garay}`:         true,
		`\Q\p{Garay}\E`:      true,
		`\Q\p{Garay}`:        true,
		`\p{Garay}`:          false,
		`\\\p{Garay}`:        false,
		`\Q\\E\p{Garay}`:     false,
		`[a\P{^old italic}]`: false,
		`\pL\p{Old_Italic}`:  false,
		`\p{SignWriting}`:    false,
	} {
		var c checks
		c.regex("/match/path", re)
		if got := len(c.errs) == 0; got != want {
			t.Errorf("%s is accepted: %t, want %t (%v)", re, got, want, c.errs)
		}
	}
}

// If a new version of Go fails this test, add its scripts to laterScripts.
func TestRegex_noNewClasses(t *testing.T) {
	t.Parallel()
	names := slices.Concat(slices.Collect(maps.Keys(unicode.Scripts)), slices.Collect(maps.Keys(unicode.Categories)), slices.Collect(maps.Keys(unicode.CategoryAliases)))
	accepted := slices.DeleteFunc(names, func(name string) bool {
		var c checks
		c.regex("/match/path", `\p{`+name+`}`)
		return len(c.errs) > 0
	})
	const released = 197
	if len(accepted) != released {
		t.Errorf("%d classes are accepted, want the %d of earlier releases: %s", len(accepted), released, strings.Join(accepted, " "))
	}
}
