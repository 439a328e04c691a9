// Package released compares this version's public interface with earlier releases. [Lines] checks names, defaults and
// types against the files in testdata/release-VERSION at the repository root. testdata/README.md describes these files
// and how to record a new release.
package released

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// recordVar is the environment variable that names a release to record. If it is set, tests write the files instead of
// comparing them.
const recordVar = "RECORD_RELEASE"

const prefix = "release-"

// Dirs returns the directories of all releases, keyed by name.
func Dirs(t testing.TB) map[string]string {
	t.Helper()
	top := testdata(t)
	entries, err := os.ReadDir(top)
	if err != nil {
		t.Fatal(err)
	}
	dirs := map[string]string{}
	for _, e := range entries {
		if name, ok := strings.CutPrefix(e.Name(), prefix); ok {
			dirs[name] = filepath.Join(top, e.Name())
		}
	}
	if len(dirs) == 0 {
		t.Fatalf("%s has no release", top)
	}
	return dirs
}

// Recording returns the directory of the release being recorded, or "".
func Recording(t testing.TB) string {
	t.Helper()
	name := os.Getenv(recordVar)
	if name == "" {
		return ""
	}
	dir := filepath.Join(testdata(t), prefix+name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

// testdata returns the testdata directory at the root of the repository.
func testdata(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil; dir = filepath.Dir(dir) {
		if _, missing := os.Stat(filepath.Join(dir, "CHANGELOG.md")); missing == nil {
			return filepath.Join(dir, "testdata")
		}
		if dir == filepath.Dir(dir) {
			err = errors.New("no CHANGELOG.md above the test")
		}
	}
	t.Fatal(err)
	return ""
}

// Flags returns a line for each flag in the help text of a command, with the flag's default. In the text, each flag
// starts a line with two spaces and two hyphens.
func Flags(command, help string) (lines []string) {
	_, list, _ := strings.Cut(help, "\nFlags")
	defaultValue := regexp.MustCompile(`\(default ([^)]*)\)\s*$`)
	for _, entry := range strings.Split(list, "\n  --")[1:] {
		value := "none"
		if m := defaultValue.FindStringSubmatch(entry); m != nil {
			value = m[1]
		}
		lines = append(lines, command+" --"+strings.Fields(entry)[0]+" = default "+value)
	}
	return lines
}

// Lines checks that every line that a release recorded in file is still present in now. Each line has the form "name =
// properties". New lines are allowed.
//
// It skips the lines that start with one of the unstable prefixes, for which no release made a promise.
func Lines(t testing.TB, file string, now []string, unstable ...string) {
	t.Helper()
	slices.Sort(now)
	now = slices.Compact(now)
	if dir := Recording(t); dir != "" {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(strings.Join(now, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	have := make(map[string]string, len(now))
	for _, line := range now {
		name, what, _ := strings.Cut(line, " = ")
		have[name] = what
	}
	found := false
	for release, dir := range Dirs(t) {
		b, err := os.ReadFile(filepath.Join(dir, file))
		if errors.Is(err, fs.ErrNotExist) {
			continue // this release has no such file
		}
		if err != nil {
			t.Fatal(err)
		}
		found = true
		for line := range strings.Lines(string(b)) {
			name, was, _ := strings.Cut(strings.TrimSpace(line), " = ")
			switch is, ok := have[name]; {
			case slices.ContainsFunc(unstable, func(prefix string) bool { return strings.HasPrefix(name, prefix) }):
			case !ok:
				t.Errorf("%s is gone. Release %s had it, and what uses it must go on working: keep it, beside its successor if there is one.", name, release)
			case name == "api.Protocol": // a version number, which rises
			case is != was:
				t.Errorf("%s is %q, and was %q in release %s. What relies on that must go on working: give the new meaning a new name.", name, is, was, release)
			}
		}
	}
	if !found {
		t.Errorf("no release has %s", file)
	}
}
