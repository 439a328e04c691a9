package archtest

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the table of packages in docs/architecture.md")

// TestReference holds the table of packages to the rules. What a package is stays as the page has it; a new one begins with its comment.
func TestReference(t *testing.T) {
	t.Parallel()
	const file, head = "../../docs/architecture.md", "| package | what it is | may import (ours) |\n|---|---|---|\n"
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(page), head)
	table, after, _ := strings.Cut(rest, "\n\n")
	said := map[string]string{}
	for _, m := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\| (.*?) \\|").FindAllStringSubmatch(table, -1) {
		said[m[1]] = m[2]
	}
	var rows []string
	subject := regexp.MustCompile(`^(Package|Command) \w+ (is )?`)
	for _, p := range list(t) {
		name, imports := strings.TrimPrefix(p.ImportPath, module), "–"
		if ours := rules[name].ours; len(ours) > 0 {
			imports = strings.ReplaceAll("`"+strings.Join(ours, "`, `")+"`", "`"+anyOurs+"`", "all")
		}
		comment, _, _ := strings.Cut(subject.ReplaceAllString(p.Doc, ""), ":")
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s |", name, cmp.Or(said[name], strings.TrimSuffix(comment, ".")), imports))
	}
	switch want := strings.Join(rows, "\n"); {
	case *update:
		if err := os.WriteFile(file, []byte(before+head+want+"\n\n"+after), 0o644); err != nil {
			t.Fatal(err)
		}
	case table != want:
		t.Error("the table of packages in docs/architecture.md is out of date: make docs")
	}
}
