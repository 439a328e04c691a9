package e2e

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

var lastReleaseFlag = flag.Bool("e2e.last-release", false, "skip the tests that need a release before the last one, which takes minutes to build")

const firstRelease = "0.1.0"

// readReleases returns the released versions, oldest first, and the commit of each.
func readReleases(t *testing.T) (versions []string, commits map[string]string) {
	t.Helper()
	text, err := os.ReadFile("../../testdata/releases.txt")
	if err != nil {
		t.Fatal(err)
	}
	commits = map[string]string{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		version, commit := fields[0], fields[1]
		versions = append(versions, version)
		commits[version] = commit
	}
	return versions, commits
}

// releases returns the released versions, oldest first. Their nodes must work in a cluster with nodes of any later version.
func releases(t *testing.T) []string {
	t.Helper()
	versions, _ := readReleases(t)
	return versions
}

func lastRelease(t *testing.T) string {
	t.Helper()
	versions := releases(t)
	return versions[len(versions)-1]
}

// commitOf returns the commit of a released version. Any other name is taken as a git revision.
func commitOf(t *testing.T, version string) string {
	t.Helper()
	if *lastReleaseFlag && version != lastRelease(t) {
		t.Skipf("needs version %s: make test-e2e-all runs it", version)
	}
	commit := version
	if _, commits := readReleases(t); commits[version] != "" {
		commit = commits[version]
	}
	if err := exec.CommandContext(t.Context(), "git", "cat-file", "-e", commit).Run(); err != nil {
		testenv.Missingf(t, "git does not know %s here (%v); git fetch --unshallow gets it into a shallow clone", version, err)
	}
	return commit
}

// binaryOf returns lbnode as it was in a released version or at a git revision.
func binaryOf(t *testing.T, version string) string {
	t.Helper()
	return filepath.Join(releaseDir(t, version), "lbnode")
}

// buildingRelease keeps parallel tests from building the same release twice.
var buildingRelease sync.Mutex

// releaseDir returns a directory with lbnode and lbctl as they were in a released version or at a git revision.
func releaseDir(t *testing.T, version string) string {
	t.Helper()
	commitOf(t, version)
	buildingRelease.Lock()
	defer buildingRelease.Unlock()
	var stderr strings.Builder
	build := exec.CommandContext(t.Context(), "../../scripts/build-release", version)
	build.Stderr = &stderr
	dir, err := build.Output()
	if err != nil {
		t.Fatalf("build of %s: %v\n%s", version, err, &stderr)
	}
	return strings.TrimSpace(string(dir))
}
