package archtest

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	fencedBlock  = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpan     = regexp.MustCompile("`[^`\n]*`")
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading      = regexp.MustCompile(`(?m)^#+ (.*)`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN_ -]`)
	manualPath   = regexp.MustCompile(`\bdocs/[\w/-]+\.(?:md|png)(?:#[\w-]+)?`)
)

// TestLinks checks that relative links in Markdown files, and paths to the manual in all text files, lead to a file and a
// heading that exist.
func TestLinks(t *testing.T) {
	root := os.DirFS("../..")
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			// Skip testdata too, because the recorded output of earlier releases links to pages that may no longer
			// exist.
			if slices.Contains([]string{".git", "bin", "dist", "run", "testdata"}, entry.Name()) {
				return fs.SkipDir
			}
			return nil
		}
		if !entry.Type().IsRegular() {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		for _, target := range linkTargets(name, string(text)) {
			if !resolves(root, target) {
				t.Errorf("%s: %s does not exist", name, target)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// linkTargets returns the targets of a file's links, relative to the repository's root.
func linkTargets(name, text string) []string {
	targets := manualPath.FindAllString(text, -1)
	if path.Ext(name) == ".md" {
		prose := codeSpan.ReplaceAllString(fencedBlock.ReplaceAllString(text, ""), "")
		for _, m := range markdownLink.FindAllStringSubmatch(prose, -1) {
			if strings.HasPrefix(m[1], "#") {
				targets = append(targets, name+m[1])
			} else if !strings.Contains(m[1], ":") {
				targets = append(targets, path.Join(path.Dir(name), m[1]))
			}
		}
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}

// resolves reports whether target, a path with an optional anchor, exists. It derives anchors from headings as GitHub does.
func resolves(root fs.FS, target string) bool {
	name, anchor, _ := strings.Cut(target, "#")
	if anchor == "" {
		_, err := fs.Stat(root, name)
		return err == nil
	}
	text, err := fs.ReadFile(root, name)
	if err != nil {
		return false
	}
	if strings.Contains(string(text), `<a id="`+anchor+`">`) { // left behind by a section that has moved
		return true
	}
	seen := map[string]int{}
	for _, m := range heading.FindAllStringSubmatch(fencedBlock.ReplaceAllString(string(text), ""), -1) {
		title := strings.ToLower(markdownLink.ReplaceAllString(m[1], ""))
		id := strings.ReplaceAll(notInAnchor.ReplaceAllString(title, ""), " ", "-")
		if n := seen[id]; anchor == id || n > 0 && anchor == id+"-"+strconv.Itoa(n) {
			return true
		}
		seen[id]++
	}
	return false
}
