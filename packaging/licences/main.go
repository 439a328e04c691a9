// Command licences prints the licenses of lbnode and of all linked code, which must accompany every copy.
//
//	licences [-C DIR] PACKAGE…
//
// With -C, the packages belong to the module in DIR. GOOS selects the operating system, which is Linux by default.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const module = "github.com/lbnode/lbnode"

func main() {
	if err := run(os.Stdout, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "licences:", err)
		os.Exit(1)
	}
}

// linked describes a package that is linked into the binaries, from another module or the standard library.
type linked struct {
	Dir      string
	Standard bool
	Module   *struct{ Path, Version, Dir string }
}

// notice is a license text and the modules that it applies to.
type notice struct {
	text string
	of   []string
}

func run(w io.Writer, packages []string) error {
	own, err := os.ReadFile("LICENSE")
	if err != nil {
		return err
	}
	all, err := list(packages)
	if err != nil {
		return err
	}
	notices, err := collect(all)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "lbnode, https://%s, is licensed under the Apache License 2.0, which appears at the end.\n\n", module)
	fmt.Fprint(w, "Its programs contain the following software, unmodified, each under its own license. `go mod download MODULE@VERSION` fetches the source.\n")
	for _, n := range notices {
		fmt.Fprintf(w, "\n%s\n%s\n\n%s\n", strings.Repeat("-", 80), strings.Join(n.of, "\n"), n.text)
	}
	_, err = fmt.Fprintf(w, "\n%s\nlbnode\n\n%s", strings.Repeat("-", 80), own)
	return err
}

func list(packages []string) ([]linked, error) {
	var dirFlag []string // The go command accepts -C only as its first flag.
	if len(packages) > 2 && packages[0] == "-C" {
		dirFlag, packages = packages[:2], packages[2:]
	}
	cmd := exec.Command("go", slices.Concat([]string{"list"}, dirFlag, []string{"-deps", "-json=Dir,Standard,Module"}, packages)...)
	cmd.Env = append(os.Environ(), "GOOS="+cmp.Or(os.Getenv("GOOS"), "linux"))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var all []linked
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p linked
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, err
		}
		if p.Standard || !strings.HasPrefix(p.Module.Path+"/", module+"/") {
			all = append(all, p)
		}
	}
}

// collect reads the notices in each package's directory and its parents up to the module root, since some modules
// include third-party code.
func collect(all []linked) ([]notice, error) {
	var notices []notice
	seen := map[string]int{} // text → index in notices
	for _, p := range all {
		name, root := p.origin()
		found := false
		for dir := p.Dir; len(dir) >= len(root); dir = filepath.Dir(dir) {
			texts, err := read(dir)
			if err != nil {
				return nil, err
			}
			for _, text := range texts {
				i, ok := seen[text]
				if !ok {
					i = len(notices)
					seen[text] = i
					notices = append(notices, notice{text: text})
				}
				if !slices.Contains(notices[i].of, name) {
					notices[i].of = append(notices[i].of, name)
				}
				found = true
			}
		}
		if !found {
			return nil, fmt.Errorf("found no license for %s in %s", name, root)
		}
	}
	for _, n := range notices {
		slices.Sort(n.of)
	}
	slices.SortStableFunc(notices, func(a, b notice) int { return strings.Compare(a.of[0], b.of[0]) })
	return notices, nil
}

// origin returns the name and root directory of the package's module.
func (p linked) origin() (name, root string) {
	if p.Standard {
		root, _, _ = strings.Cut(filepath.ToSlash(p.Dir), "/src/")
		return "The Go standard library", filepath.FromSlash(root)
	}
	return p.Module.Path + " " + p.Module.Version, p.Module.Dir
}

var fileName = regexp.MustCompile(`(?i)^(licen[sc]e|copying|notice|copyright|patents)([.-].*)?$`)

// read returns the texts of the license and notice files in dir.
func read(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var texts []string
	for _, e := range entries {
		if !e.Type().IsRegular() || !fileName.MatchString(e.Name()) || strings.HasSuffix(e.Name(), ".go") {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return nil, err
		}
		texts = append(texts, strings.TrimSpace(strings.ReplaceAll(string(b), "\r\n", "\n")))
	}
	return texts, nil
}
