// Package buildinfo says which lbnode this is, however it was built.
package buildinfo

import (
	_ "embed"
	"io"
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"sync"
)

// version is set by the linker, for `make build` and releases: -X github.com/lbnode/lbnode/internal/buildinfo.version=v1.2.3.
var version string

// exported is the commit that `git archive` writes into the sources that it packs, such as those that a forge offers: its hash and its names.
//
//go:embed commit.txt
var exported string

// Version returns the release, or else the commit: as the linker was told it, as the Go command found it in the module's
// version or the checkout, or as it stands in exported sources. Without any of them it is "dev+" and the build's
// fingerprint, so that two such builds in one cluster can be told apart.
func Version() string {
	if version != "" && version != "dev" { // which make says outside a checkout
		return version
	}
	if bi, ok := debug.ReadBuildInfo(); ok && bi.Main.Version != "" && bi.Main.Version != "(devel)" {
		return bi.Main.Version
	}
	if v := commit(exported); v != "" {
		return v
	}
	return strings.TrimSuffix("dev+"+fingerprint(), "+")
}

// fingerprint is the beginning of the hash of the program's content, the last part of what `go tool buildid` prints; "" if it cannot be
// read. It is read once: an upgrade replaces the file.
var fingerprint = sync.OnceValue(func() string {
	path, _ := os.Executable() // without one there is nothing to open
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, 32<<10)) // the linker puts the ID there, in every format
	if m := regexp.MustCompile(`(?:[\w-]{20}/){3}([\w-]{10})`).FindSubmatch(head); m != nil {
		return string(m[1])
	}
	return ""
})

// commit reads what commit.txt has after `git archive`: "210f88e HEAD -> main, tag: v1.2.3". A tag is better than the hash.
func commit(text string) string {
	hash, names, _ := strings.Cut(strings.TrimSpace(text), " ")
	if strings.HasPrefix(hash, "$") {
		return "" // not exported
	}
	for name := range strings.SplitSeq(names, ", ") {
		if tag, ok := strings.CutPrefix(name, "tag: "); ok {
			return tag
		}
	}
	return hash
}
