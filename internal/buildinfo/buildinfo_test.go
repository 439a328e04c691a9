package buildinfo

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

func TestModuleCommit(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]string{
		"":                                   "",
		"(devel)":                            "",
		"v0.2.0":                             "",
		"v0.0.0-20261226112033-210f88e01234": "210f88e",
		"v0.2.1-0.20261226112033-210f88e01234+dirty": "210f88e.dirty",
	} {
		if got := moduleCommit(version); got != want {
			t.Errorf("moduleCommit(%q) = %q, want %q", version, got, want)
		}
	}
}

// A source archive without a Git repository still reports its commit.
func TestVersion_exportedSources(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "git")
	dir := t.TempDir()
	run := func(name string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s %v: %v\n%s", name, args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	for to, from := range map[string]string{"internal/buildinfo/commit.txt": "commit.txt", ".gitattributes": "../../.gitattributes"} {
		b, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		to = filepath.Join(dir, to)
		if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(to, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run("git", "init", "-q")
	run("git", "add", ".")
	run("git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false", "commit", "-qm", "test")
	got := commit(run("sh", "-c", "git archive HEAD internal/buildinfo/commit.txt | tar -xO"))
	if want := run("git", "rev-parse", "--short", "HEAD"); got != want {
		t.Errorf("exported sources say %q, want %q", got, want)
	}
}

// A test binary has no commit information, so a development version string ends in a hash of the binary instead.
func TestVersion_unstamped(t *testing.T) {
	t.Parallel()
	if commit(exported) != "" {
		t.Skip("these sources know their commit")
	}
	id, err := exec.CommandContext(t.Context(), "go", "tool", "buildid", os.Args[0]).Output()
	if err != nil {
		t.Skipf("go tool buildid: %v", err)
	}
	want := strings.TrimSpace(release)
	if strings.HasSuffix(want, "-dev") {
		want += "+" + filepath.Base(string(id))[:10]
	}
	if got := Version(); got != want {
		t.Errorf("Version() = %q, want %q", got, want)
	}
}
