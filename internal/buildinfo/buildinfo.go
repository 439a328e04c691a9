// Package buildinfo reports the version of the program, regardless of how it was built.
package buildinfo

import (
	"cmp"
	_ "embed"
	"io"
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"sync"
)

// version overrides the version if it is set at link time with -X
// github.com/lbnode/lbnode/internal/buildinfo.version=1.2.3.
var version string

// release is the version of these sources. Between releases it ends in "-dev".
//
//go:embed VERSION
var release string

// exported is the commit hash that `git archive` substitutes into source archives, such as release tarballs.
//
//go:embed commit.txt
var exported string

// Version returns the version of the program, such as "0.2.0". Between releases it also identifies the build, as in
// "0.3.0-dev+210f88e", so that the builds in one cluster can be told apart. That suffix is the commit if it is known, and
// otherwise a fingerprint of the binary.
func Version() string {
	if version != "" {
		return version
	}
	v := strings.TrimSpace(release)
	if !strings.HasSuffix(v, "-dev") {
		return v
	}
	var module string
	if bi, ok := debug.ReadBuildInfo(); ok {
		module = bi.Main.Version
	}
	return strings.TrimSuffix(v+"+"+cmp.Or(moduleCommit(module), commit(exported), fingerprint()), "+")
}

// moduleCommit returns the commit hash in a Go module pseudo-version, or "" if version is not one. The go command
// assigns pseudo-versions to builds from a checkout and to `go install` of a commit.
func moduleCommit(version string) string {
	m := regexp.MustCompile(`\d{14}-([0-9a-f]{7})[0-9a-f]{5}(\+dirty)?$`).FindStringSubmatch(version)
	if m == nil {
		return ""
	}
	return m[1] + strings.Replace(m[2], "+", ".", 1)
}

// fingerprint returns a prefix of the binary's content hash (the last part of `go tool buildid`), or "" if it cannot be
// read. The result is cached because an upgrade replaces the executable on disk.
var fingerprint = sync.OnceValue(func() string {
	f, err := os.Open("/proc/self/exe") // the running binary, even if another one has been installed at its path
	if err != nil {
		path, _ := os.Executable() // on error, path is empty and Open fails
		f, err = os.Open(path)
	}
	if err != nil {
		return ""
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, 32<<10)) // the build ID is near the start in every executable format
	if m := regexp.MustCompile(`(?:[\w-]{20}/){3}([\w-]{10})`).FindSubmatch(head); m != nil {
		return string(m[1])
	}
	return ""
})

// commit returns the hash that `git archive` wrote into commit.txt, or "" if the sources were not exported.
func commit(text string) string {
	if strings.HasPrefix(text, "$") {
		return ""
	}
	return strings.TrimSpace(text)
}
