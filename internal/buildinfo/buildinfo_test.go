package buildinfo

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestCommit(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"$Format:%h %D$\n":                    "",
		"":                                    "",
		"210f88e \n":                          "210f88e",
		"210f88e HEAD -> main\n":              "210f88e",
		"210f88e HEAD -> main, tag: v1.2.3\n": "v1.2.3",
		"210f88e tag: v1.2.3, origin/main\n":  "v1.2.3",
	} {
		if got := commit(text); got != want {
			t.Errorf("commit(%q) = %q, want %q", text, got, want)
		}
	}
}

// Sources without a repository, as a forge packs them, know their commit.
func TestVersion_exportedSources(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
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

// A test binary has neither a version nor a commit.
func TestVersion_unstamped(t *testing.T) {
	t.Parallel()
	if commit(exported) != "" {
		t.Skip("these sources know their commit")
	}
	id, err := exec.CommandContext(t.Context(), "go", "tool", "buildid", os.Args[0]).Output()
	if err != nil {
		t.Skipf("go tool buildid: %v", err)
	}
	if got, want := Version(), "dev+"+filepath.Base(string(id))[:10]; got != want {
		t.Errorf("Version() = %q, want %q", got, want)
	}
}
