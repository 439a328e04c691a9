package archtest

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "regenerate docs/internals/packages.md")

const packagesHeader = `<!-- Made by scripts/docs -->
# Packages

The import table in ` + "`test/archtest/arch_test.go`" + ` lists what each package may import.

| Package | Summary |
|---|---|
`

// TestReference checks that the table of packages in the documentation matches the package comments.
func TestReference(t *testing.T) {
	t.Parallel()
	const file = "../../docs/internals/packages.md"
	subject := regexp.MustCompile(`^(Package|Command) \w+ (is )?`)
	var want strings.Builder
	want.WriteString(packagesHeader)
	for _, p := range list(t) {
		name := strings.TrimPrefix(p.ImportPath, module)
		fmt.Fprintf(&want, "| `%s` | %s |\n", name, strings.TrimSuffix(subject.ReplaceAllString(p.Doc, ""), "."))
	}
	if *update {
		if err := os.WriteFile(file, []byte(want.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != want.String() {
		t.Errorf("%s is out of date; run make docs (read error: %v)", file, err)
	}
}
