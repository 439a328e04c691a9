package recording

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The Dir and Bucket implementations of Files behave the same way.
func TestFiles(t *testing.T) {
	t.Parallel()
	server := newS3(t)
	bucket, err := OpenBucket(BucketConfig{URL: server.URL + "/recordings/pre/fix", AccessKey: s3Access, SecretKey: s3Secret, Transport: server.Client().Transport})
	if err != nil {
		t.Fatal(err)
	}
	dir, err := OpenDir(filepath.Join(t.TempDir(), "new"), ByAll)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	server.objects["/recordings/pre/fix/.incoming/crashed/a"] = []byte("a")
	for name, f := range map[string]Files{"dir": dir, "bucket": bucket} {
		t.Run(name, func(t *testing.T) { conform(t, f) })
	}
	if len(server.objects) != 1 {
		t.Errorf("the bucket has %q, want only the file of r11", slices.Sorted(maps.Keys(server.objects)))
	}
	if server.unsigned != 0 {
		t.Errorf("%d calls were not signed as they must be", server.unsigned)
	}
	wrong, err := OpenBucket(BucketConfig{URL: server.URL + "/recordings", AccessKey: s3Access, SecretKey: "wrong", Transport: server.Client().Transport})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := wrong.Open(t.Context(), "r1", "video", "a"); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a wrong key: %v", err)
	}
}

func conform(t *testing.T, f Files) {
	ctx := t.Context()
	store := func(id string, files ...string) {
		t.Helper()
		up, err := f.Begin(ctx, id, "video")
		if err != nil {
			t.Fatal(err)
		}
		defer up.Close()
		for i := 0; i < len(files); i += 2 {
			if err := up.Put(ctx, files[i], strings.NewReader(files[i+1]), int64(len(files[i+1]))); err != nil {
				t.Fatal(err)
			}
		}
		if err := up.Commit(ctx); err != nil {
			t.Fatal(err)
		}
	}
	read := func(id, name string) string {
		file, err := f.Open(ctx, id, "video", name)
		if err != nil {
			if !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("open %s %s: %v", id, name, err)
			}
			return "none"
		}
		defer file.Close()
		if _, err := file.Seek(1, io.SeekStart); err != nil {
			t.Error(err)
		}
		b, err := io.ReadAll(file)
		if err != nil || int64(len(b)+1) != file.Size() {
			t.Errorf("read %s: %d bytes of %d, %v", name, len(b), file.Size(), err)
		}
		return string(b)
	}
	store("r1", "index.html", "hello", "deep/er/x.webm", strings.Repeat("v", 100_000))
	store("r11", "index.html", "other")
	if got := read("r1", "index.html"); got != "ello" {
		t.Errorf("read %q", got)
	}
	if got := read("r1", "deep/er/x.webm"); len(got) != 99_999 {
		t.Errorf("read %d bytes", len(got))
	}
	store("r1", "index.html", "again")
	if got := read("r1", "index.html"); got != "gain" {
		t.Errorf("after it was replaced: %q", got)
	}
	if got := read("r1", "deep/er/x.webm"); got != "none" {
		t.Error("a file of the replaced upload is still there")
	}
	for id, name := range map[string]string{"r1": "index.html", "r2": "a"} {
		up, err := f.Begin(ctx, id, "video")
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(up.Put(ctx, name, strings.NewReader("never"), 5), up.Close()); err != nil {
			t.Fatal(err)
		}
	}
	if got := read("r1", "index.html"); got != "gain" {
		t.Errorf("after a failed upload of the same recording: %q", got)
	}
	if err := f.Remove(ctx, "r1"); err != nil {
		t.Fatal(err)
	}
	if err := f.Remove(ctx, "r1"); err != nil {
		t.Errorf("removed twice: %v", err)
	}
	ids, err := f.IDs(ctx)
	if _, ok := ids["r11"]; err != nil || len(ids) != 1 || !ok {
		t.Errorf("IDs = %v, %v, want r11", ids, err)
	}
	if got := read("r1", "index.html") + read("r2", "a") + read("r11", "index.html"); got != "nonenonether" {
		t.Errorf("left: %s", got)
	}
}

func TestRegion(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"s3.eu-central-1.amazonaws.com", "", ""},
		{"s3.amazonaws.com", "eu-west-1", "eu-west-1"},
		{"minio.example.org:9000", "", "us-east-1"},
		{"minio.example.org", "here", "here"},
	} {
		if got := region(c[0], c[1]); got != c[2] {
			t.Errorf("region(%q, %q) = %q, want %q", c[0], c[1], got, c[2])
		}
	}
}

func TestCheckName(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{"./a": "a", "a//b/": "a/b", "a/../b": "b", "metadata.xml": "metadata.xml", "a b.png": "a b.png", "ä.png": "ä.png"} {
		if got, err := CheckName(in); err != nil || got != want {
			t.Errorf("CheckName(%q) = %q, %v, want %q", in, got, err, want)
		}
	}
	for _, in := range []string{"", ".", "..", "/", "/a", "../a", "a/../../b", ".a", "a/.b", `a\b`, "c:x", "a\x00b", "a\nb", strings.Repeat("x", 600), strings.Repeat("x/", 40) + "y", "\xff"} {
		if got, err := CheckName(in); !errors.Is(err, ErrName) {
			t.Errorf("CheckName(%q) = %q, %v, want ErrName", in, got, err)
		}
	}
}

func FuzzCheckName(f *testing.F) {
	f.Add("a/../b")
	f.Fuzz(func(t *testing.T, in string) {
		if got, err := CheckName(in); err == nil && (!fs.ValidPath(got) || slices.Contains(strings.Split(got, "/"), "..")) {
			t.Errorf("CheckName(%q) = %q", in, got)
		}
	})
}
