package client

import (
	"bytes"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/test/released"
)

// The exported names of api, client and sourcesync keep the types and values of earlier releases, so existing programs still
// compile.
func TestReleased(t *testing.T) {
	t.Parallel()
	const module = "github.com/lbnode/lbnode/"
	files := map[string]string{} // the compiler's export data file for each package
	list := exec.CommandContext(t.Context(), "go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", module+"api", module+"client", module+"sourcesync")
	var problems bytes.Buffer
	list.Stderr = &problems
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &problems)
	}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	imp := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
	var lines []string
	for _, name := range []string{"api", "client", "sourcesync"} {
		pkg, err := imp.Import(module + name)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, exported(pkg)...)
	}
	released.Lines(t, "go.txt", lines)
}

// exported returns one line for each exported name of pkg.
func exported(pkg *types.Package) (lines []string) {
	for _, name := range pkg.Scope().Names() {
		o := pkg.Scope().Lookup(name)
		if !o.Exported() {
			continue
		}
		full := pkg.Name() + "." + name
		switch o := o.(type) {
		case *types.Const:
			lines = append(lines, fmt.Sprintf("%s = %s %s", full, typeOf(o.Type()), o.Val().ExactString()))
		case *types.TypeName:
			lines = append(lines, members(full, o.Type())...)
		default:
			lines = append(lines, full+" = "+typeOf(o.Type()))
		}
	}
	return lines
}

// members describes a type's exported API as text: one line for the type itself, one for each exported field and
// method, and one if the type is comparable.
func members(name string, of types.Type) []string {
	var lines []string
	if types.Comparable(of) { // programs may use == on it, or use it as a map key
		lines = append(lines, name+"(==) = comparable")
	}
	switch u := of.Underlying().(type) {
	case *types.Struct:
		lines = append(lines, name+" = struct")
		for i := range u.NumFields() {
			if f := u.Field(i); f.Exported() {
				key, _, _ := strings.Cut(reflect.StructTag(u.Tag(i)).Get("json"), ",")
				lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s.%s = %s %s", name, f.Name(), typeOf(f.Type()), key)))
			}
		}
	case *types.Interface:
		lines = append(lines, name+" = interface")
	default:
		lines = append(lines, name+" = "+typeOf(u))
	}
	if !types.IsInterface(of) {
		of = types.NewPointer(of)
	}
	for m := range types.NewMethodSet(of).Methods() {
		if m.Obj().Exported() {
			lines = append(lines, name+"."+m.Obj().Name()+"() = "+typeOf(m.Type()))
		}
	}
	return lines
}

// typeOf formats a type without parameter names, which do not affect compatibility.
func typeOf(of types.Type) string {
	short := func(p *types.Package) string { return p.Name() }
	s, ok := of.(*types.Signature)
	if !ok {
		return types.TypeString(of, short)
	}
	bare := func(all *types.Tuple) *types.Tuple {
		var vars []*types.Var
		for v := range all.Variables() {
			vars = append(vars, types.NewParam(token.NoPos, nil, "", v.Type()))
		}
		return types.NewTuple(vars...)
	}
	return types.TypeString(types.NewSignatureType(nil, nil, nil, bare(s.Params()), bare(s.Results()), s.Variadic()), short)
}
