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

The last column lists the lbnode packages that each package may import. The rules are in ` + "`test/archtest`" + `.

| Package | Summary | May import |
|---|---|---|
`

// TestReference checks that the table of packages in the documentation matches the package comments and the import
// rules.
func TestReference(t *testing.T) {
	t.Parallel()
	const file = "../../docs/internals/packages.md"
	subject := regexp.MustCompile(`^(Package|Command) \w+ (is )?`)
	var want strings.Builder
	want.WriteString(packagesHeader)
	for _, p := range list(t) {
		name, imports := strings.TrimPrefix(p.ImportPath, module), "–"
		if ours := rules[name].ours; len(ours) > 0 {
			imports = strings.ReplaceAll("`"+strings.Join(ours, "`, `")+"`", "`"+anyOurs+"`", "all")
		}
		fmt.Fprintf(&want, "| `%s` | %s | %s |\n", name, strings.TrimSuffix(subject.ReplaceAllString(p.Doc, ""), "."), imports)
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
