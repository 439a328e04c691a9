package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"testing"
)

// wantOnly checks that path has the given content and is the only file in its directory.
func wantOnly(t *testing.T, path, content string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != content {
		t.Errorf("content = %q, %v; want %q", got, err, content)
	}
	if files, err := os.ReadDir(filepath.Dir(path)); err != nil || len(files) != 1 {
		t.Errorf("directory holds %v, %v; want one file", files, err)
	}
}

func TestWriteFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	for content, opts := range map[string]Options{"plain": {}, "durable": {SyncDir: true}, "fixed": {TempPath: path + ".new"}} {
		if opts.TempPath != "" {
			if err := os.WriteFile(opts.TempPath, []byte("left behind by a crash"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := WriteFile(path, []byte(content), opts); err != nil {
			t.Fatal(err)
		}
		wantOnly(t, path, content)
		if st, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && st.Mode() != 0o600 {
			t.Errorf("%s: Stat = %v, %v; want mode 0600", content, st, err)
		}
	}
}

func TestWrite_failureKeepsTheOldFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	if err := WriteFile(path, []byte("old"), Options{NoReplace: true}); err != nil {
		t.Fatal(err)
	}
	full := errors.New("no space left on device")
	err := Write(path, Options{}, func(f *os.File) error {
		if name := filepath.Base(f.Name()); !regexp.MustCompile(`^\.f\.\d+\.tmp$`).MatchString(name) {
			t.Errorf("the temporary file is named %s", name)
		}
		_, err := f.WriteString("half")
		return errors.Join(err, full)
	})
	if !errors.Is(err, full) {
		t.Errorf("Write = %v, want %v", err, full)
	}
	wantOnly(t, path, "old")
}

func TestWrite_noReplace(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	for _, when := range []string{"during", "before"} {
		err := Write(path, Options{NoReplace: true}, func(*os.File) error { return os.WriteFile(path, []byte(when), 0o600) })
		if !errors.Is(err, ErrExists) {
			t.Errorf("file created %s the write: %v, want %v", when, err, ErrExists)
		}
		wantOnly(t, path, "during")
	}
}
