package e2e

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var manualsFlag = flag.Bool("e2e.manuals", false, "run all pages of the released manuals, instead of only the runbook for backups")

// guideFileVar is set to a file that TestGuides_isolated runs instead of this tree's version of the page.
const guideFileVar = "LBNODE_TEST_GUIDE_FILE"

// A manualDifference is an allowed difference between a released manual and this version. The page runs with the text
// replaced, so the new outcome is checked too.
type manualDifference struct {
	version string
	page    string
	lbctl   string // "old" or "new" if only that lbctl differs
	was     string
	is      string
	reason  string // why the difference is allowed
}

func manualDifferences() []manualDifference {
	const (
		names     = "text for people shows a site's host instead of its ID since 0.5.0; JSON and -o name keep the ID"
		oneClient = "a corrected result: since 0.5.0, a single client cannot make the cluster critical by requesting errors"
		scheduled = "the node cannot know which lbctl will read a scheduled backup, and wrapping its sites for 0.4.0 would keep nodes of 0.5.0 from restoring it"
		unchecked = "the page sends clients to a backend that may not have been checked yet, which has drawn a warning since 0.6.0"
	)
	const (
		addNext  = "10.0.2.15:8080 --pool next\n"
		waitNext = addNext + "$ lbctl show backends -o table\n... 10.0.2.15:8080  next  1  ready  ready  yes ...\n"
	)
	return []manualDifference{
		{"0.4.0", "getting-started.md", "new", "draining backend site-shop.example.com_10.0.1.15-8080", "draining backend 10.0.1.15:8080", names},
		{"0.4.0", "guides/changes.md", "new", "+ route site-shop.example.com\n", "+ route shop.example.com\n", names},
		{"0.4.0", "guides/changes.md", "new", "updated route site-shop.example.com: ...", "updated route shop.example.com: ...", names},
		{"0.4.0", "guides/deploy.md", "new", "0% of pool site-www.example.com", "0% of pool www.example.com", names},
		{"0.4.0", "guides/drain.md", "new", "10.0.1.17:8080  site-www.example.com", "10.0.1.17:8080  www.example.com", names},
		{"0.4.0", "guides/health-checks.md", "new", "  site-shop.example.com  1  ready", "  shop.example.com  1  ready", names},
		{"0.4.0", "guides/monitoring.md", "new", "site-shop.example.com  ready", "shop.example.com  ready", names},
		{"0.4.0", "guides/monitoring.md", "", "--fail-on critical # exits with 1", "--fail-on warning # exits with 1", oneClient},
		{"0.4.0", "guides/requests.md", "new", "/cart  site-shop.example.com ->", "/cart  shop.example.com ->", names},
		{"0.4.0", "guides/routing.md", "", addNext, waitNext, unchecked},
		{"0.4.0", "guides/sites.md", "new", "+ route site-shop.example.com_api", "+ route shop.example.com/api", names},
		{"0.4.0", "runbooks/backup-and-restore.md", "old", "inspect /var/lib/lbnode-backups/*", "inspect /var/lib/lbnode-backups/* # exits with 8", scheduled},
		{"0.5.0", "guides/routing.md", "", addNext, waitNext, unchecked},
	}
}

// TestReleasedManuals runs the manuals of the last two releases against this version's lbnode, as TestGuides does. Each
// page runs with the lbctl of its release, and with this version's. Without -e2e.manuals, only the runbook for backups runs.
func TestReleasedManuals(t *testing.T) {
	t.Parallel()
	for _, version := range lastTwoReleases(t) {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			pages := []string{"runbooks/backup-and-restore.md"}
			if *manualsFlag {
				pages = releasedPages(t, version)
			}
			for _, page := range pages {
				for _, lbctl := range []string{"old", "new"} {
					t.Run(strings.TrimSuffix(page, ".md")+"/"+lbctl+"-lbctl", func(t *testing.T) {
						t.Parallel()
						runReleasedPage(t, version, page, lbctl)
					})
				}
			}
		})
	}
}

// TestOlderLbctl checks the backups and exports that the last two releases of lbctl get from a cluster with newer features.
func TestOlderLbctl(t *testing.T) {
	t.Parallel()
	for _, version := range lastTwoReleases(t) {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			programs := programsUnderTest()
			programs["new-lbctl"] = programs["lbctl"]
			programs["lbctl"] = filepath.Join(releaseDir(t, version), "lbctl")
			runIsolated(t, "../test/e2e/testdata/older-lbctl.md", linkPrograms(t, programs))
		})
	}
}

func lastTwoReleases(t *testing.T) []string {
	versions := releases(t)
	return versions[len(versions)-2:]
}

// runReleasedPage runs a page of a released manual with the "old" or the "new" lbctl.
func runReleasedPage(t *testing.T, version, page, lbctl string) {
	t.Helper()
	text := gitOutput(t, "show", commitOf(t, version)+":docs/"+page)
	for _, d := range manualDifferences() {
		if d.version != version || d.page != page || d.lbctl != "" && d.lbctl != lbctl {
			continue
		}
		if !strings.Contains(text, d.was) {
			t.Fatalf("the page lacks the text %q", d.was)
		}
		t.Logf("allowed difference: %s", d.reason)
		text = strings.ReplaceAll(text, d.was, d.is)
	}
	file := filepath.Join(t.TempDir(), "page.md")
	writeFile(t, file, text)

	programs := programsUnderTest()
	if page == poisonedChangePage {
		programs["lbnode"] = filepath.Join(faultyBinDir(t), "lbnode")
	}
	if lbctl == "old" {
		programs["lbctl"] = filepath.Join(releaseDir(t, version), "lbctl")
	}
	runIsolated(t, page, linkPrograms(t, programs), guideFileVar+"="+file)
}

// programsUnderTest returns the paths of this version's programs, by name.
func programsUnderTest() map[string]string {
	programs := map[string]string{}
	for _, name := range []string{"lbnode", "lbctl", "lbagent"} {
		programs[name] = filepath.Join(binDir, name)
	}
	return programs
}

// linkPrograms returns a directory that has the programs under the given names.
func linkPrograms(t *testing.T, programs map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, path := range programs {
		target, err := filepath.Abs(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// releasedPages returns the tutorial, the guides and the runbooks of a release.
func releasedPages(t *testing.T, version string) []string {
	t.Helper()
	listed := gitOutput(t, "ls-tree", "--name-only", commitOf(t, version)+":docs", "getting-started.md", "guides/", "runbooks/")
	return slices.DeleteFunc(strings.Fields(listed), func(name string) bool { return filepath.Ext(name) != ".md" })
}

func gitOutput(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "git", args...)
	cmd.Dir = "../.."
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("git %s: %v", strings.Join(args, " "), err)
	}
	return string(out)
}
