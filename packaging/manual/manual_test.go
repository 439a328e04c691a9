package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/test/testenv"
)

const sample = `lbx does
things.

Usage:
  lbx [flags]      run
  lbx demo         show 'it'

Flags:
  --data-dir DIR
        where [all] is
  --open 
        for all: really

Exit codes: 0 fine.
`

func TestHelp(t *testing.T) {
	t.Parallel()
	want := []block{
		{text: "lbx does\nthings."},
		{heading: "USAGE"},
		{verbatim: "  lbx [flags]      run\n  lbx demo         show 'it'"},
		{heading: "FLAGS"},
		{option: option{"--data-dir", "DIR", "where [all] is"}},
		{option: option{"--open", "", "for all: really"}},
		{text: "Exit codes: 0 fine."},
	}
	if diff := cmp.Diff(want, help(sample), cmp.AllowUnexported(block{}, option{})); diff != "" {
		t.Error(diff)
	}
}

func TestMarkdown(t *testing.T) {
	t.Parallel()
	got := markdown("<!-- x -->\n# lbx\n\nIt does\nthings.\n\n```text\n  a\n\n  b\n```\n\n## lbx add\nSee [Lists](#lists).\n\n### Lists\n")
	want := []block{{text: "It does\nthings."}, {verbatim: "  a\n\n  b"}, {heading: "lbx add"}, {text: "See Lists."}, {heading: "Lists"}}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(block{}, option{})); diff != "" {
		t.Error(diff)
	}
}

func TestRoff(t *testing.T) {
	t.Parallel()
	var b strings.Builder
	p := page{program: program{name: "lbx", section: 8, summary: "a sample", also: "lby(1)"}, version: "v1", date: "2026-12-21", body: []block{{text: ".a-b\\'"}, {option: option{"--x", "DIR", "text"}}}}
	if err := p.roff(&b); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{".TH LBX 8 \"2026-12-21\" \"lbx v1\"\n", "\n\\&.a\\-b\\e\\(aq\n", "\n.TP\n\\fB\\-\\-x\\fR \\fIDIR\\fR\ntext\n"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("the page lacks %q:\n%s", want, b.String())
		}
	}
}

// Each installed shell must be able to parse its generated completions.
func TestCompletion(t *testing.T) {
	t.Parallel()
	p, body := program{name: "lbx"}, help(sample)
	for _, s := range shells() {
		file := filepath.Join(t.TempDir(), "lbx")
		var b strings.Builder
		if err := s.write(&b, p, body); err != nil {
			t.Fatal(err)
		}
		if got := b.String(); !strings.Contains(got, "data-dir") || !strings.Contains(got, "demo") || strings.Contains(got, "[flags]") {
			t.Errorf("%s:\n%s", s.name, got)
		}
		if err := os.WriteFile(file, []byte(b.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Run(s.name, func(t *testing.T) {
			if out, err := exec.CommandContext(t.Context(), testenv.Program(t, s.name), "-n", file).CombinedOutput(); err != nil {
				t.Errorf("%s -n: %v\n%s\n%s", s.name, err, out, b.String())
			}
		})
	}
}
