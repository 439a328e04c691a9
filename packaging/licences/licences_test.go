package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Every linked module's license is found and listed once. A new dependency without a license fails this test.
func TestRun(t *testing.T) {
	t.Chdir("../..")
	var b strings.Builder
	if err := run(&b, []string{"./cmd/..."}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"The Go standard library", "github.com/hashicorp/raft v", "Mozilla Public License", "Apache License"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("the notices lack %q", want)
		}
	}
}

// Some modules are linked only on Windows.
func TestRun_windows(t *testing.T) {
	t.Chdir("../..")
	t.Setenv("GOOS", "windows")
	var b strings.Builder
	if err := run(&b, []string{"./cmd/lbctl"}); err != nil {
		t.Fatal(err)
	}
	if want := "github.com/inconshreveable/mousetrap v"; !strings.Contains(b.String(), want) {
		t.Errorf("the notices lack %q", want)
	}
}

func TestCollect_findsPartsOfOthers(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	part := filepath.Join(root, "part")
	if err := os.Mkdir(part, 0o700); err != nil {
		t.Fatal(err)
	}
	type module = struct{ Path, Version, Dir string }
	p := linked{Dir: part, Module: &module{"example.com/m", "v1.0.0", root}}
	if _, err := collect([]linked{p}); err == nil || !strings.Contains(err.Error(), "no license for example.com/m v1.0.0") {
		t.Errorf("without any text: %v", err)
	}
	for file, text := range map[string]string{"LICENSE": "whole\n", "part/COPYING.txt": "part\r\n", "license.go": "package m"} {
		if err := os.WriteFile(filepath.Join(root, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := collect([]linked{p, p})
	if err != nil || len(got) != 2 || got[0].text != "part" || got[1].text != "whole" || len(got[0].of) != 1 {
		t.Errorf("collect = %v, %v", got, err)
	}
}
