package naming_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	kindInProse   = regexp.MustCompile(`\b(frontend|route|pool|backend|certificate)s? $`)
	kindInCommand = regexp.MustCompile(`(--|lbctl (set|show) )(frontend|route|pool) $|lbctl deploy $`)
	kindValue     = regexp.MustCompile(`\.Kind(\(\))?$`)
	idValue       = regexp.MustCompile(`^(id|pool)$|\.(ID|Pool|BackendPool|Fallback|Parent|ObjectID\(\))$`)
)

// No message puts an ID after the kind of an object that can have a name.
func TestMessages_useNames(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"change", "change/exposure", "change/verdict", "status", "status/degraded", "httpapi"} {
		paths, err := filepath.Glob("../../" + dir + "/*.go")
		if err != nil || len(paths) == 0 {
			t.Fatalf("no files in %s: %v", dir, err)
		}
		for _, path := range paths {
			isAboutSources := strings.Contains(path, "httpapi/sources") // a source chooses the IDs of its objects
			if strings.HasSuffix(path, "_test.go") || isAboutSources {
				continue
			}
			files := token.NewFileSet()
			file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, id := range bareIDs(file) {
				t.Errorf("%s: the message shows %s, which may be a derived ID; look it up with naming.Names", files.Position(id.Pos()), types.ExprString(id))
			}
		}
	}
}

func TestBareIDs(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]int{
		`add("5%% of route %q use pool %s", r.ID, r.BackendPool)`: 2,
		`add("%s %q "+"fails", o.Kind(), o.ObjectID())`:           1,
		`"pool " + p.ID + " is empty"`:                            1,
		"\"run `lbctl set route \" + r.ID":                        1,
		"\"run `lbctl delete route \" + r.ID":                     0,
		`add("route %q", names.Route(r.ID))`:                      0,
	} {
		expr, err := parser.ParseExpr(source)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(bareIDs(expr)); got != want {
			t.Errorf("%s: found %d IDs, want %d", source, got, want)
		}
	}
}

// bareIDs returns the IDs that are formatted or concatenated where a name belongs.
func bareIDs(root ast.Node) (found []ast.Expr) {
	check := func(before string, value ast.Expr) {
		if needsName(before) && idValue.MatchString(types.ExprString(value)) {
			found = append(found, value)
		}
	}
	ast.Inspect(root, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			check(textOf(n.X), n.Y)
		case *ast.CallExpr:
			switch types.ExprString(n.Fun) {
			case "fmt.Errorf", "c.recordEvent": // logs keep IDs
				return false
			}
			for i, arg := range n.Args {
				eachOperand(textOf(arg), n.Args[i+1:], check)
			}
		}
		return true
	})
	return found
}

// eachOperand calls f with each operand of a format, and the text before it. An operand that is a kind counts as "route".
func eachOperand(format string, operands []ast.Expr, f func(before string, value ast.Expr)) {
	parts := strings.Split(strings.ReplaceAll(format, "%%", ""), "%")
	before := parts[0]
	for i := range min(len(operands), len(parts)-1) {
		f(before, operands[i])
		if kindValue.MatchString(types.ExprString(operands[i])) {
			before += "route" + strings.TrimPrefix(parts[i+1], "s")
		} else {
			before += parts[i+1]
		}
	}
}

func needsName(before string) bool {
	if strings.Count(before, "`")%2 == 1 {
		return kindInCommand.MatchString(before)
	}
	isMissing := strings.HasPrefix(before, "there is no ")
	return !isMissing && kindInProse.MatchString(before)
}

// textOf returns the literal text of a concatenation, with a question mark for each variable part.
func textOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if e.Kind == token.STRING {
			return e.Value[1 : len(e.Value)-1]
		}
	case *ast.BinaryExpr:
		return textOf(e.X) + textOf(e.Y)
	}
	return "?"
}
