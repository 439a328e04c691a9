package buildinfo

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The fingerprint identifies the running binary, even if its path no longer does.
func TestFingerprint_deletedBinary(t *testing.T) {
	if path := os.Getenv("BUILDINFO_TEST_COPY"); path != "" {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		fmt.Printf("<%s>", fingerprint())
		return
	}
	binary, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "copy")
	if err := os.WriteFile(path, binary, 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(path, "-test.run="+t.Name())
	cmd.Env = append(os.Environ(), "BUILDINFO_TEST_COPY="+path)
	if out, err := cmd.CombinedOutput(); err != nil || fingerprint() == "" || !strings.Contains(string(out), "<"+fingerprint()+">") {
		t.Errorf("the copy printed %q (%v), want the fingerprint %q", out, err, fingerprint())
	}
}
