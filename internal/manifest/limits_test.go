package manifest

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

func lines(n int, format string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.NewReplacer("%d", fmt.Sprint(i), "%next", fmt.Sprint(i+1)).Replace(format) + "\n")
	}
	return b.String()
}

// The test is not parallel because it reads the allocation counter of the process.
func TestRead_rejectsExpensiveDocuments(t *testing.T) {
	long := "a: &a " + strings.Repeat("x", 100_000) + "\n"
	for name, tc := range map[string]struct {
		texts []string
		want  string
	}{
		"aliases of a long text":    {[]string{long + "b:\n" + lines(5000, "- *a")}, "aliases add more than 16 MiB"},
		"aliases in several files":  {[]string{long + "b:\n" + lines(100, "- *a"), "c" + long + "d:\n" + lines(100, "- *a")}, "b.yaml: line"},
		"aliases as keys":           {[]string{long + "b:\n" + lines(5000, "- *a : 1")}, "aliases add more"},
		"aliases of aliases":        {[]string{"a0: &a0 x\n" + lines(30, "a%next: &a%next [*a%d, *a%d, *a%d, *a%d]")}, "aliases add more"},
		"aliases as sections":       {[]string{"a: &a\n" + lines(5000, "- {}") + lines(900, "b%d: *a")}, "aliases add more"},
		"merges":                    {[]string{"a: &a\n" + lines(900, "  k%d: 1") + "b:\n" + lines(5000, "- <<: *a")}, "aliases add more"},
		"a large mapping":           {[]string{"a:\n" + lines(5000, "  k%d: 1")}, "a mapping must have at most 1000 keys, got 5000"},
		"a large mapping in JSON":   {[]string{`{"\/":{` + lines(5000, `"k%d":1,`) + `"k":1}}`}, "at most 1000 keys"},
		"one key repeated":          {[]string{lines(1000, "a: 1")}, `line 2: mapping key "a" already defined at line 1`},
		"deep nesting":              {[]string{"a: " + strings.Repeat("[", 5000) + strings.Repeat("]", 5000)}, "levels deep"},
		"deep nesting with aliases": {[]string{"a0: &a0 x\n" + lines(900, "a%next: &a%next [*a%d]")}, "levels deep"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := read(tc.texts...)
		runtime.ReadMemStats(&after)
		if err == nil || !strings.Contains(err.Error(), tc.want) || len(err.Error()) > 500 {
			t.Errorf("%s: error %.500v, want %q", name, err, tc.want)
		}
		if used := (after.TotalAlloc - before.TotalAlloc) >> 20; used > 20 {
			t.Errorf("%s: allocated %d MiB", name, used)
		}
	}
}

func TestRead_acceptsSharedDefaults(t *testing.T) {
	t.Parallel()
	m, err := read("backends:\n- &b {id: first, weight: 2, tags: [a, b]}\n" + lines(5000, "- {<<: *b, id: b%d}"))
	if err != nil {
		t.Fatal(err)
	}
	if got := m.Locate("/backends/5000/weight"); got != "a.yaml line 5002" {
		t.Errorf("Locate = %q", got)
	}
}
